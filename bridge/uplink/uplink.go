// Package uplink forwards a gateway's buffer to a Kafka cluster, each record once.
//
// The buffer (a core/commitlog) is cut into rounds: ranges of buffer offsets, turned into produce batches by a pure function. Before a round is
// sent, its plan (topic, partition, producer, sequence, count and checksum of every batch) is journaled and synced. Each run of the process takes a
// producer id of its own for what it plans. After a crash the open rounds are rebuilt from the buffer and sent again under their old numbers, which
// name the same records in every copy of the disk. Nothing but the standard idempotent Produce is needed, so any Kafka cluster will do.
//
// Guaranteed: a record that the buffer calls synced is in its core topic once, in buffer order within its partition. The exceptions are counted,
// never silent: records sent again although nobody could tell whether they had arrived ("possibly twice"), and records that the cluster
// refuses for good, which go to the dead-letter topic.
//
// Not done here: reading MQTT, deciding the route (edge/ingest did, its outcome is in the record), trimming the buffer (it is told what is confirmed).
package uplink

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/commitlog"
	"sluice/core/record"
	"sluice/core/systopic"
	"sluice/core/vfs"
)

const (
	// roundBytesMax bounds a round's records: large enough to compress well and to cost one journal sync per megabytes, small enough to rebuild quickly.
	roundBytesMax = 2 << 20
	// batchBytesMax bounds a batch before compression, so that it passes the usual max.message.bytes of 1 MiB whatever the codec makes of it.
	batchBytesMax = 768 << 10
	// openRoundsMax bounds the memory of rounds that wait for their answer (times roundBytesMax).
	openRoundsMax = 8
	// asideBytesDefault is what may wait for a partition that takes nothing.
	asideBytesDefault = 256 << 20
	// requestBytesMax bounds one Produce request, far below the usual socket.request.max.bytes of 100 MiB.
	requestBytesMax = 8 << 20
	// produceTimeout is what the cluster is given to commit a batch; requestTimeout adds the way there and back over a poor link.
	produceTimeout = 10 * time.Second
	requestTimeout = 30 * time.Second
	// back-off between tries of the same thing, with full jitter.
	backoffMin = 50 * time.Millisecond
	backoffMax = 15 * time.Second
)

// DefaultDeadLetter is the topic of readings that their topic refused.
const DefaultDeadLetter = systopic.DeadLetter

// Buffer is the log that is forwarded. edge/buffer implements it.
type Buffer interface {
	Log() *commitlog.Log
	// Synced is the end of what is on disk: nothing from there on may be sent.
	Synced() int64
	// Appended is closed when Synced has grown; it is fetched before Synced is looked at, and anew each time.
	Appended() <-chan struct{}
	// Confirm tells that everything below offset is in the core and may be trimmed.
	Confirm(offset int64)
	// Passed tells that nothing of a lane is left to send below to, so that no record has to tell of what goes there. "" is the default lane; it also has the records
	// that name another lane and lie before that lane's from.
	Passed(lane string, from, to int64)
	// Hold tells that what lies in [from, to) is planned and not confirmed: it stays, however full the buffer is. What lies behind may go at any time, and the
	// buffer leaves records that tell of it. While the uplink reads what it will plan next, to is math.MaxInt64.
	Hold(from, to int64)
}

// Clock knows how wrong the gateway's clock has been. edge/clock implements it.
type Clock interface {
	// Corrections tells how wrong the gateway's own times of the buffer's records in [from, to) are, as far as is known now; nil: they are right. It is kept in
	// the plan of a round, so that a round that is built again is the same.
	Corrections(from, to int64) []byte
	// Correct returns a record of that range, and its time, as they are sent. It depends on nothing but its arguments.
	Correct(corrections []byte, offset, timestampMs int64, r record.Record) (int64, record.Record)
	// Heard tells that the cluster's clock showed t at some time within the last `within`.
	Heard(t time.Time, within time.Duration)
}

