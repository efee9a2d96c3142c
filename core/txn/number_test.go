package txn

import (
	"testing"
	"time"

	"sluice/core/coordinator"
)

// A leader whose disk stalls loads its coordinator again in the same leader epoch. A partition refuses a marker with another number than its open transaction's.
func TestTransactionKeepsItsNumberWhenTheCoordinatorIsLoadedAgain(t *testing.T) {
	const epoch = 24
	now, producer := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), Producer{ProducerID: 7}
	var log []Record
	step := func(e Event) Effects {
		c := New(Config{}, epoch)
		for _, r := range log {
			if err := c.Replay(r); err != nil {
				t.Fatal(err)
			}
		}
		c.Start(now)
		effects := c.Step(now, e)
		log = append(log, effects.Records...)
		return effects
	}
	step(Init{ID: "a", Timeout: time.Minute, Expected: NoProducer, NewID: producer.ProducerID})
	var earlier []coordinator.Stamp
	for range 3 { // within one millisecond, and with one epoch of the producer
		open := step(Join{ID: "a", Producer: producer, Partitions: []Partition{{"t", 0}}, Version: ByProducer}).Answers[0].Response.(JoinResponse).Coordinator
		m := step(End{ID: "a", Producer: producer, Commit: true, Version: ByProducer}).Messages[0].Body.(Marker)
		if coordinator.NewStamp(m.CoordinatorEpoch, m.Number) != open {
			t.Fatalf("the marker is for transaction %d, the partition is in %d", m.Number, open.Number())
		}
		for _, late := range earlier {
			if !late.Misses(open) {
				t.Fatalf("a late marker of transaction %d would end a later one", late.Number())
			}
		}
		earlier = append(earlier, open)
		step(Written{Marker: m, OK: true})
	}
}
