package broker

import (
	"slices"
	"testing"
	"time"

	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/vfs"
)

func TestTieredFetchDoesNotWaitForMinBytes(t *testing.T) {
	simulated(t, func(t *testing.T) {
		p, _ := tieredCluster(t, 1, "local.retention.bytes=0")
		p.fill("k")
		p.trimmed()
		for offset, want := range map[int64]time.Duration{0: 0, p.part().LocalStart(): time.Minute} {
			req, began := fetchOne(12, "t", [16]byte{}, 0, offset), time.Now()
			req.MinBytes, req.MaxWaitMillis = 1<<20, 60_000
			if n := len(p.conn.fetch(req).RecordBatches); n == 0 || time.Since(began).Round(time.Second) != want {
				t.Errorf("offset %d: %d bytes after %v, want %v", offset, n, time.Since(began), want)
			}
		}
	})
}

// The store is slower than the consumer's maximum wait, and the cache holds one block.
func TestOldConsumerPassesATieredMarker(t *testing.T) {
	simulated(t, func(t *testing.T) {
		setClock()
		bucket := vfs.NewFault(vfs.NewMem())
		c := startClusterWith(t, 1, func(n *testNode) {
			n.retention, n.cacheBytes = time.Second, 1
			n.useBucket(bucket)
		})
		p := c.tiered(t, "t", "local.retention.bytes=0")
		p.keyed("before", make([]byte, 950))
		transact(t, c.transactional("a"), "t", "v", true, 0)
		c.await("the marker", func() bool { return p.part().End() == 3 })
		p.keyed("after", make([]byte, 950)) // begins a segment
		p.fill("k")
		p.trimmed()
		delay := func(d time.Duration) { bucket.SetHook(func(vfs.Op, string) error { time.Sleep(d); return nil }) }
		defer delay(0)
		delay(200 * time.Millisecond)
		req := fetchOne(3, "t", [16]byte{}, 0, 2)
		req.MaxWaitMillis = 100
		var set []byte
		for began := time.Now(); len(set) == 0; set = p.conn.fetch(req).RecordBatches {
			if time.Since(began) > time.Minute {
				t.Fatal("the consumer stays at the marker")
			}
		}
		if keys, next := oldKeys(t, set); !slices.Equal(keys, []string{"after"}) || next != 4 {
			t.Errorf("got %v up to offset %d", keys, next)
		}
	})
}

func TestHungStoreGivesOldClientsErrorsThatTheyRetry(t *testing.T) {
	simulated(t, func(t *testing.T) {
		p, bucket := tieredCluster(t, 1, "local.retention.bytes=0")
		p.fill("k")
		p.trimmed()
		hung := make(chan struct{})
		defer close(hung)
		bucket.SetHook(func(vfs.Op, string) error { <-hung; return nil })
		if got := p.conn.fetch(fetchOne(3, "t", [16]byte{}, 0, 0)); got.ErrorCode != kcode.NotLeaderOrFollower {
			t.Errorf("Fetch: %s", errorName(got.ErrorCode))
		}
		if got := listOffset(p.conn, 1, "t", 1, 0); got.ErrorCode != kcode.NotLeaderOrFollower {
			t.Errorf("ListOffsets: %s", errorName(got.ErrorCode))
		}
	})
}

// Early releases stored remote.storage.enable=true, and ignored it.
func TestSegmentsCloseHourlyOnlyWithAStore(t *testing.T) {
	for want, change := range map[time.Duration]func(*testNode){
		time.Hour:          func(n *testNode) { n.useBucket(vfs.NewMem()) },
		7 * 24 * time.Hour: func(*testNode) {},
	} {
		simulated(t, func(t *testing.T) {
			p := &proof{T: t, c: startClusterWith(t, 1, change), topic: "t"}
			p.create()
			set := map[string]string{"remote.storage.enable": "true", "segment.bytes": "2000000"}
			alter := &meta.AlterConfigs{Changes: []meta.ConfigChange{{Type: meta.ResourceTopic, Name: "t", Set: set}}}
			if res, err := p.c.nodes[0].ctl.Submit(testContext(t), alter); err != nil || res.Err != nil {
				t.Fatal(res, err)
			}
			p.await("the change", func() bool { return p.part().Config().SegmentBytes == 2000000 })
			if got := time.Duration(p.part().Config().SegmentMs) * time.Millisecond; got != want {
				t.Errorf("segments close after %v, want %v", got, want)
			}
		})
	}
}
