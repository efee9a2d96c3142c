package influx

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/influxdata/line-protocol/v2/lineprotocol"

	"sluice/bridge/connect"
	"sluice/bridge/health"
	"sluice/core/payload"
)

func TestLines(t *testing.T) {
	columns, _ := connect.ParseColumns([]string{"text", "integer"})
	for want, r := range map[string]payload.Reading{
		`r,device=a\ b\,c\=d,measure=m,unit=°C,zone="z" value=21.5 7`: {
			Device: "a b,c=d", Unit: "°C", Zone: `"z"`, Value: payload.Float(21.5)},
		`r,device=a\b%5C\,%0D%0A%5C,measure=m value=1 7`: {Device: "a\\b\\,\r\n\\", Value: payload.Bool(true)},
		`r,measure=m value=-3,integer=-3i 7`:             {Value: payload.Int(-3)},
		`r,measure=m value=1.8446744073709552e+19 7`:     {Value: payload.Uint(math.MaxUint64)},
		"r,measure=m text=\"say \\\"a\\\"\n\\\\\" 7":     {Value: payload.String("say \"a\"\n\\")},
	} {
		r.Measure, r.Time = "m", 7
		if got := string(appendLine(nil, "r", nil, columns, &r)); got != want+"\n" {
			t.Errorf("got  %swant %s", got, want)
		}
	}
}

// Whatever a device is called, an independent parser finds one point, with the value and the time.
func FuzzLine(f *testing.F) {
	f.Add(`a\ b\`, "x\",value=2 1\nr value=\"")
	columns, _ := connect.ParseColumns([]string{"quality"})
	f.Fuzz(func(t *testing.T, device, quality string) {
		if strings.ContainsFunc(device, func(r rune) bool { return r < ' ' && r != '\n' && r != '\r' || r == 0x7f }) {
			t.Skip("the servers accept control characters, but this parser does not")
		}
		r := payload.Reading{Time: 7, Device: payload.CleanText(device), Quality: payload.CleanText(quality),
			Value: payload.Float(1)}
		line := appendLine(nil, "r", nil, columns, &r)
		d := lineprotocol.NewDecoderWithBytes(line)
		d.Next()
		name, value, err := d.NextField()
		at, _ := d.TimeBytes()
		if err != nil || string(name) != "value" || value.FloatV() != 1 || string(at) != "7" || d.Next() {
			t.Errorf("%q does not parse as one point: %v", line, err)
		}
	})
}

func openSink(t *testing.T, o Options, metrics string, write http.HandlerFunc) (*Sink, error) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/base/metrics" {
			_, _ = io.WriteString(w, metrics)
		} else {
			write(w, r)
		}
	}))
	t.Cleanup(server.Close)
	o.URL = server.URL + "/base/"
	s, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	return s, s.Open(t.Context())
}

// rowsAt returns a row for each list of ages in days. A reading's value is its age.
func rowsAt(s *Sink, ages ...[]int) (rows []connect.Row) {
	for _, list := range ages {
		var readings []payload.Reading
		for _, age := range list {
			readings = append(readings, payload.Reading{Time: time.Now().AddDate(0, 0, -age).UnixMilli(),
				Measure: "m", Value: payload.Int(int64(age))})
		}
		rows = append(rows, connect.Row{Value: s.ConvertReadings(nil, readings)})
	}
	return rows
}

func outcome(err error) string {
	if rejected, ok := errors.AsType[connect.Rejections](err); ok {
		return fmt.Sprint("rejected ", slices.Sorted(maps.Keys(rejected)))
	}
	switch {
	case err == nil:
		return "written"
	case errors.As(err, new(connect.Refusal)):
		return "split"
	case errors.As(err, new(connect.Throttled)):
		return "throttled"
	case health.Denied(err):
		return "denied"
	}
	return "retried"
}

func TestResponses(t *testing.T) {
	const conflict = `partial write: field type conflict: input field \"value\" is type float dropped=`
	const version2 = `{"code":"unprocessable entity","message":"failure writing points to database: `
	for _, c := range []struct {
		status     int
		body, want string
	}{
		{204, "", "written"},
		{200, "<html>", "retried"},
		{302, "", "retried"},
		{400, `{"error":"database is required"}`, "retried"},
		{400, `{"error":"partial write: points beyond retention policy dropped=2"}`, "rejected [1 2]"},
		{400, `{"error":"` + conflict + `1"}`, "split"},
		{400, `{"error":"` + conflict + `4"}`, "rejected [0 1 2]"},
		{400, `{"code":"invalid","message":"unable to parse 'x': bad timestamp"}`, "split"},
		{422, version2 + `partial write: points beyond retention policy dropped=1"}`, "rejected [1]"},
		{422, version2 + conflict + `1"}`, "split"},
		{422, version2 + `partial write: dropped 2 points outside retention policy of duration 24h0m0s - oldest point ` +
			`m,a=b at 2022-05-09T10:22:00Z dropped because it violates a Retention Policy Lower Bound at ` +
			`2025-03-05T16:34:57Z dropped=2 for database: 91040e1b for retention policy: autogen"}`, "rejected [1 2]"},
		{500, `{"code":"internal error","message":"unexpected error writing points to database: partial write: ` +
			`points beyond retention policy dropped=1"}`, "rejected [1]"},
		{401, "", "denied"},
		{404, `{"error":"database not found"}`, "retried"},
		{413, "", "split"},
		{429, "", "throttled"},
		{500, `{"error":"partial write"}`, "retried"},
	} {
		s, err := openSink(t, Options{Database: "d"}, "", func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(c.status)
			_, _ = io.WriteString(w, c.body)
		})
		if err == nil {
			err = s.Write(t.Context(), rowsAt(s, []int{1}, []int{0, 9}, []int{8}))
		}
		if outcome(err) != c.want {
			t.Errorf("%d %s: %s (%v), want %s", c.status, c.body, outcome(err), err, c.want)
		}
	}
}

