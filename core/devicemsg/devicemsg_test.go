package devicemsg

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

var noon = time.Date(2027, 1, 31, 12, 0, 0, 0, time.UTC)

func TestParseCommand(t *testing.T) {
	for value, want := range map[string]Command{
		`{}`:                           {},
		"\ufeff{\"payload\":null}\r\n": {},
		`{"payload":"a\"b"}`:           {Payload: []byte(`a"b`)},
		`{"payload":{"on": 1e3}}`:      {Payload: []byte(`{"on": 1e3}`)},
		`{"payload_base64":"/wA="}`:    {Payload: []byte{0xff, 0}},
		`{"ttl":90}`:                   {Expires: noon.Add(90 * time.Second)},
		`{"ttl":"2d"}`:                 {Expires: noon.Add(48 * time.Hour)},
		`{"expires":"2027-01-31T13:30:00+01:00"}`: {Expires: noon.Add(30 * time.Minute)},
	} {
		want.ID, want.Device, want.Timeout = "1801396800000-7", "key", time.Minute
		if want.Expires.IsZero() {
			want.Expires = noon.Add(time.Hour)
		}
		got, err := ParseCommand([]byte("key"), []byte(value), 7, noon)
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("%s: %v %s", value, err, diff)
		}
	}
}

func TestMalformedCommandsHaveAnIDAndAReason(t *testing.T) {
	const position = "1801396800000-7"
	for _, c := range []struct{ value, id, reason string }{
		{``, position, `the record "" is not a JSON object`},
		{`ON`, position, `the record "ON" is not a JSON object`},
		{"{\x00}\x00", position, "the record is not UTF-8 text"},
		{`{"id":"a/b","device":"d"}`, position, `id: "a/b": must have 1 to 128`},
		{`{"id":7,"device":"d"}`, position, "id: must be a JSON string"},
		{`{"expiry":"5m","id":"a","device":"d"}`, "a", `unknown field "expiry"; the fields of a command are`},
		{`{"id":"a"}`, "a", "device: must be set"},
		{`{"id":"a","device":"d","ttl":0}`, "a", "ttl: 0: must be a positive duration"},
		{`{"id":"a","device":"d","ttl":"8d"}`, "a", `ttl: "8d": must be a positive duration of at most 7 days`},
		{`{"id":"a","device":"d","expires":"2027-01-31 13:00"}`, "a", `expires: "2027-01-31 13:00": must be a time`},
		{`{"id":"a","device":"d","expires":"2028-01-31T13:00:00Z"}`, "a", "expires: 2028-01-31T13:00:00Z: must be at"},
		{`{"id":"a","device":"d","topic":"a/#"}`, "a", `topic: "a/#": must be an MQTT topic`},
		{`{"id":"a","device":"d","content_type":"a\r\nb: c"}`, "a", `content_type: "a\r\nb: c": must be UTF-8 text`},
		{`{"id":"a","cancel":"b","payload":"x"}`, "a", "cancel: must not be set together with"},
	} {
		got, err := ParseCommand(nil, []byte(c.value), 7, noon)
		if got.ID != c.id || err == nil || !strings.HasPrefix(err.Error(), c.reason) {
			t.Errorf("%s: id %q and error %v, want %q and %q", c.value, got.ID, err, c.id, c.reason)
		}
	}
}

func FuzzParseCommand(f *testing.F) {
	f.Add([]byte(`{"id":"a","device":"d","payload":{"on":true},"ttl":"1.5d","topic":"t","response_topic":"r"}`))
	f.Add([]byte(`{"device":"d","payload_base64":"/w","reply":false,"timeout":3}`))
	f.Add([]byte(`{"cancel":"a"}`))
	f.Fuzz(func(t *testing.T, value []byte) {
		c, err := ParseCommand(nil, value, 1, noon)
		if CheckID(c.ID) != nil {
			t.Fatalf("the id %q is invalid", c.ID)
		}
		if err != nil {
			return
		}
		encoded, err := c.Encode()
		if err != nil {
			t.Fatal(err)
		}
		again, err := ParseCommand(nil, encoded, 1, noon)
		if diff := cmp.Diff(c, again); err != nil || diff != "" {
			t.Fatal(err, diff)
		}
	})
}

func TestStatusKeepsBinaryAndTextResponses(t *testing.T) {
	for response, field := range map[string]string{"<ok>": `"response":"<ok>"`, "\xff": `"response_base64":"/w=="`} {
		want := Status{ID: "a", Gateway: "g", State: Succeeded, Final: true, Time: noon, Response: []byte(response)}
		got, err := ParseStatus(want.Encode())
		if diff := cmp.Diff(want, got); err != nil || diff != "" || !strings.Contains(string(want.Encode()), field) {
			t.Errorf("%s: %v %s", want.Encode(), err, diff)
		}
	}
}