// Options of an uplink. Zero values mean the defaults named beside them.
type Options struct {
	FS         vfs.FS        // vfs.OS
	Dir        string        // of the journal; required
	Brokers    []string      // host:port of the cluster; required
	ClientID   string        // "sluice-uplink"
	MachineID  string        // tells people that a disk has come into another box; nothing else depends on it
	DiskID     string        // likewise, of the directory: it changes when a copy is put in its place
	Codec      record.Codec  // of the batches
	DeadLetter string        // topic of refused records; "sluice.dead-letter"
	Reserved   []string      // topics that take no readings, besides those of package systopic
	BytesPerS  int64         // bandwidth cap; 0 = none
	Windows    []Window      // times of day in which it sends; none = always
	Linger     time.Duration // how long a small round waits for more records; 0 = as pace.go decides
	KgoOptions []kgo.Opt     // SASL

	TLS  func(host string) *tls.Config                                     // the configuration of a connection to host; nil = no TLS
	Dial func(ctx context.Context, network, addr string) (net.Conn, error) // nil = the network

	Logger *slog.Logger
	Clock  Clock // nil: the gateway's clock is right
	// AwaitTime returns nil once Clock has heard the cluster's time, or once it is clear that it will not. Otherwise it
	// blocks until ctx ends. The uplink calls it when it has reached the cluster, before it plans a round.
	// It may be nil.
	AwaitTime func(ctx context.Context) error
	// TopicSize is told max.message.bytes of each topic, where the cluster tells it, so that what a topic does not take is refused at the door. Nil: nobody is.
	TopicSize func(topic string, maxMessageBytes int)
	// Frugal makes rounds wait for more records as they do on a slow disk. Linger overrides it.
	Frugal bool
	// Replicated means that each sync of FS is a write to the cluster. Rounds are then never paced for latency.
	Replicated bool
	// OpenBytes bounds what is planned at a time, so that a buffer with a small budget can drop something; 0 = openRoundsMax full rounds.
	OpenBytes int64
	// Lanes are ways of their own for records that name them (HeaderLane), the most urgent one first. The default lane comes last, unless it is in the list
	// with the name "default". They begin when the gateway's formats are final.
	Lanes []LaneOptions
	// AsideBytes bounds what waits for one partition that takes nothing; 0 = 256 MiB.
	AsideBytes    int64
	WhenFull      string        // what then happens: Refuse (the default), DropOldest or Thin
	ThinEvery     int           // Thin keeps every n-th record of a device; 2
	asidePatience time.Duration // asidePatienceDefault, but in tests
	// Gateway is the name that gap records carry.
	Gateway string
	// FormatFinal says whether the journal may be written in a format that the release before this one cannot read. It turns true while
	// the uplink runs, and never false again. Nil: it may.
	FormatFinal func() bool
}

// LaneOptions describes a lane.
type LaneOptions struct {
	Name        string
	NewestFirst bool // sends what is new before what is old; else the order of each key is kept
}

