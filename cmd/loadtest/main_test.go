package main

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"sluice/loadtest"
	"sluice/loadtest/history"
)

// post runs `loadtest http` against a server that responds with a status.
func post(t *testing.T, status int, flags string) (out string, requests int64, err error) {
	t.Helper()
	var count atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		count.Add(1)
		w.WriteHeader(status)
		_, _ = io.WriteString(w, `{"accepted":1}`) // the load reports a lost response
	}))
	defer server.Close()
	var text strings.Builder
	c := root()
	c.SetOut(&text)
	c.SetArgs(strings.Fields("http --quiet --clients 1 --url " + server.URL + " " + flags))
	err = c.ExecuteContext(t.Context())
	return text.String(), count.Load(), err
}

func TestWrongUsageStartsNoLoad(t *testing.T) {
	for _, flags := range []string{"-o yaml", "extra", "--rate fast"} {
		_, requests, err := post(t, http.StatusOK, "-n 1 "+flags)
		if !errors.Is(err, errUsage) || requests != 0 {
			t.Errorf("%s: got %v after %d requests", flags, err, requests)
		}
	}
}

func TestResultIsJSONByDefault(t *testing.T) {
	out, requests, err := post(t, http.StatusOK, "-n 010")
	if err != nil {
		t.Fatal(err)
	}
	var r loadtest.Result
	err = json.Unmarshal([]byte(out), &r)
	if err != nil || r.Operations != 10 || requests != 10 {
		t.Errorf("got %s, %v after %d requests, want 10", out, err, requests)
	}
}

func TestLoadWithoutASuccessFails(t *testing.T) {
	_, _, err := post(t, http.StatusForbidden, "-n 1")
	if err == nil || !strings.Contains(err.Error(), "403") {
		t.Errorf("got %v, want the server's status", err)
	}
}

func TestViolationsFailTheVerification(t *testing.T) {
	r := loadtest.VerifyResult{Verdict: &history.Verdict{Sent: 9, Acked: 8, Found: 9}}
	if err := judge(io.Discard, r); err != nil {
		t.Error(err)
	}
	r.Verdict.Counts = map[history.Kind]int64{history.Lost: 1, history.Doubled: 2, history.Reordered: 3}
	var out strings.Builder
	err := judge(&out, r)
	if !errors.Is(err, errWrong) || !strings.Contains(out.String(), "lost 1, duplicated 2, reordered 3") {
		t.Errorf("got %v: %s", err, &out)
	}
}