func TestProgress(t *testing.T) {
	c := Command{ID: "a", Expires: noon, Timeout: time.Minute}
	waiting := Status{Gateway: "a", State: AtGateway}
	delivered := Status{Gateway: "a", State: Delivered, Attempts: 1}
	final := func(gateway string, s State, attempts int) Status {
		return Status{Gateway: gateway, State: s, Final: true, Attempts: attempts}
	}
	for name, test := range map[string]struct {
		statuses []Status
		after    time.Duration
		want     State
		sentBy   []string
	}{
		"not collected yet": {nil, -time.Second, Queued, nil},
		"never collected":   {nil, 0, Expired, nil},
		"gateway is gone":   {[]Status{waiting}, time.Hour, Unknown, nil},
		"repeated batch":    {[]Status{waiting, delivered, waiting}, 0, Delivered, []string{"a"}},
		"late response":     {[]Status{final("a", Unknown, 1), final("a", Failed, 1)}, 0, Failed, []string{"a"}},
		"restored gateway":  {[]Status{final("a", Succeeded, 1), final("a", Unknown, 0)}, 0, Succeeded, []string{"a"}},
		"id used again":     {[]Status{final("a", Refused, 0), waiting}, 0, AtGateway, nil},
		"moved":             {[]Status{waiting, final("b", Cancelled, 0)}, 0, AtGateway, nil},
		"two gateways":      {[]Status{delivered, final("b", Succeeded, 1)}, 0, Succeeded, []string{"a", "b"}},
	} {
		var p Progress
		for _, s := range test.statuses {
			p.Add(s)
		}
		if got := p.At(c, noon.Add(test.after)).State; got != test.want || !slices.Equal(p.SentBy, test.sentBy) {
			t.Errorf("%s: %s, sent by %v; want %s and %v", name, got, p.SentBy, test.want, test.sentBy)
		}
	}
}

func TestPresenceTable(t *testing.T) {
	var table PresenceTable
	now := noon
	write := func(gateway, device string, state Availability, run string, seq int64) {
		now = now.Add(time.Second)
		p := Presence{Gateway: gateway, Device: device, State: state, Since: now, Run: run, Seq: seq}
		if err := table.Apply(p.Key(), p.Encode(), now); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(state Availability, gateway string, alsoAt ...string) {
		t.Helper()
		if d, _ := table.Device("x/y", now); d.State != state || d.Gateway != gateway || !slices.Equal(d.AlsoAt, alsoAt) {
			t.Fatalf("got %+v, want %s at %s and %v", d, state, gateway, alsoAt)
		}
	}
	write("a", "x/y", Online, "1", 1)
	write("b", "x/y", Online, "1", 2)
	expect(Online, "b", "a")
	write("a", "x/y", Offline, "1", 2) // the old gateway notices late
	write("b", "x/y", Offline, "1", 1) // a request that timed out
	expect(Online, "b")
	now = now.Add(8 * time.Minute)
	expect(Unreachable, "b")
	write("b", "", Online, "1", 3)
	expect(Online, "b")
	write("b", "", Online, "2", 1) // restarted
	expect(Unreachable, "b")
	write("b", "", Offline, "2", 2)
	expect(Offline, "b")
	if err := table.Apply([]byte("b/x/y"), nil, now); err != nil {
		t.Fatal(err)
	}
	expect(Offline, "a")
	if table.Apply([]byte("b"), []byte("{}"), now) == nil {
		t.Error("a malformed record was accepted")
	}
}

func TestClockIsAnUpperBoundOfTheCoresTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Clock
		if _, verified := c.Now(); verified {
			t.Fatal("verified without the core")
		}
		expect := func(after time.Duration) {
			t.Helper()
			if now, verified := c.Now(); !verified || now.Sub(noon) != after {
				t.Fatalf("%v after noon, verified %v; want %v", now.Sub(noon), verified, after)
			}
		}
		c.Observe(noon, time.Now().Add(-time.Second))
		expect(1001 * time.Millisecond)
		time.Sleep(10 * time.Second)
		c.Observe(noon.Add(5*time.Second), time.Now().Add(-9*time.Second)) // a slow round trip
		expect(11002 * time.Millisecond)
		c.Observe(noon.Add(time.Hour), time.Now()) // the core's clock was set
		expect(time.Hour + time.Millisecond)
	})
}
