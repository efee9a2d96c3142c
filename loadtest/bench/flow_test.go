package bench

import (
	"maps"
	"testing"
	"testing/synctest"
	"time"
)

func TestBacklogHoldsBackPublishers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFlow()
		go func() {
			for f.admit(10) {
				continue
			}
		}()
		for _, arrived := range []int64{0, 30} {
			f.arrive(int(arrived), nil, nil)
			synctest.Wait()
			if sent, _ := f.counts(); sent != backlogMax+arrived {
				t.Errorf("%d sent after %d arrived", sent, arrived)
			}
		}
		f.close()
	})
}

func TestDuplicateDoesNotHideLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, began := newFlow(), time.Now()
		f.admit(4)
		time.Sleep(time.Second)
		f.arrive(3, []time.Duration{9e6, 1e6, 2e6}, []int64{7, 8, 7})
		if f.drain(t.Context(), lostAfter) {
			t.Error("drained although a message is missing")
		}
		want := Values{messagesKey: 2, lost.key: 2, "duplicates": 1, messages.key: 2, median.key: 2, slowest.key: 2}
		if got := f.result(began); !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestReadingsOfOneInstantDiffer(t *testing.T) {
	now, seen, topics := time.Now(), map[int64]bool{}, map[string]bool{}
	for connection := range connections {
		s := newSensors(connection)
		for range deviceCount / connections {
			topic, payload := s.read(now)
			at, err := sentAt(payload)
			if err != nil || len(payload) != 72 || time.Unix(0, at).Sub(now).Abs() > 20*time.Microsecond {
				t.Fatalf("%s at %v: %v", payload, now, err)
			}
			seen[at], topics[topic] = true, true
		}
	}
	if len(seen) != deviceCount || len(topics) != deviceCount {
		t.Errorf("%d timestamps and %d topics", len(seen), len(topics))
	}
}
