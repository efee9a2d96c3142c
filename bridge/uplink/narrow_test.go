package uplink

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/record"
	"sluice/core/vfs"
)

const (
	segmentBytes = 1460 // of a TCP segment, which has headerBytes more on the wire
	headerBytes  = 40
	// queued segments wait for the link, as in the buffers of a modem and its system.
	queued = 8
)

// narrow is a network in memory for synctest, whose connections share a slow link.
type narrow struct {
	kfake.VirtualNetwork
	kbit      int // a second, in each direction
	roundTrip time.Duration

	mu       sync.Mutex
	free     [2]time.Time // when a direction has sent what it was given
	bytes    [2]int       // carried, headers included
	connects int
}

// take waits for the link to carry n bytes, and tells when they arrive.
func (w *narrow) take(direction, n int) time.Time {
	w.mu.Lock()
	now := time.Now()
	if w.free[direction].Before(now) {
		w.free[direction] = now
	}
	w.free[direction] = w.free[direction].Add(time.Duration(n) * 8 * time.Second / time.Duration(w.kbit*1000))
	w.bytes[direction] += n
	at := w.free[direction]
	w.mu.Unlock()
	time.Sleep(time.Until(at))
	return at.Add(w.roundTrip / 2)
}

func (w *narrow) carried() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.bytes[0] + w.bytes[1]
}

func (w *narrow) connections() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.connects
}

func (w *narrow) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	w.mu.Lock()
	w.connects++
	w.mu.Unlock()
	time.Sleep(w.roundTrip)
	server, err := w.DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	client, end := net.Pipe()
	go w.carry(server, end, 0)
	go w.carry(end, server, 1)
	return client, nil
}

// carry brings what comes from one end to the other, until either is closed.
func (w *narrow) carry(to, from net.Conn, direction int) {
	type segment struct {
		data []byte
		due  time.Time
	}
	segments := make(chan segment, queued)
	go func() {
		defer close(segments)
		for {
			data := make([]byte, segmentBytes)
			n, err := from.Read(data)
			if err != nil {
				return
			}
			segments <- segment{data[:n], w.take(direction, n+headerBytes)}
		}
	}()
	for s := range segments {
		time.Sleep(time.Until(s.due))
		if _, err := to.Write(s.data); err != nil {
			_ = from.Close() // ends the goroutine above
		}
	}
	_ = to.Close()
}

// narrowed runs an uplink on a link in a bubble of synctest: do gets it while it runs.
func narrowed(t *testing.T, w *narrow, do func(t *testing.T, b *buffer, c *kfake.Cluster, run func(...func(*Options)) running)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c, err := kfake.NewCluster(kfake.ListenFn(w.Listen), kfake.Ports(9092), kfake.NumBrokers(1), kfake.SeedTopics(1, "mqtt", "alarm", "sluice.dead-letter"))
		if err != nil {
			t.Fatal(err)
		}
		defer time.Sleep(time.Minute) // what is on its way sees that both ends are closed
		defer c.Close()
		fs := vfs.NewMem()
		b := newBuffer(t, fs)
		do(t, b, c, func(more ...func(*Options)) running {
			return start(t, b, fs, c, func(o *Options) {
				o.Dial, o.Linger, o.Codec = w.dial, 0, record.None
				o.Logger = slog.New(slog.NewTextHandler(t.Output(), nil))
				for _, change := range more {
					change(o)
				}
			})
		})
	})
}

// random is a message that does not compress.
func random(r *rand.Rand, bytes int) message {
	value := make([]byte, bytes)
	for i := range value {
		value[i] = byte(r.Uint32())
	}
	return message{"mqtt", "device", string(value)}
}

// drained waits for everything to be confirmed, and tells how long that took.
func drained(t *testing.T, b *buffer, limit time.Duration) time.Duration {
	t.Helper()
	began := time.Now()
	for deadline := time.After(limit); ; {
		b.mu.Lock()
		done := b.confirmed >= b.log.End()
		b.mu.Unlock()
		if done {
			return time.Since(began)
		}
		select {
		case <-b.wake:
		case <-deadline:
			t.Fatalf("not confirmed after %v", limit)
		}
	}
}

func TestBacklogDrainsAtLinkSpeed(t *testing.T) {
	w := &narrow{kbit: 200, roundTrip: 100 * time.Millisecond}
	narrowed(t, w, func(t *testing.T, b *buffer, c *kfake.Cluster, run func(...func(*Options)) running) {
		r := rand.New(rand.NewPCG(1, 2))
		for range 200 {
			b.add(random(r, 10_000))
		}
		u := run()
		took := drained(t, b, time.Hour)
		need := time.Duration(200*10_000*8/200) * time.Millisecond
		t.Logf("%v for what the link carries in %v, %d bytes on the wire", took, need, w.carried())
		if took > need*5/4 {
			t.Errorf("%v for what the link carries in %v", took, need)
		}
		if err := u.stop(); err != nil {
			t.Error(err)
		}
	})
}

