package publish

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"sluice/core/record"
	"sluice/core/vfs"
	"sluice/edge/buffer"
	"sluice/edge/ingest"
	"sluice/edge/source"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestLoopsWithoutMQTT5AreRejected(t *testing.T) {
	for _, c := range []struct {
		subscribed, route, topic string
		loops                    bool
	}{
		{"#", "a/#", "", true}, {"a/+/t", "+/x/#", "", true}, {"$share/g/b/#", "#", "b/${topic}", true},
		{"b/#", "a", "b", true}, {"+/x", "a/#", "${2..}", true}, {"b1/x", "#", "b${1}/x", true},
		{"a/#", "a/#", "b/${2..}", false}, {"a/#", "b/+", "", false}, {"b/c", "a", "b", false},
		{"#", "#", "$aws/rules/${topic}", false},
	} {
		targets := []Config{{Name: "t", Broker: "tcp://localhost"}}
		rules := []ingest.Rule{{Filter: c.route, Publish: []ingest.Publish{{Target: "t", Topic: c.topic}}}}
		sources := []source.Config{{Name: "s", Broker: "mqtt://127.0.0.1:1883", Filters: []string{c.subscribed}}}
		if err := Validate(targets, rules, sources); (err != nil) != c.loops {
			t.Errorf("%+v: %v", c, err)
		}
		sources[0].Version = "5"
		must(t, Validate(targets, rules, sources))
	}
}

