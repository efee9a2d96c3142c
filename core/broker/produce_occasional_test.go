package broker

import (
	"testing"
	"testing/synctest"
	"time"

	"sluice/core/kafka"
)

func TestWhichConnectionsAreOccasional(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn := new(kafka.Conn)
		for _, step := range []struct {
			requests int
			pause    time.Duration // before each
			want     bool
		}{
			{3, 0, true},
			{50, 0, false},
			{50, 100 * time.Millisecond, false},
			{1, time.Second, true},
			{50, 200 * time.Millisecond, true},
		} {
			for i := range step.requests {
				time.Sleep(step.pause)
				if got := producesOccasionally(conn); got != step.want {
					t.Fatalf("request %d of %+v: %v", i+1, step, got)
				}
			}
		}
	})
}

// Each of 200 connections sends one record, a millisecond after the previous one. Time is simulated.
func TestOccasionalProducersShareSyncs(t *testing.T) {
	simulated(t, func(t *testing.T) {
		const topic, producers, syncs = "city", 200, "sluice_shard_log_syncs_total"
		c := startCluster(t, 1)
		c.create(topic, 1, nil)
		address := c.node(c.steady(topic, 0)).kafka
		before := c.sum(syncs)
		var conns []*rawConn
		for i := range producers {
			conns = append(conns, dialRaw(t, address))
			conns[i].send(produceRequest(12, topic, [16]byte{}, 0, sequenced(int64(i), 0, 0, 1)))
			time.Sleep(time.Millisecond)
		}
		for i, conn := range conns {
			p := partitionOf(conn.receive(produceRequest(12, "", [16]byte{}, 0, nil), 1))
			if p.ErrorCode != 0 || p.BaseOffset != int64(i) {
				t.Fatalf("producer %d: %+v", i, p)
			}
		}
		if n := c.sum(syncs) - before; n > producers/2 { // about 22, or more if a write begins amid a release
			t.Errorf("%d syncs for %d records", n, producers)
		}
	})
}
