package opcua_test

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestServers(t *testing.T) {
	if *servers == "" {
		t.Skip("run `make opcua`")
	}
	for name := range strings.FieldsSeq(*servers) {
		t.Run(name, func(t *testing.T) { testServer(rig{t, t.TempDir()}, name) })
	}
}

func testServer(r rig, name string) {
	a := r.freeAddresses(4)
	address, kafka, gatewayHTTP := a[0], a[1], a[2]
	r.start("core", bin+"sluice", "core", "--data", r.path("core"), "--kafka", kafka, "--node", a[3], "--http", "")
	server, link := r.startServer(name, address, 0), r.newLink(address)
	commission(r, "opc.tcp://"+link.Addr().String())

	startGateway := func() process {
		return r.start("edge", bin+"sluice-edge", "-c", r.path("edge.yaml"), "--core", kafka,
			"--http", gatewayHTTP, "--mqtt", "127.0.0.1:0", "--websocket", "")
	}
	gateway, topic := startGateway(), consume(r, kafka)
	topic.catchUp()
	connected := time.Now()
	write(r, kafka, topic)
	r.await("the channel's first keys have expired", func() bool { return time.Since(connected) > 5*time.Second })
	topic.catchUp()
	if n := metric(gatewayHTTP, "connections_total"); n != 1 {
		r.Errorf("renewing the channel took %d connections", n)
	}

	link.outage()
	topic.check("an outage", false)
	if n := metric(gatewayHTTP, "republished_messages_total"); n < 1 {
		r.Errorf("%d messages were republished", n)
	}
	gateway.kill()
	startGateway()
	topic.check("a killed gateway", false)

	link.set(true, false) // the server dies with values that no client has received
	last := len(topic.counted())
	r.await("the counter advances", func() bool { return len(topic.counted()) > last+2 })
	server.kill()
	link.set(false, true)
	link.set(false, false)
	r.startServer(name, address, 1000)
	topic.check("a restart of the server", true)
	if n := len(topic.values("Plant.Total")); n > 2 {
		r.Errorf("a constant was stored %d times by two runs of the server", n)
	}
}

// commission follows the manual, and leaves edge.yaml and plant.csv.
func commission(r rig, url string) {
	trust, points := r.fingerprint(url), r.path("plant.csv")
	r.mustRun("sluice-edge", "opcua", "browse", url, "--trust", trust, "--data", r.path("edge"),
		"--points", points, "--save", r.path("edge.yaml"))
	out := r.mustRun("sluice-edge", "opcua", "read", "-c", r.path("edge.yaml"))
	for _, want := range []string{
		`Plant.Temperature +21.5 +°C .* good`, `Plant.State +"tripped"`, `Plant.Total +9007199254740993 `,
		`Plant.Levels.1 +2.5 `,
	} {
		if !regexp.MustCompile(want).MatchString(out) {
			r.Errorf("`opcua read` lacks %s:\n%s\nThe list is:\n%s", want, out, r.read("plant.csv"))
		}
	}
	r.write("password", "secret\n")
	r.mustRun("sluice-edge", "opcua", "read", url, "--trust", trust, "--data", r.path("edge"), "--points", points,
		"--user", "operator", "--password-file", r.path("password"))
	long := "name,node\n" // its request takes several encrypted chunks
	for i := range 500 {
		long += fmt.Sprintf("p%d,ns=1;s=%0200d\n", i, i)
	}
	r.write("long.csv", long)
	out, code := r.run("sluice-edge", "opcua", "read", "-c", r.path("edge.yaml"), "--points", r.path("long.csv"))
	if code != 1 || strings.Count(out, "bad: BadNodeIdUnknown") != 500 {
		r.Errorf("reading unknown nodes exits with %d:\n%s", code, out[max(0, len(out)-500):])
	}

	list := regexp.MustCompile(`(?m)^(Plant.Setpoint,.*),,5,30$`).ReplaceAllString(r.read("plant.csv"), "$1,true,5,30")
	r.write("plant.csv", list+"Unknown,nsu=urn:elsewhere;s=Nothing\n")
	r.write("edge.yaml", r.read("edge.yaml")+
		"      writes: true\n      channelLifetime: 4s\ncommands: {enabled: true}\n")
}

