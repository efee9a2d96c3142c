package dashboard

import (
	"io"
	"net/http"
	"testing"
)

func TestHandlersNeedTheLogin(t *testing.T) {
	d := (&accounts{password: "first"}).dashboard(t)
	d.o.Handlers = map[string]http.Handler{"/echo/": http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusTeapot)
		_, _ = io.WriteString(w, r.URL.Path+" "+r.FormValue("a")+r.FormValue("b"))
	})}
	d.route()
	wantStatus(t, d, "GET /echo/x", 401)
	code, body, _ := request(t, d,
		"POST /echo/x?a=1\nContent-Type: application/x-www-form-urlencoded"+logIn(t, d)+"\n\nb=2")
	if code != http.StatusTeapot || body != "/echo/x 12" {
		t.Errorf("got %d %q", code, body)
	}
}

func TestAbortedHandlerDoesNotLookComplete(t *testing.T) {
	d := page(Options{})
	d.o.Handlers = map[string]http.Handler{"/x": http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "half")
		panic(http.ErrAbortHandler)
	})}
	d.route()
	if _, body, _ := request(t, d, "GET /x"); body != http.ErrAbortHandler.Error() {
		t.Errorf("the body ends as %q, want an error", body)
	}
}
