package query

import (
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestWorkIsLimitedBeforeItStarts(t *testing.T) {
	r := newRig(t, Limits{Samples: 10_000, Timeout: time.Minute})
	for i := range 1000 {
		r.add("a/b", "level", time.Duration(i)*time.Second, i)
	}
	for i := range 100 {
		r.add("a/"+strings.Repeat("c", i+1), "rare", 0, 1)
	}
	r.send()
	doubled := "level"
	for range 40 {
		doubled = `label_replace(` + doubled + `, "device", "$1$1", "device", "(.*)")`
	}
	const bad, large = http.StatusBadRequest, http.StatusUnprocessableEntity
	for _, c := range []struct {
		query  string
		status int
		want   string
	}{
		{"max_over_time(avg(level)[1y:1ms])", bad, "and the limit is 2000000: use a longer step"},
		{"max_over_time(max_over_time(level[1s:1s])[1y:1h])", bad, "subqueries have"},
		{"max_over_time(level[1d:1ms] @ end())", bad, "subqueries have"},
		{"max_over_time(avg(level)[10m:1m])", 200, "values"},
		{"1" + strings.Repeat("+1", 999), 200, `"1000"`},
		{"1" + strings.Repeat("+1", 30_000), bad, "limit of 2000 names"},
		{strings.Repeat("(", 60_000), bad, "limit of 2000 names"},
		{`level{device=~"b` + strings.Repeat("|meter-12345x|pump-67890", 2500) + `"}`, 200, `"device":"b"`},
		{`level{device=~"` + strings.Repeat(".{1000}", 200) + `"}`, bad, "limit of 100000 instructions"},
		{doubled, bad, "limit of 16384 bytes"},
		{`label_join(level, "name", "/", "zone", "device")`, 200, `"name":"a/b"`},
		{`label_replace(level, "a", "", "device", "` + strings.Repeat(".{999}", 3) + `")`, bad, "limit of 2000"},
		{`count_values("v", level)`, large, "more different values than the limit"},
		{`count_values("v", level > bool 500)`, 200, `"v":"1"`},
		{"last_over_time(rare[1s]) * 2", large, "more series than the limit for this many steps"},
	} {
		w := r.get("query_range", "query", c.query, "start", at(0), "end", at(999*time.Second), "step", "1")
		if w.Code != c.status || !strings.Contains(w.Body.String(), c.want) {
			t.Errorf("%.80s: got %d %.300s, want %d and %q", c.query, w.Code, w.Body, c.status, c.want)
		}
	}
	w := r.get("query", "query", "rare"+strings.Repeat(" or rare", 100), "time", at(0))
	if w.Code != large || !strings.Contains(w.Body.String(), "query.samples") {
		t.Errorf("many selectors: got %d %.300s", w.Code, w.Body)
	}
}

// One series with this many steps and so long a range takes an hour, unless the timeout interrupts it.
func TestTimeoutInterruptsOneSeries(t *testing.T) {
	r := newRig(t, DefaultLimits())
	w := r.get("query_range", "query", "quantile_over_time(0.5, sin(vector(time()))[3d:1s])",
		"start", at(0), "end", at(10_000*time.Second), "step", "1", "timeout", "500ms")
	if w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), "query.timeout") {
		t.Errorf("got %d %.300s", w.Code, w.Body)
	}
}

func TestLabelValuesKeepToTheirPeriod(t *testing.T) {
	r := newRig(t, DefaultLimits())
	r.add("a/old", "level", 0, 1)
	r.add("b/new", "flow", time.Hour, 1)
	r.send()
	for _, c := range []struct {
		path       string
		parameters []string
		want       []string
	}{
		{"label/device/values", nil, []string{"new", "old"}},
		{"label/device/values", []string{"end", at(time.Minute), "timeout", "0"}, []string{"old"}},
		{"label/__name__/values", []string{"start", at(0), "end", at(time.Minute), "timeout", "0s"}, []string{"level"}},
		{"label/zone/values", []string{"start", at(time.Minute), "end", at(2 * time.Hour)}, []string{"a", "b"}},
		{"labels", []string{"start", at(5 * 365 * 24 * time.Hour)}, []string{}},
	} {
		got, _ := call[[]string](r, c.path, c.parameters...)
		equal(t, c.path+" "+strings.Join(c.parameters, " "), got, c.want)
	}
}
