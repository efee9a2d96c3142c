//go:build upgrade

package upgrade

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/loadtest"
)

// Three nodes and a gateway are upgraded one after the other, go back, and are upgraded again, while clients write. No write fails.
func TestCluster(t *testing.T) {
	eachRelease(t, func(t *testing.T, old release) {
		older := olderFormats(t, old)
		first := newNode(t, 1)
		nodes := []*node{first, newNode(t, 2, first.peer), newNode(t, 3, first.peer)}
		for _, n := range nodes {
			n.run(t, old)
		}
		g := newGateway(t, first.kafka, nodes[1].kafka, nodes[2].kafka)
		g.run(t, old)
		brokers := strings.Split(g.core, ",")
		loads := []*load{
			write(t, loadtest.Verify{Kafka: loadtest.Kafka{Brokers: brokers, Topic: "verified", Partitions: 6, ReplicationFactor: 3}, Writers: 3, Rate: 300, Size: 100}),
			write(t, loadtest.Verify{Kafka: loadtest.Kafka{Brokers: brokers, Topic: "mqtt"}, Writers: 10, Rate: 100, Size: 100, Gateway: g.mqtt, MQTT: "verify", Window: 10}),
		}
		inSync(t, nodes)
		now := current(t)
		for _, r := range []release{now, old, now} {
			for i, n := range nodes {
				n.stop()
				n.run(t, r)
				inSync(t, nodes)
				if i == 0 && r == now && older.cluster {
					mustNotFinalize(t, n)
				}
				for _, l := range loads {
					l.goesOn()
				}
			}
			g.stop()
			g.run(t, r)
			for _, l := range loads {
				l.goesOn()
			}
		}
		finalize(t, first)
		for _, n := range nodes { // each reads what the others write now
			n.stop()
			n.run(t, now)
			inSync(t, nodes)
		}
		for _, l := range loads {
			l.goesOn()
			l.finish()
		}
		first.stop()
		if !older.cluster { // finalising changed nothing, so a rollback must still work
			first.run(t, old)
			inSync(t, nodes)
			return
		}
		out, err := try(t, old.program("sluice"), first.args()...)
		if err == nil {
			t.Errorf("the old release runs on finalised data:\n%s", out)
		}
		t.Logf("the old release says on finalised data: %v, %s", err, out)
	})
}

// mustNotFinalize asks for it while a node still runs the old release.
func mustNotFinalize(t *testing.T, n *node) {
	t.Helper()
	out, err := command(current(t).program("sluice"), "cluster", "finalize", "--http", n.http)
	if err == nil || !strings.Contains(out, "older release") {
		t.Errorf("finalize said %q, %v", out, err)
	}
}

// finalize lets the cluster write the formats of this release.
func finalize(t *testing.T, n *node) {
	t.Helper()
	wait(t, "the upgrade is finalised", func() error {
		_, err := command(current(t).program("sluice"), "cluster", "finalize", "--http", n.http)
		return err
	})
	var o struct{ Level, NewestLevel int }
	if err := json.Unmarshal([]byte(run(t, current(t).program("sluice"), "cluster", "status", "-o", "json", "--http", n.http)), &o); err != nil || o.Level == 0 || o.Level != o.NewestLevel {
		t.Errorf("the finalised cluster says %+v, %v", o, err)
	}
}

// inSync waits until every shard has all its replicas.
func inSync(t *testing.T, nodes []*node) {
	t.Helper()
	var doors []string
	for _, n := range nodes {
		doors = append(doors, n.http)
	}
	wait(t, "all replicas are in sync", func() error {
		out, err := command(current(t).program("sluice"), "cluster", "status", "-o", "json", "--http", strings.Join(doors, ","))
		if err != nil {
			return err
		}
		var o struct {
			Nodes  []struct{ State string }
			Shards []struct {
				ID, ReplicationFactor int
				InSync                []int
			}
		}
		if err := json.Unmarshal([]byte(out), &o); err != nil {
			return fmt.Errorf("%w in\n%s", err, out)
		}
		if len(o.Nodes) != len(nodes) || len(o.Shards) == 0 {
			return fmt.Errorf("%d nodes, %d shards", len(o.Nodes), len(o.Shards))
		}
		for _, s := range o.Shards {
			if len(s.InSync) != len(nodes) {
				return fmt.Errorf("shard %d: in sync %v", s.ID, s.InSync)
			}
		}
		return nil
	})
}

// load is a verified load in the background.
type load struct {
	t      *testing.T
	what   string
	strict bool // no error may reach the client
	acked  atomic.Int64
	until  chan struct{}
	stop   func() // ends the writing
	done   chan error
	result loadtest.VerifyResult
}

// write returns when the first record is acknowledged.
func write(t *testing.T, v loadtest.Verify) *load {
	t.Helper()
	l := &load{t: t, what: v.Topic, strict: v.Gateway == "", until: make(chan struct{}), done: make(chan error, 1)}
	v.Until, v.Duration, v.Late = l.until, 10*patience, patience
	v.Options = append(v.Options, kgo.AlwaysRetryEOF()) // f0376a8 ends a new connection, when it stops, as if it refused the client
	v.Heard = func(string, time.Time) { l.acked.Add(1) }
	l.stop = sync.OnceFunc(func() { close(l.until) })
	t.Cleanup(l.stop)
	go func() {
		var err error
		l.result, err = v.Run(context.Background())
		l.done <- err
	}()
	l.goesOn()
	return l
}

// goesOn waits until some more writes are acknowledged.
func (l *load) goesOn() {
	l.t.Helper()
	const some = 50
	from := l.acked.Load()
	wait(l.t, "writes to "+l.what+" go on", func() error {
		if n := l.acked.Load() - from; n < some {
			return fmt.Errorf("%d were acknowledged", n)
		}
		return nil
	})
}

// finish judges: nothing lost, doubled or out of order. A device finds its gateway gone while that is exchanged; a Kafka client hears of nothing.
func (l *load) finish() {
	l.t.Helper()
	l.stop()
	if err := <-l.done; err != nil {
		l.t.Error(err)
	}
	r := l.result
	if r.Verdict == nil || !r.Verdict.OK() || l.strict && r.Errors > 0 {
		l.t.Errorf("%s: %d errors (%s), verdict %+v", l.what, r.Errors, r.FirstError, r.Verdict)
		return
	}
	l.t.Logf("%s: %d acknowledged in %.1f s, longest pauses in ms %v", l.what, r.Verdict.Acked, r.Seconds, r.PartitionPauseMs)
}
