package inventory

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/payload/decode"
	"sluice/core/systopic"
)

// Writers with outdated copies edit at random, and compaction removes superseded records at random.
func TestLateReaderAgrees(t *testing.T) {
	all, err := ParseSelector("state=*")
	if err != nil {
		t.Fatal(err)
	}
	for seed := range uint64(100) {
		random, witness := rand.New(rand.NewPCG(seed, 0)), newSite(t, Limits{}, "")
		writers, read := []*site{newSite(t, Limits{}, ""), newSite(t, Limits{}, "")}, []int{0, 0}
		for step := range 60 {
			i := random.IntN(len(writers))
			w, name := writers[i], func() string { return fmt.Sprint("d", random.IntN(3)) }
			for until := read[i] + random.IntN(len(witness.log)-read[i]+1); read[i] < until; read[i]++ {
				w.follower.Apply(witness.log[read[i]])
			}
			actions := []string{ActionAdd, ActionAdd, ActionMerge, ActionSplit, ActionRetire, ActionDelete}
			edit := Edit{Device: name(), Into: name(), Action: actions[random.IntN(len(actions))]}
			edit.Set = map[string]string{"model": fmt.Sprint(step)}
			if p, err := w.plan("ana", []Edit{edit}); err == nil {
				witness.append(p.writes)
			}
			if random.IntN(2) == 0 {
				for _, key := range w.follower.Obsolete() {
					witness.log = append(witness.log, &kgo.Record{Key: []byte(key)})
				}
			}
		}
		late := newSite(t, Limits{}, "")
		for i, r := range witness.log {
			sameKey := func(o *kgo.Record) bool { return string(o.Key) == string(r.Key) }
			if !slices.ContainsFunc(witness.log[i+1:], sameKey) || random.IntN(4) == 0 {
				late.follower.Apply(r)
			}
		}
		late.follower.CaughtUp()
		if diff := cmp.Diff(witness.Select(all), late.Select(all), cmpopts.EquateEmpty()); diff != "" {
			t.Fatalf("seed %d: %s", seed, diff)
		}
	}
}

func TestConcurrentEditsAndRecreatedTopic(t *testing.T) {
	cluster := kfake.MustCluster(kfake.NumBrokers(1))
	defer cluster.Close()
	connect := func() *kgo.Client {
		client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DisableClientMetrics(),
			kgo.MetadataMinAge(10*time.Millisecond))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		return client
	}
	bridge, client, ctx := newSite(t, Limits{10, 10}, ""), connect(), t.Context()
	discover := func() {
		t.Helper()
		bridge.take(sent(plug, "a/t", "1", time.Now()))
		if err := bridge.Sync(ctx, client); err != nil {
			t.Fatal(err)
		}
	}
	discover()

	var authors sync.WaitGroup
	errs := make([]error, 8)
	for i := range errs {
		edits, client := []Edit{{Device: "a", Version: 1, Set: map[string]string{"model": fmt.Sprint(i)}}}, connect()
		authors.Go(func() { _, errs[i] = New(Limits{}).Edit(ctx, client, "ana", edits, false) })
	}
	authors.Wait()
	discover()
	d, _ := bridge.Find("a")
	for i, err := range errs {
		if won := d.Model == fmt.Sprint(i); won != (err == nil) || !won && !errors.Is(err, ErrConflict) {
			t.Errorf("the model is %q, and author %d got %v", d.Model, i, err)
		}
	}
	if d.Version != 2 {
		t.Errorf("the version is %d", d.Version)
	}

	if _, err := kadm.NewClient(connect()).DeleteTopic(ctx, systopic.Inventory); err != nil {
		t.Fatal(err)
	}
	discover() // finds the topic gone
	discover()
	fresh := New(Limits{})
	err := fresh.Refresh(ctx, connect())
	if again, _ := fresh.Find("a"); err != nil || again.ID != d.ID || again.Version != 1 {
		t.Errorf("after the loss of the topic, the device is %+v: %v", again, err)
	}
}

// BenchmarkLoad applies the records of a registry as at the start of a bridge, without the network.
func BenchmarkLoad(b *testing.B) {
	for _, n := range []int{100_000, 1_000_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			records, now := make([]*kgo.Record, n), time.Now().UTC()
			for i := range records {
				a := Address{Name: fmt.Sprint("meters/", i)}
				records[i], _ = recordOf(&Device{
					ID: a.ID(), Address: a, Version: 2, EditedVersion: 2, Edited: now, Author: "ana", Model: "Multical 21",
					Place: fmt.Sprint("district-", i%50, "/building-", i%5000), DisplayName: fmt.Sprint("Meter ", i),
					Seen: Seen{First: now, Changed: now, Senders: []Sender{{fmt.Sprint("gw-", i%500), a.Name, a.Name}}},
				})
			}
			var g *Registry
			before := heapBytes()
			for b.Loop() {
				g = New(Limits{})
				for _, r := range records {
					g.follower.Apply(r)
				}
				g.follower.CaughtUp()
			}
			b.ReportMetric((heapBytes()-before)/float64(g.Status().Devices), "B/device")
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*len(records)), "ns/device")
			runtime.KeepAlive(records)
		})
	}
}

func heapBytes() float64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc)
}

// BenchmarkResolve decodes a message of five measures with and without a registry.
func BenchmarkResolve(b *testing.B) {
	m := sent(plug, "barn/silo", `{"fill": 71, "t": 12.5, "rh": 60, "bar": 1.1, "volt": 3.3}`, time.Now())
	registry := newSite(b, Limits{10, 10}, "").decoder
	for name, d := range map[string]*decode.Decoder{"plain": decode.Default(), "registry": registry} {
		b.Run(name, func(b *testing.B) {
			out := decode.Result{Discover: true}
			for b.Loop() {
				d.Decode(m, &out)
			}
		})
	}
}