func TestEndpointsAndCredentials(t *testing.T) {
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte("pw\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for want, o := range map[string]Options{
		"/base/write?db=a+b&precision=ms&rp=r Basic dTpwdw==": {
			Database: "a b", RetentionPolicy: "r", User: "u", PasswordFile: file},
		"/base/api/v2/write?bucket=b&org=o&precision=ms Token pw": {Org: "o", Bucket: "b", TokenFile: file},
		"/base/write?precision=ms Bearer pw":                      {Retention: day, TokenFile: file},
	} {
		s, err := openSink(t, o, "", func(w http.ResponseWriter, r *http.Request) {
			if got := r.RequestURI + " " + r.Header.Get("Authorization"); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
			w.WriteHeader(http.StatusNoContent)
		})
		if err = errors.Join(err, s.Write(t.Context(), rowsAt(s, []int{0}))); err != nil {
			t.Error(err)
		}
	}
}

func TestLimitsOfVictoriaMetrics(t *testing.T) {
	const metrics = "up 1\n" + `flag{name="retentionPeriod", value="2w", is_set="true"} 1`
	bodies := make(chan string, 1)
	s, err := openSink(t, Options{Database: "d"}, metrics, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bodies <- string(body)
		w.WriteHeader(http.StatusNoContent)
	})
	if err == nil {
		err = s.Write(t.Context(), rowsAt(s, []int{1}, []int{13, 15}, []int{-3}))
	}
	if outcome(err) != "rejected [1 2]" {
		t.Fatalf("got %s (%v)", outcome(err), err)
	}
	if body := <-bodies; strings.Count(body, "\n") != 1 || !strings.Contains(body, "value=13 ") {
		t.Errorf("sent %q, want only the valid reading of the rejected record", body)
	}
	if _, err := openSink(t, Options{}, "", nil); err == nil || !strings.Contains(err.Error(), "set database") {
		t.Errorf("an unknown retention period gives %v", err)
	}
	_, err = openSink(t, Options{Columns: []string{"lat", "quality"}}, metrics, nil)
	if err == nil || !strings.Contains(err.Error(), "remove quality") {
		t.Errorf("a text column gives %v", err)
	}
}

func TestUnavailableMetrics(t *testing.T) {
	for status, want := range map[int]string{403: "written", 404: "written", 503: "retried"} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
		}))
		s, err := New(Options{URL: server.URL, Database: "d"})
		if err == nil {
			err = s.Open(t.Context())
		}
		if server.Close(); outcome(err) != want {
			t.Errorf("status %d gives %v", status, err)
		}
	}
}

func TestRecordLargerThanARequest(t *testing.T) {
	const readings = 30_000
	lines := make(chan int, 10)
	s, err := openSink(t, Options{Database: "d"}, "", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(io.LimitReader(r.Body, bodyBytesMax))
		lines <- strings.Count(string(body), "\n")
		w.WriteHeader(http.StatusNoContent)
	})
	if err = errors.Join(err, s.Write(t.Context(), rowsAt(s, make([]int, readings)))); err != nil || len(lines) != 2 {
		t.Fatalf("%d requests, %v", len(lines), err)
	}
	if got := <-lines + <-lines; got != readings {
		t.Errorf("%d lines, want %d", got, readings)
	}
}