func write(r rig, kafka string, topic *topic) {
	r.await("the server is present", func() bool {
		out, _ := r.run("sluice", "presence", "-b", kafka)
		return regexp.MustCompile(`plant .*online`).MatchString(out)
	})
	r.mustRun("sluice", "command", "send", "plant", `{"Plant.Setpoint":22.1}`, "--wait", "-b", kafka)
	r.await("the written value is read", func() bool { return slices.Contains(topic.values("Plant.Setpoint"), "22.1") })
	out, code := r.run("sluice", "command", "send", "plant", `{"Plant.Setpoint":31}`, "--wait", "-b", kafka)
	if code != 1 || !strings.Contains(out, "above the maximum 30") {
		r.Errorf("a write beyond the bounds exits with %d:\n%s", code, out)
	}
}

// stored is a reading or a gap record.
type stored struct {
	Measure string
	Value   json.Number
	Gap     *struct {
		First int64 `json:"first_time_ms"`
		Last  int64 `json:"last_time_ms"`
	}
}

// topic is what has reached the cluster.
type topic struct {
	rig
	mu      sync.Mutex
	records []stored
}

func consume(r rig, kafka string) *topic {
	client, err := kgo.NewClient(kgo.SeedBrokers(kafka), kgo.ConsumeTopics("mqtt"),
		kgo.MetadataMinAge(200*time.Millisecond))
	r.must(err)
	t := &topic{rig: r}
	var reader sync.WaitGroup
	r.Cleanup(func() {
		reader.Wait()
		client.Close()
	})
	reader.Go(func() {
		for r.Context().Err() == nil {
			for _, record := range client.PollFetches(r.Context()).Records() {
				var s stored
				if err := json.Unmarshal(record.Value, &s); err != nil {
					r.Errorf("%s: %v", record.Value, err)
				}
				t.mu.Lock()
				t.records = append(t.records, s)
				t.mu.Unlock()
			}
		}
	})
	return t
}

func (t *topic) all() []stored {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.records)
}

func (t *topic) values(measure string) (values []string) {
	for _, s := range t.all() {
		if s.Measure == measure {
			values = append(values, s.Value.String())
		}
	}
	return values
}

// count is a value of the counter, from the server's log.
type count struct {
	value int
	ms    int64
}

func (t *topic) counted() (all []count) {
	for line := range strings.Lines(t.read("server.log")) {
		var c count
		if n, _ := fmt.Sscanf(line, "count %d %d\n", &c.value, &c.ms); n == 2 {
			all = append(all, c)
		}
	}
	return all
}

// catchUp waits until the counter's current value, or a later one, has arrived. It returns the values up to now.
func (t *topic) catchUp() []count {
	t.Helper()
	counted := t.counted()
	t.await("the counter's current value arrives", func() bool {
		return slices.ContainsFunc(t.values("Plant.Counter"), func(text string) bool {
			n, _ := strconv.Atoi(text)
			return n >= counted[len(counted)-1].value
		})
	})
	return counted
}

// check requires each value since the first to be stored once, or to lie in a gap record where those are expected.
func (t *topic) check(after string, gaps bool) {
	t.Helper()
	counted := t.catchUp()
	records, values, missing := t.all(), t.values("Plant.Counter"), 0
	if found := slices.ContainsFunc(records, func(s stored) bool { return s.Gap != nil }); found != gaps {
		t.Errorf("after %s, gap records: %v", after, found)
	}
	first, _ := strconv.Atoi(values[0])
	for _, c := range counted {
		n := len(values) - len(slices.DeleteFunc(slices.Clone(values), func(v string) bool {
			return v == strconv.Itoa(c.value)
		}))
		covered := slices.ContainsFunc(records, func(s stored) bool {
			return s.Gap != nil && s.Gap.First <= c.ms && c.ms <= s.Gap.Last
		})
		if c.value >= first && (n > 1 || n == 0 && !covered) {
			t.Errorf("after %s, the value %d is stored %d times; in a gap record: %v", after, c.value, n, covered)
		}
		if c.value >= first && n == 0 {
			missing++
		}
	}
	t.Logf("after %s: %d values stored, %d missing", after, len(values), missing)
}