func TestInvalidSettings(t *testing.T) {
	valid := Config{Name: "t", Broker: "tcp://host", ClientID: "id"}
	for want, targets := range map[string][]Config{
		`routing[0].publish[0].target: "t" is not in`: nil,
		`mqttTargets[1].name: "t" is used twice`:      {valid, valid},
		`mqttTargets[1].clientId: "id"`:               {valid, {Name: "u", Broker: "tcp://HOST:1883", ClientID: "id"}},
		"mqttTargets[0].budgetBytes: 1000":            {{Name: "t", Broker: "tcp://host", BudgetBytes: 1000}},
		`mqttTargets[0].broker: "host"`:               {{Name: "t", Broker: "host"}},
	} {
		err := Validate(targets, []ingest.Rule{{Filter: "#", Publish: []ingest.Publish{{Target: "t"}}}}, nil)
		if err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

// rig is a publisher without senders.
type rig struct {
	*Publisher
	t *testing.T
}

func open(t *testing.T, fs vfs.FS) rig {
	t.Helper()
	must(t, errors.Join(fs.MkdirAll("/buffer"), fs.MkdirAll("/publish"), fs.SyncDir("/")))
	b, err := buffer.Open(buffer.Options{FS: fs, Dir: "/buffer"})
	must(t, err)
	p, err := Open([]Config{{Name: "t", Broker: "tcp://host", BudgetBytes: budgetMin}}, Options{
		FS: fs, Dir: "/publish", Buffer: b, ReserveBytes: 1 << 20, Logger: slog.New(slog.DiscardHandler),
	})
	must(t, err)
	done := make(chan error)
	go func() { done <- b.Run(t.Context()) }()
	t.Cleanup(func() { must(t, <-done); p.Close() })
	return rig{p, t}
}

func (r rig) store(topic string, size int) {
	r.t.Helper()
	data := r.Append(nil, &ingest.Publish{Target: "t"}, topic, &ingest.Input{Payload: make([]byte, size)})
	ticket, err := r.o.Buffer.PutTicket(r.t.Context(), &buffer.Entry{Outbound: data})
	must(r.t, err)
	must(r.t, ticket.Wait(r.t.Context()))
}

func (r rig) topics() (all []string) {
	r.t.Helper()
	s := session{target: r.targets[0]}
	for must(r.t, s.load()); len(s.waiting) > 0; must(r.t, s.load()) {
		m, err := decodeMessage(s.waiting[0].data)
		must(r.t, err)
		all, s.waiting = append(all, m.Topic), s.waiting[1:]
	}
	return all
}

func TestEachMessageIsQueuedOnceAfterAPowerCut(t *testing.T) {
	for _, unsyncedSurvives := range []bool{false, true} {
		fs := vfs.NewMem()
		r := open(t, fs)
		r.store("saved", 1)
		must(t, errors.Join(r.copyAll(), r.save()))
		r.store("copied", 1)
		must(t, r.copyAll())
		r.store("+\x00", 1)
		r = open(t, fs.CrashClone(func() bool { return unsyncedSurvives }))
		if got := fmt.Sprint(r.topics(), r.Alarms()); got != "[saved copied __] []" {
			t.Error(got)
		}
	}
}

func TestOldestMessagesAreDroppedAndCounted(t *testing.T) {
	const messages = 100
	fs := vfs.NewMem()
	r := open(t, fs)
	check := func(reason string, bytesMax int64) {
		t.Helper()
		s, topics := r.targets[0].status(), r.topics()
		if s.Reason != reason || s.QueuedBytes > bytesMax || s.Dropped+s.Queued != messages || len(r.Alarms()) != 1 ||
			topics[0] != fmt.Sprint(s.Dropped) || int64(len(topics)) != s.Queued {
			t.Fatalf("%+v %v", s, topics)
		}
	}
	for i := range messages {
		r.store(fmt.Sprint(i), 20<<10)
		must(t, r.copyAll())
	}
	check(reasonBudget, budgetMin)
	fs = fs.CrashClone(nil) // before the losses are saved
	r = open(t, fs)
	check(reasonBudget, budgetMin)
	fs.SetFree(1 << 20)
	must(t, r.maintain())
	check("the disk is nearly full", segmentsKept*budgetMin/segmentsMin)
}

func TestDeletedQueueIsCounted(t *testing.T) {
	fs := vfs.NewMem()
	r := open(t, fs)
	r.store("lost", 1)
	must(t, errors.Join(r.copyAll(), r.save()))
	fs = fs.CrashClone(nil)
	must(t, fs.Rename("/publish/t.queue", "/elsewhere"))
	r = open(t, fs)
	r.store("new", 1)
	must(t, r.copyAll())
	if s := r.targets[0].status(); s.Dropped != 1 || fmt.Sprint(r.topics()) != "[new]" {
		t.Fatalf("%+v", s)
	}
}

func TestCorruptSegmentIsSkippedAndCounted(t *testing.T) {
	fs := vfs.NewMem()
	r := open(t, fs)
	for _, topic := range []string{"a", "b", "c", "d"} { // a segment each
		r.store(topic, budgetMin/segmentsMin)
		must(t, errors.Join(r.copyAll(), r.save()))
	}
	fs = fs.CrashClone(nil)
	r = open(t, fs)
	f, err := fs.Open(r.targets[0].log.SegmentPath(1))
	must(t, err)
	_, err = f.WriteAt([]byte("damage"), 1000)
	must(t, errors.Join(err, f.Sync(), f.Close()))
	s := session{target: r.targets[0]}
	for must(t, s.load()); len(s.waiting) > 0; must(t, s.load()) {
		s.inflight, s.waiting = s.waiting[:1], s.waiting[1:]
		s.finish(&s.inflight[0], nil)
	}
	if got := s.status(); got.Published != 3 || got.Dropped != 1 || got.Queued != 0 {
		t.Fatalf("%+v", got)
	}
}

func TestMessageCorruptedWhileRunningIsNotPublished(t *testing.T) {
	fs := vfs.NewMem()
	r := open(t, fs)
	r.store("a", 2000)
	must(t, errors.Join(r.copyAll(), r.save()))
	f, err := fs.Open(r.targets[0].log.SegmentPath(0))
	must(t, err)
	_, err = f.WriteAt([]byte("damage"), 1000)
	must(t, errors.Join(err, f.Close()))
	s := session{target: r.targets[0]}
	if must(t, s.load()); len(s.waiting) != 0 || s.status().Dropped != 1 {
		t.Fatalf("%d messages wait, status %+v", len(s.waiting), s.status())
	}
}

func TestSenderStopsAtALoopThroughAnotherNameOfItsBroker(t *testing.T) {
	s := session{target: &target{
		address:  "192.0.2.1:1883",
		blind:    []source.Config{{Name: "site", Filters: []string{"a/#"}}},
		endpoint: func(string) string { return "192.0.2.1:1883" },
	}}
	if s.checkLoop("a/1") == nil || s.checkLoop("b/1") != nil {
		t.Fatal(s.checkLoop("a/1"), s.checkLoop("b/1"))
	}
}

func TestEarlierReleasesSkipTheCopies(t *testing.T) {
	r := open(t, vfs.NewMem())
	r.store("a", 1)
	var records []string
	_, err := read(r.o.Buffer.Log(), 0, r.o.Buffer.Synced(), func(_ int64, one record.Record) {
		records = append(records, fmt.Sprint(string(one.Key), one.Headers))
	})
	if must(t, err); fmt.Sprint(records) != "[sluice.publish[]]" {
		t.Fatal(records)
	}
}
