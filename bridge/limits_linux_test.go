package bridge

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/internal/sheet/sheettest"
	"sluice/bridge/stream"
	"sluice/core/inventory"
	"sluice/internal/testkit"
)

const (
	memoryCap = 2 << 30
	// cappedVariable is set in the process that runs under the cap.
	cappedVariable = "SLUICE_TEST_CAPPED"
	fleetSize      = 1000
)

// The test takes its routes from the route table and its requests from walk, so it covers a new route by itself.
func TestNoRequestEndsTheBridgeOrItsAlerts(t *testing.T) {
	if !isCapped(t) {
		return
	}
	s := newSecured(t)
	s.rules = []stream.Rule{{Name: "on", Topic: "mqtt", Measures: []string{"power"}, By: "device", Above: new(1.0)}}
	s.run()
	s.addFleet()

	var running sync.WaitGroup
	byMethod := map[bool][]expensive{}
	for _, c := range mostExpensive(t) {
		isGet := strings.HasPrefix(c.request, "GET ")
		byMethod[isGet] = append(byMethod[isGet], c)
	}
	for _, c := range byMethod[true] {
		running.Go(func() { s.check(c.request, c.status, c.want) })
	}
	running.Go(func() { // imports and previews run one at a time, and a slow machine would reject those that wait
		for _, c := range byMethod[false] {
			s.check(c.request, c.status, c.want)
		}
	})
	s.raiseAlert("during-the-expensive-requests")
	running.Wait()

	for _, key := range s.dashboard.Endpoints() {
		s.checkSizes(key)
		for _, request := range requestsOf(key) {
			for _, extreme := range extremesOf(request) {
				s.check(extreme, 0, "")
			}
		}
	}
	s.raiseAlert("after-all-requests")
	s.expect("ana", "GET /api/v1/alerts", http.StatusOK, `"status":"success"`, `"alertname":"on"`)
	s.expect("ana", "GET /api/v1/rules", http.StatusOK, `"status":"success"`, `"state":"firing"`, `"definition"`)
}

// isCapped limits the memory of this process, or repeats the test in a process that does so and reports false.
func isCapped(t *testing.T) bool {
	if os.Getenv(cappedVariable) == "" {
		runCapped(t)
		return false
	}
	if !hasRaceDetector() { // it maps terabytes
		if err := syscall.Setrlimit(syscall.RLIMIT_DATA, &syscall.Rlimit{Cur: memoryCap, Max: memoryCap}); err != nil {
			t.Fatal(err)
		}
	}
	debug.SetGCPercent(34) // as the program does for a large heap
	return true
}