func (o *Options) defaults() error {
	if o.Dir == "" || len(o.Brokers) == 0 {
		return errors.New("uplink: the options Dir and Brokers must both be set")
	}
	if o.FS == nil {
		o.FS = vfs.OS
	}
	if o.ClientID == "" {
		o.ClientID = "sluice-uplink"
	}
	if o.DeadLetter == "" {
		o.DeadLetter = DefaultDeadLetter
	}
	if o.WhenFull == "" {
		o.WhenFull = Refuse
	}
	if o.ThinEvery < 2 {
		o.ThinEvery = 2
	}
	if o.asidePatience == 0 {
		o.asidePatience = asidePatienceDefault
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.FormatFinal == nil {
		o.FormatFinal = func() bool { return true }
	}
	return nil
}

// Uplink forwards one buffer. Its loop (Run) owns everything but mu and the metrics.
type Uplink struct {
	o       Options
	buffer  Buffer
	cluster *cluster
	limit   bucket
	link    fastLink
	timing  timing
	main    *lane   // for records that no lane was named for
	lanes   []*lane // all, the more urgent ones first
	named   bool    // the lanes of the options are open
	opened  int64   // where the buffer ended when it was opened

	busy       map[int32]bool // leaders with a request under way
	events     chan event
	metaAt     time.Time // not before: the next metadata refresh
	metaTries  int
	metaBusy   bool
	delivered  time.Time                // when the cluster took a batch last
	offline    bool                     // the last request had no answer: nothing is planned, so that the buffer may drop what it has to
	missing    map[string]time.Time     // topics that the cluster does not have, since when
	settings   map[string]time.Duration // how long topics keep records, of those that were asked; 0: for ever, or it is not known
	settingsAt time.Time                // when all of them were forgotten

	kept *commitlog.Log // of dead letters that even their topic refuses; nil until there is one

	set     *metrics.Set
	m       counters
	mu      sync.Mutex
	status  Status
	repeats map[string]time.Time // last time an error was logged, by kind
}

// event is what a request's goroutine brings back to the loop.
type event interface{ apply(u *Uplink) error }

// Open reads the journal and rebuilds nothing yet; it starts no goroutine and needs no network.
func Open(buffer Buffer, o Options) (*Uplink, error) {
	if err := o.defaults(); err != nil {
		return nil, err
	}
	u := &Uplink{o: o, buffer: buffer, busy: map[int32]bool{}, repeats: map[string]time.Time{}, missing: map[string]time.Time{}, settings: map[string]time.Duration{},
		events: make(chan event, 64), limit: bucket{rate: o.BytesPerS}}
	u.timing.settled = o.AwaitTime == nil
	u.metrics()
	if err := u.openLanes(); err != nil {
		u.close()
		return nil, err
	}
	u.countSuspects()
	u.publish()
	return u, nil
}

// Run forwards until ctx ends (nil) or the uplink has to stop because its disk fails. It owns every goroutine it starts, and never waits for the cluster.
func (u *Uplink) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var requests sync.WaitGroup
	defer requests.Wait() // they end with ctx
	defer cancel()
	defer u.close()
	var err error
	if u.cluster, err = openCluster(u.o); err != nil {
		return err
	}
	u.cluster.ctx, u.cluster.requests, u.cluster.events = ctx, &requests, u.events
	defer u.cluster.close()
	if err := u.rebuild(); err != nil {
		u.alarm("journal", err.Error())
		return err
	}
	err = u.loop(ctx)
	for _, l := range u.lanes {
		err = errors.Join(err, l.commit()) // what is confirmed need not be asked for at the next start
	}
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// rebuild makes what was planned and not confirmed again.
func (u *Uplink) rebuild() error {
	for _, l := range slices.Backward(u.lanes) { // what waits aside first, so that it is known what is there
		if err := l.rebuild(); err != nil {
			return err
		}
	}
	return nil
}

func (u *Uplink) close() {
	if u.kept != nil {
		if err := u.kept.Close(); err != nil {
			u.o.Logger.Warn("cannot close the dead-letter log", "err", err)
		}
	}
	for _, l := range u.lanes {
		err := l.journal.close()
		if l.aside != nil {
			err = errors.Join(err, l.log.Close())
		}
		if err != nil {
			u.o.Logger.Warn("cannot close the uplink's journal of sent batches or its on-disk queue", "err", err)
		}
	}
}

func (u *Uplink) loop(ctx context.Context) error {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		changed := u.buffer.Appended()
		if err := u.startLanes(); err != nil {
			return err
		}
		for _, l := range u.lanes {
			if err := l.cut(); err != nil {
				return err
			}
		}
		wait, err := u.dispatch()
		if err != nil {
			return err
		}
		timer.Reset(wait)
		u.publish()
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-timer.C:
		case e := <-u.events:
			if err := u.applyAll(e); err != nil {
				return err
			}
		}
	}
}

// applyAll applies e and what else has come in meanwhile, then takes the rounds off that are complete.
func (u *Uplink) applyAll(e event) error {
	for {
		if err := e.apply(u); err != nil {
			return err
		}
		select {
		case e = <-u.events:
		default:
			for _, l := range u.lanes {
				l.settle()
			}
			return errors.Join(u.endAsides(), u.endLanes())
		}
	}
}

func (u *Uplink) asideBytes() int64 {
	if u.o.AsideBytes > 0 {
		return u.o.AsideBytes
	}
	return asideBytesDefault
}

// backoff is the wait before try n (from 0): full jitter below a doubling bound.
func backoff(n int) time.Duration {
	bound := backoffMin << min(n, 12)
	return backoffMin/2 + rand.N(min(bound, backoffMax))
}

// warn logs the first error of a kind, and then one a minute.
func (u *Uplink) warn(kind, msg string, args ...any) {
	if t := u.repeats[kind]; time.Since(t) < time.Minute {
		return
	}
	u.repeats[kind] = time.Now()
	u.o.Logger.Warn(msg, args...)
}

// partitions calls fn for each partition that the uplink knows, of all lanes.
func (u *Uplink) partitions(fn func(p *partition)) {
	for _, l := range u.lanes {
		for _, p := range l.parts {
			fn(p)
		}
	}
}

// partitionCount tells how many partitions a topic has: -1 = it cannot exist, 0 = not known yet; that is noted, so that the cluster is asked.
func (u *Uplink) partitionCount(topic string) int32 {
	info := u.cluster.topics[topic]
	switch {
	case topic != u.o.DeadLetter && u.reserved(topic):
		return noSuchTopic
	case info == nil:
		u.cluster.topics[topic] = nil
		u.cluster.stale = true
		return 0
	case info.impossible:
		return -1
	}
	return int32(len(info.leaders))
}
