package watch

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/internal/feed"
)

func (s *site) record(key, gateway string) {
	s.addRecord(&feed.Record{Record: &kgo.Record{
		Topic: "city", Key: []byte(key), Value: []byte("20"),
		Headers: []kgo.RecordHeader{{Key: "gateway.name", Value: []byte(gateway)}},
	}}, s.now)
}

// The keys are those of the history benchmark.
func TestMemoryOfACity(t *testing.T) {
	const devices, bytesMax = 20_000, 45
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	s := newSite()
	s.record("first", "district-0")
	before := heap()
	for i := range devices {
		s.record(fmt.Sprintf("city/district-%d/temperature/sensor-%05d", i%16, i), fmt.Sprint("district-", i%16))
	}
	each := (heap() - before) / devices
	t.Logf("%d bytes for each device", each)
	if n := s.byName["district-1"].keys; each > bytesMax || n != devices/16 {
		t.Errorf("want at most %d bytes; a gateway has %d keys", bytesMax, n)
	}
}

func TestKeysRoamAndAreForgotten(t *testing.T) {
	s := newSite()
	s.record("a/pump", "north")
	s.record("a/fan", "north")
	s.record("b/valve/flow", "west")
	s.now = s.now.Add(forgetAfter - time.Hour)
	s.record("a/pump", "south")
	s.observed(s.now.Add(2 * time.Hour))
	var got []string
	for key := range s.keys.from(func(*sender) bool { return true }) {
		got = append(got, key+" "+s.keys.senderOf(key).gateway.name)
	}
	if fmt.Sprint(got) != "[a/pump south]" || len(s.byName) != 1 || len(s.keys.senders) != 1 {
		t.Errorf("the keys are %q, with %d gateways and %d senders", got, len(s.byName), len(s.keys.senders))
	}
}
