package stream

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"runtime"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestPackingChangesNothing(t *testing.T) {
	for seed := range *seeds / 8 {
		r := rand.New(rand.NewPCG(seed, 1))
		s := newScenario(r, seed%2 == 0)
		records := s.withOutages(r, 2, "oldest first", "newest first", "random")
		run := func(packFrom int) *bridgeModel {
			b := &bridgeModel{t: t, rules: s.rules, random: rand.New(rand.NewPCG(seed, 2)), prepare: func(e *Engine) {
				e.deviceCells, e.packFrom = 0, packFrom
			}}
			b.run(records, s.to+1000*s.pace)
			b.store(b.e.States())
			return b
		}
		plain, packed := run(packFromDefault), run(0)
		if !reflect.DeepEqual(plain.changes, packed.changes) || len(plain.changes) == 0 {
			t.Errorf("seed %d: %d changes:\n%s", seed, len(plain.changes), cmp.Diff(plain.changes, packed.changes))
		}
		if !reflect.DeepEqual(plain.stored, packed.stored) {
			t.Errorf("seed %d: the states differ:\n%s", seed, cmp.Diff(plain.stored, packed.stored))
		}
	}
}

func TestPackingKnowsAllFields(t *testing.T) {
	for v, want := range map[any]int{
		(*details)(nil): 23, (*history)(nil): 6, (*timeline)(nil): 2, (*segment)(nil): 6, (*alert)(nil): 9,
	} {
		if typ := reflect.TypeOf(v).Elem(); typ.NumField() != want {
			t.Errorf("%v has %d fields: add the new ones to group.code, and count them here", typ, typ.NumField())
		}
	}
}

func TestMemoryOfACity(t *testing.T) {
	const devices, bytesMax = 200, 2200
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	e := NewEngine("t", []Rule{
		{Name: "hot", Topic: "t", Measures: []string{"t"}, Devices: []string{"site*"}, By: "device", Above: new(50.0)},
		{Name: "lost", Topic: "t", Function: "silence", Window: 2 * time.Hour},
	})
	e.deviceCells, e.packFrom = 0, 0 // as with 100,000 devices
	before := heap()
	for i := range int64(130 * devices) {
		at, n := began.UnixMilli()+i*msMinute/devices, i%devices
		value := fmt.Appendf(nil, `{"t":2%d.%d,"a":1,"b":2,"c":3,"d":4}`, i%7, i%9)
		if e.Add(Record{Offset: i, Key: fmt.Sprintf("site%d/d%d", n%80, n), Value: value, Time: at}); n == 0 {
			e.Changes()
		}
	}
	if each := (heap() - before) / devices; each > bytesMax || e.Groups() != 2*devices {
		t.Errorf("%d groups, %d bytes for each device", e.Groups(), each)
	}
}