func TestIdleDay(t *testing.T) {
	w := &narrow{kbit: 200, roundTrip: 100 * time.Millisecond}
	narrowed(t, w, func(t *testing.T, b *buffer, c *kfake.Cluster, run func(...func(*Options)) running) {
		b.add(message{"mqtt", "device", "on"})
		u := run()
		drained(t, b, time.Hour)
		time.Sleep(metadataEvery + time.Minute) // for the one refresh that follows any record
		before, connects := w.carried(), w.connections()
		time.Sleep(24 * time.Hour)
		carried := w.carried() - before
		if carried > 0 {
			t.Errorf("%d bytes and %d connections in an idle day", carried, w.connections()-connects)
		}
		b.add(message{"mqtt", "device", "off"})
		drained(t, b, 2*time.Second)
		if err := u.stop(); err != nil {
			t.Error(err)
		}
	})
}

// A gateway that was killed while it sent is started again on a poor link, behind which other gateways have written a lot: the next reading arrives within seconds.
func TestRestartOnAPoorLink(t *testing.T) {
	w := &narrow{kbit: 64, roundTrip: 300 * time.Millisecond}
	narrowed(t, w, func(t *testing.T, b *buffer, c *kfake.Cluster, run func(...func(*Options)) running) {
		b.add(message{"mqtt", "device", "0"})
		u := run()
		drained(t, b, time.Hour)
		lost := make(chan struct{}, 1)
		c.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
			select {
			case lost <- struct{}{}:
			default:
			}
			return nil, nil, false // it is carried out, and the gateway does not hear of it
		})
		b.add(message{"mqtt", "device", "1"})
		<-lost
		if err := u.stop(); err != nil {
			t.Error(err)
		}
		others, err := kgo.NewClient(kgo.Dialer(w.DialContext), kgo.SeedBrokers(c.ListenAddrs()...), kgo.DefaultProduceTopic("mqtt"), kgo.ProducerBatchCompression(kgo.NoCompression()))
		if err != nil {
			t.Fatal(err)
		}
		for range 100 {
			if err := others.ProduceSync(t.Context(), &kgo.Record{Value: make([]byte, 100_000)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		others.Close()
		b.add(message{"mqtt", "device", "2"})
		before := w.carried()
		u = run()
		took := drained(t, b, time.Hour)
		t.Logf("after %v, with %d bytes on the wire", took, w.carried()-before)
		if took > 10*time.Second {
			t.Errorf("the next reading arrived after %v", took)
		}
		if err := u.stop(); err != nil {
			t.Error(err)
		}
		if twice := u.m.possiblyTwice.Get(); twice > 0 {
			t.Errorf("%d readings may have come twice", twice)
		}
	})
}

// An alarm waits for one small request of the backlog at most.
func TestAlarmOvertakesBacklog(t *testing.T) {
	w := &narrow{kbit: 64, roundTrip: 300 * time.Millisecond}
	narrowed(t, w, func(t *testing.T, b *buffer, c *kfake.Cluster, run func(...func(*Options)) running) {
		r := rand.New(rand.NewPCG(1, 2))
		for range 100 {
			b.add(random(r, 20_000)) // 250 s
		}
		u := run(func(o *Options) { o.Lanes = []LaneOptions{{Name: "alarms"}} })
		for i := range 3 {
			time.Sleep(time.Minute)
			b.add(message{"alarm", "door@alarms", "open"})
			began := time.Now()
			for c.PartitionInfo("alarm", 0).HighWatermark == int64(i) {
				if time.Since(began) > time.Minute {
					t.Fatalf("no alarm after %v: %+v", time.Since(began), u.Status())
				}
				time.Sleep(100 * time.Millisecond)
			}
			t.Logf("the alarm arrived after %v, %d records were waiting", time.Since(began), u.Status().Backlog)
			if took := time.Since(began); took > 15*time.Second {
				t.Errorf("the alarm arrived after %v", took)
			}
		}
		drained(t, b, time.Hour)
		if err := u.stop(); err != nil {
			t.Error(err)
		}
	})
}

// A batch that was cut for a fast link goes through when the link turns slow under it, in one piece and without a second try.
func TestLinkTurnsSlow(t *testing.T) {
	w := &narrow{kbit: 10_000, roundTrip: 50 * time.Millisecond}
	narrowed(t, w, func(t *testing.T, b *buffer, c *kfake.Cluster, run func(...func(*Options)) running) {
		r := rand.New(rand.NewPCG(3, 4))
		u := run()
		for range 100 {
			b.add(random(r, 30_000))
		}
		drained(t, b, time.Hour)
		for range 20 {
			b.add(random(r, 30_000))
		}
		time.Sleep(100 * time.Millisecond) // it is being sent
		w.mu.Lock()
		w.kbit = 64
		w.mu.Unlock()
		took, need := drained(t, b, time.Hour), time.Duration(20*30_000/8)*time.Millisecond
		t.Logf("%v for what the link carries in %v", took, need)
		if took > need*5/4 || u.m.retries.Get() > 0 {
			t.Errorf("%v for what the link carries in %v, %d tries failed", took, need, u.m.retries.Get())
		}
		if err := u.stop(); err != nil {
			t.Error(err)
		}
	})
}

// In a lane that sends the newest first, what is new does not wait for the backlog, and all of that arrives.
func TestNewestFirst(t *testing.T) {
	w := &narrow{kbit: 64, roundTrip: 300 * time.Millisecond}
	narrowed(t, w, func(t *testing.T, b *buffer, c *kfake.Cluster, run func(...func(*Options)) running) {
		r := rand.New(rand.NewPCG(1, 2))
		for range 100 {
			b.add(random(r, 10_000)) // 125 s
		}
		u := run(func(o *Options) { o.Lanes = []LaneOptions{{Name: DefaultLane, NewestFirst: true}} })
		time.Sleep(30 * time.Second)
		b.add(message{"alarm", "door", "open"})
		began := time.Now()
		for c.PartitionInfo("alarm", 0).HighWatermark == 0 && time.Since(began) < time.Minute {
			time.Sleep(100 * time.Millisecond)
		}
		t.Logf("it arrived after %v, %d records were waiting", time.Since(began), u.Status().Backlog)
		if took := time.Since(began); took > 20*time.Second {
			t.Errorf("it arrived after %v", took)
		}
		drained(t, b, time.Hour)
		if n := c.PartitionInfo("mqtt", 0).HighWatermark; n != 100 {
			t.Errorf("%d records of the backlog arrived, want 100", n)
		}
		if err := u.stop(); err != nil {
			t.Error(err)
		}
	})
}

// A topic that is denied for days costs kilobytes, and so does one that is missing.
func TestBlockedTopicsCostLittle(t *testing.T) {
	w := &narrow{kbit: 200, roundTrip: 100 * time.Millisecond}
	narrowed(t, w, func(t *testing.T, b *buffer, c *kfake.Cluster, run func(...func(*Options)) running) {
		c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: "alarm", Err: kerr.TopicAuthorizationFailed, Count: -1})
		u := run()
		for range 3 {
			b.add(message{"mqtt", "device", "on"}, message{"alarm", "device", "on"})
			time.Sleep(time.Minute)
			b.add(message{"mqtt", "device", "off"}, message{"missing", "device", "on"})
			time.Sleep(time.Minute)
		}
		if s := u.Status(); len(s.Blocked) != 2 {
			t.Errorf("blocked are %+v", s.Blocked)
		}
		before := w.carried()
		time.Sleep(24 * time.Hour)
		carried := w.carried() - before
		t.Logf("%d bytes in a day", carried)
		if carried > 500_000 {
			t.Errorf("%d bytes in a day", carried)
		}
		if err := u.stop(); err != nil {
			t.Error(err)
		}
	})
}

// After a pause nothing large goes first: the link may be another one by then.
func TestPauseOnAMovedBox(t *testing.T) {
	w := &narrow{kbit: 10_000, roundTrip: 50 * time.Millisecond}
	narrowed(t, w, func(t *testing.T, b *buffer, c *kfake.Cluster, run func(...func(*Options)) running) {
		r := rand.New(rand.NewPCG(5, 6))
		u := run()
		for range 50 {
			b.add(random(r, 20_000))
		}
		drained(t, b, time.Hour)
		time.Sleep(20 * time.Minute)
		w.mu.Lock()
		w.kbit = 64
		w.mu.Unlock()
		before, began := c.PartitionInfo("mqtt", 0).HighWatermark, time.Now()
		for range 300 {
			b.add(random(r, 2_000))
		}
		for c.PartitionInfo("mqtt", 0).HighWatermark == before && time.Since(began) < time.Hour {
			time.Sleep(100 * time.Millisecond)
		}
		took := time.Since(began)
		t.Logf("the first readings arrived after %v", took)
		if took > 10*time.Second {
			t.Errorf("the first readings arrived after %v", took)
		}
		if err := u.stop(); err != nil {
			t.Error(err)
		}
	})
}
