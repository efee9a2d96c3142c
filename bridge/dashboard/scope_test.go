package dashboard

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"sluice/bridge/internal/access/grant"
)

// contractors makes every user a viewer of one place.
type contractors struct{ grant.Roles }

func (contractors) User(name string, _ grant.Rights) (*grant.Caller, error) {
	return &grant.Caller{Name: name, Grants: []grant.Grant{{Rights: grant.View, Select: "place=north"}}}, nil
}

func TestRouteWithoutAPermissionCheckGivesNoData(t *testing.T) {
	o := Options{
		Routes: map[string]Route{
			"GET /route": func(context.Context, *Request) (any, error) { return "secret", nil },
			"GET /ignored": func(ctx context.Context, _ *Request) (any, error) {
				_ = grant.RequireAll(ctx, grant.View)
				return nil, StatusError{http.StatusNotFound, "secret"}
			},
		},
		Handlers: map[string]http.Handler{"/handler": http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Disposition", "secret")
			_, _ = io.WriteString(w, "secret")
		})},
	}
	unrestricted := page(o)
	o.Roles = contractors{}
	for _, line := range []string{"GET /route", "GET /ignored", "GET /handler"} {
		if code, body, r := request(t, page(o), line); code != 403 || strings.Contains(r.Header.String()+body, "secret") {
			t.Errorf("%s: got %s%s", line, &r.Header, body)
		}
		if _, body, _ := request(t, unrestricted, line); !strings.Contains(body, "secret") {
			t.Errorf("%s with all devices: got %s", line, body)
		}
	}
}

func TestChangesBetweenScopedSnapshots(t *testing.T) {
	chart := func(zone string, times ...int64) seriesOut {
		s := seriesOut{Zone: zone}
		for _, at := range times {
			s.Points = append(s.Points, pointOut{Time: at})
		}
		return s
	}
	snapshot := func(latest []deviceOut, charts ...seriesOut) frame {
		return frame{Layout: &layoutOut{}, Cards: &cardsOut{}, Latest: latest, Series: charts}
	}
	a, b := deviceOut{Device: "a"}, deviceOut{Device: "b"}
	old := snapshot([]deviceOut{a}, chart("east", 1), chart("north", 1, 2, 3))
	got := changesOf(&old, snapshot([]deviceOut{a, b}, chart("east", 1), chart("north", 1, 2, 3, 4)))
	want := frame{Latest: []deviceOut{b}, Series: []seriesOut{chart("north", 2, 3, 4)}}
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(deviceOut{})); diff != "" {
		t.Error(diff)
	}
	if got = changesOf(&old, snapshot(nil, chart("east", 1))); got.Layout == nil || len(got.Series) != 1 {
		t.Errorf("after a chart has gone, the frame must have all others: %+v", got)
	}
}