func hasRaceDetector() bool {
	info, _ := debug.ReadBuildInfo()
	return slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// runCapped repeats a test in a process of its own.
func runCapped(t *testing.T) {
	t.Parallel()
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=8m")
	child.Env = append(os.Environ(), cappedVariable+"=1")
	testkit.Run(t, child)
	t.Logf("peak memory: %d MiB", child.ProcessState.SysUsage().(*syscall.Rusage).Maxrss>>10)
}

func (s *secured) addFleet() {
	var records []*kgo.Record
	for i := range fleetSize {
		key := fmt.Appendf(nil, "city/north/level/meter-%d", i)
		records = append(records, &kgo.Record{Topic: "mqtt", Key: key, Value: []byte(strconv.Itoa(i))})
	}
	s.must(s.client.ProduceSync(s.Context(), records...).FirstErr())
	s.announce("shared", "lamp")
	s.report("north/school", "shared", "lamp", "power", 0.5, time.Now().Add(-time.Minute))
	s.await("the fleet", func() bool {
		_, body := s.call("ana", "GET /api/v1/query?query=count(level)")
		return strings.Contains(body, fmt.Sprintf(`"%d"`, fleetSize))
	})
}

func (s *secured) raiseAlert(device string) {
	record := &kgo.Record{Topic: "mqtt", Key: []byte("city/north/power/" + device), Value: []byte("40")}
	s.must(s.client.ProduceSync(s.Context(), record).FirstErr())
	s.awaitAlert(device)
}

// try sends a request as the administrator. Unlike call, it may run in any goroutine, and keeps little of the body.
func (s *secured) try(request string) (int, string) {
	parts := append(strings.SplitN(request, " ", 3), "")
	r, err := http.NewRequestWithContext(s.Context(), parts[0], s.URL()+parts[1][1:], strings.NewReader(parts[2]))
	if err != nil {
		return 0, err.Error()
	}
	r.Header.Set("Content-Type", "application/json")
	r.SetBasicAuth("ana", "ana")
	response, err := s.web.Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer func() { _ = response.Body.Close() }()
	if response.Header.Get("Content-Type") == "text/event-stream" {
		return response.StatusCode, ""
	}
	start, err := io.ReadAll(io.LimitReader(response.Body, 1000))
	if err == nil {
		_, err = io.Copy(io.Discard, response.Body)
	}
	if err != nil {
		return 0, err.Error()
	}
	return response.StatusCode, string(start)
}

var timedOut = regexp.MustCompile(`timed out|deadline exceeded`)

// check expects a status and a text. The status 0 stands for any but a failure of the bridge.
func (s *secured) check(request string, status int, want string) {
	got, body := s.try(request)
	if got == http.StatusServiceUnavailable && timedOut.MatchString(body) && hasRaceDetector() {
		return // the detector makes the most expensive requests slower than the bridge allows
	}
	if got == 0 || got >= 500 || status != 0 && got != status || !strings.Contains(body, want) {
		s.Errorf("%.200s: got %d %.300s, want %d and %q", request, got, body, status, want)
	}
}

var namedLimit = regexp.MustCompile(`limit of (\d+) KiB`)

// checkSizes sends a route a head and a body that are too large, and then the largest body that its rejection names.
func (s *secured) checkSizes(key string) {
	if !strings.Contains(key, " ") {
		key = "POST " + key
	}
	padded := func(size int) string { return key + " {}" + strings.Repeat(" ", size-2) }
	s.check(key+"?q="+strings.Repeat("a", 3000), http.StatusBadRequest, "limit of 2048 bytes")
	if key == "GET /api/v1/zones" { // the server rejects it before it knows the route, and then lingers
		s.check(key+"?a="+strings.Repeat("a", 100_000), http.StatusRequestHeaderFieldsTooLarge, "limit of 16 KiB")
	}
	status, body := s.try(padded(64<<10 + 1))
	if status != http.StatusRequestEntityTooLarge { // it takes uploads
		status, body = s.try(padded(64 << 20))
	}
	named := namedLimit.FindStringSubmatch(body)
	if status != http.StatusRequestEntityTooLarge || named == nil {
		s.Errorf("%s with too large a body: %d %s", key, status, body)
		return
	}
	kib, err := strconv.Atoi(named[1])
	s.must(err)
	s.check(padded(kib<<10+1), http.StatusRequestEntityTooLarge, named[0])
	if status, body := s.try(padded(kib << 10)); status == http.StatusRequestEntityTooLarge || status == 0 {
		s.Errorf("%s with the largest body: %d %s", key, status, body)
	}
}

var placeholder = regexp.MustCompile(`\{[a-z]+\}`)

// requestsOf returns the requests of the walk for a route, aimed at the devices of this test.
func requestsOf(key string) (requests []string) {
	now := time.Now()
	fill := strings.NewReplacer(
		"{range}", fmt.Sprintf("from=%d&to=%d", now.Add(-time.Hour).UnixMilli(), now.UnixMilli()),
		"{seconds}", fmt.Sprintf("start=%d&end=%d", now.Add(-time.Hour).Unix(), now.Unix()), "south", "north",
	)
	for _, request := range walk[key] {
		if strings.HasPrefix(key, "POST ") {
			request = key + " " + request
		} else if strings.HasPrefix(key, "GET ") {
			request = key + request
		}
		lamp := inventory.Address{Name: "lamp", Zone: "north"}.ID()
		requests = append(requests, placeholder.ReplaceAllString(fill.Replace(request), lamp))
	}
	return requests
}

// extremeValues suit numbers, times from 1973 to 5138, selectors and names.
var extremeValues = []any{
	0, -1, int64(1e11), int64(1e14), int64(1<<63 - 1), strings.Repeat("*a", 1000),
	"name=" + strings.Repeat("*meter*x,", 200) + "*",
}

// extremesOf returns a request with each extreme value in each of its parameters and fields, and in those of paging.
func extremesOf(request string) (extremes []string) {
	parts := append(strings.SplitN(request, " ", 3), "")
	path, rawQuery, _ := strings.Cut(parts[1], "?")
	query, _ := url.ParseQuery(rawQuery) // the valid ones suffice
	var fields map[string]any
	_ = json.Unmarshal([]byte(parts[2]), &fields) // a GET has none
	names := slices.Collect(maps.Keys(query))
	if fields == nil {
		names = append(names, "limit", "offset")
	}
	for _, value := range extremeValues {
		for _, name := range names {
			changed := maps.Clone(query)
			changed.Set(name, fmt.Sprint(value))
			extremes = append(extremes, parts[0]+" "+path+"?"+changed.Encode()+" "+parts[2])
		}
		for name := range fields {
			changed := maps.Clone(fields)
			changed[name] = value
			body, _ := json.Marshal(changed) // it came from JSON
			extremes = append(extremes, parts[0]+" "+parts[1]+" "+string(body))
		}
	}
	return extremes
}

type expensive struct {
	request string
	status  int
	want    string
}

// mostExpensive returns requests at the limits of the routes that need the most, and requests just beyond them.
func mostExpensive(t *testing.T) []expensive {
	now := time.Now().Unix()
	promql := func(query string, steps int64) string {
		return fmt.Sprintf("GET /api/v1/query_range?start=%d&end=%d&step=1&query=%s",
			now-steps, now, url.QueryEscape(query))
	}
	upload := func(file []byte) string {
		return `POST /api/v1/inventory/import {"preview":true,"file":"` + base64.StdEncoding.EncodeToString(file) + `"}`
	}
	wide := func(rows int) []byte {
		out := []byte("device,a,b,c,d,e,f,g,h,i,j,k,l,m,n,o,p,q,r,s,t,u,v,w,x")
		for i := range rows {
			out = fmt.Appendf(out, "\nd%d%s", i, strings.Repeat(",1", 24))
		}
		return out
	}
	const explore = "GET /api/v1/explore?by=device&limit=100&step=minute&compare=previous&measure=level&last="
	return []expensive{
		{promql("max_over_time(avg(vector(time()))[23d:1s])", 0), 200, "values"},
		{promql("max_over_time(avg(level)[1y:1ms])", 0), 400, "the limit is 2000000"},
		{promql(fmt.Sprintf("sum(level @ %d + time())", now+1), 4000), 200, "values"},
		{promql(fmt.Sprintf("level @ %d + time()", now+1), 11_000), 422, "query.samples"},
		{promql("level", 11_001), 400, "11000 steps"},
		{upload(wide(20_000)), 200, `"created":20000`},
		{upload(wide(20_001)), 400, "the limit is 500000 cells"},
		{upload(sheettest.RepeatedNote(t, 20_000, strings.Repeat("x", 30_000))), 400, "limit of 16 MiB"},
		{explore + "5d", 200, "rows"},
		{explore + "6d", 400, "7500 intervals"},
		{"GET /api/v1/export?from=0&resolution=minute&format=parquet", 200, "PAR1"},
		{`POST /api/v1/rules/preview {"hours":744,"definition":{"name":"a","topic":"mqtt","above":0}}`, 200, "total"},
		{`POST /api/v1/rules/preview {"hours":745,"definition":{"name":"a","topic":"mqtt","above":0}}`, 400, "744"},
	}
}
