// Package opcua collects readings from OPC UA servers, by subscription or by polling, and writes points on command.
//
// A notification is acknowledged only after the sync that covers it, and is stored once. After a break or a restart of
// the gateway, the client resumes its session. What the server no longer has becomes a gap record. A write is sent at
// most once. Events, methods and a server's history are not supported. See DESIGN.md.
package opcua

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"sluice/core/vfs"
	"sluice/core/wait"
	"sluice/edge/command"
	"sluice/edge/ingest"
)

const (
	// retryMin and retryMax limit the wait between two connection attempts. The server's queues fill meanwhile.
	retryMin = 250 * time.Millisecond
	retryMax = 10 * time.Second
	// budgetShare: each checkpoint writes the points' marks to the buffer, so they take at most this fraction of its
	// budget.
	budgetShare = 16
	// topicPrefix and a server's name are the MQTT topic by which its readings are routed.
	topicPrefix = "opcua/"
)

var errNoList = errors.New("the point list is invalid")

// Options of Open.
type Options struct {
	FS          vfs.FS
	DataDir     string
	Door        *ingest.Door
	Journal     *ingest.Journal
	BudgetBytes int64 // of the buffer; 0 if it has none
	Logger      *slog.Logger
	// Handle registers the handler of a server's commands.
	Handle func(device string, handler command.Handler)
	// Presence is called when a server becomes reachable or unreachable.
	Presence func(device string, online bool, reason string)
}

// Client is connected to all servers of a gateway.
type Client struct {
	devices  []*device
	marksMax int // of each device in a checkpoint
}

// device is one server. One goroutine collects from it; commands run on that of the command queue.
type device struct {
	config   Server
	o        Options
	identity *identity
	list     atomic.Pointer[pointList]
	session  atomic.Pointer[session] // nil while offline

	tracks []track // one for each point; owned by the collecting goroutine

	attempted  chan struct{} // closed when the first attempt to connect has ended
	endAttempt func()

	mu       sync.Mutex // held from queueing a note until it is applied
	memory   memory     // the collecting goroutine changes it, and reads it without the lock
	status   Status
	problems map[string]string // why points have no value, by name
	down     time.Time         // when the last connection ended; zero if there was none
	badSince time.Time         // since when there have been problems
	frozen   time.Time         // when a value last changed under an old source timestamp
	clock    serverClock       // like memory
}

// Status is an entry of the section "opcua" of /status. Counts are since the start.
type Status struct {
	Name     string `json:"name"`
	URL      string `json:"url"`
	Online   bool   `json:"online"`
	Error    string `json:"error,omitempty"`    // why it is offline
	Security string `json:"security,omitempty"` // mode and policy
	Paused   bool   `json:"paused,omitempty"`   // the buffer is full

	Points         int       `json:"points"`
	BadPoints      int       `json:"bad_points"`      // their last reading has no value
	RejectedPoints int       `json:"rejected_points"` // the server does not monitor them
	BadPoint       string    `json:"bad_point,omitempty"`
	FrozenPoint    string    `json:"frozen_point,omitempty"` // the last to change under an old source timestamp
	ClockSet       time.Time `json:"clock_set,omitzero"`     // when a clock last jumped by over a minute
	ClockOffsetMs  int64     `json:"clock_offset_ms"`        // by which the server is ahead

	// These are as the server has revised them: the worst case among the points.
	IntervalMs float64 `json:"interval_ms,omitempty"`
	SamplingMs float64 `json:"sampling_ms,omitempty"`
	QueueSize  uint32  `json:"queue_size,omitempty"`

	Connections   int64 `json:"connections"`
	Subscriptions int64 `json:"subscriptions"` // created
	Readings      int64 `json:"readings"`
	BadReadings   int64 `json:"bad_readings"`
	Republished   int64 `json:"republished_messages"`
	Gaps          int64 `json:"gaps"`
	SkippedPolls  int64 `json:"skipped_polls"`
	Writes        int64 `json:"writes"`
	FailedWrites  int64 `json:"failed_writes"`
}

// Open reads the files of valid servers and registers with the journal. Call it before the journal is replayed.
func Open(servers []Server, o Options) (*Client, error) {
	c := &Client{marksMax: pointsMax}
	if o.BudgetBytes > 0 && len(servers) > 0 {
		c.marksMax = int(min(pointsMax, o.BudgetBytes/budgetShare/markBytes/int64(len(servers))))
	}
	for i, s := range servers {
		d := &device{config: s.withDefaults(), o: o, status: Status{Name: s.Name, URL: s.URL}}
		d.o.Logger, d.memory.marks, d.problems = o.Logger.With("device", s.Name), map[uint64]mark{}, map[string]string{}
		d.attempted = make(chan struct{})
		d.endAttempt = sync.OnceFunc(func() { close(d.attempted) })
		var err error
		if d.identity, err = d.config.identity(o.FS, o.DataDir); err != nil {
			return nil, fmt.Errorf("opcua[%d]: %w", i, err)
		}
		c.devices = append(c.devices, d)
		o.Handle(s.Name, d.command)
	}
	o.Journal.RegisterOptional(journalKind, ledger{c})
	if err := c.Reload(); err != nil {
		o.Logger.Error("not collecting from OPC UA servers whose point lists are invalid", "error", err)
	}
	return c, nil
}

// Reload reads the point lists. A server whose list is invalid keeps the previous one, or waits for its first.
func (c *Client) Reload() (failures error) {
	for i, d := range c.devices {
		if list, err := loadPoints(d.config.Points); err != nil {
			failures = errors.Join(failures, fmt.Errorf("opcua[%d].points: %w", i, err))
			if d.list.Load() == nil {
				d.update(func(s *Status) { s.Error = err.Error() })
			}
		} else if old := d.list.Load(); old == nil || old.sum != list.sum {
			d.list.Store(list)
		}
	}
	return failures
}

// Run collects until ctx ends. It leaves the sessions open, for the next start to resume.
func (c *Client) Run(ctx context.Context) {
	var all sync.WaitGroup
	for _, d := range c.devices {
		all.Go(func() { d.run(ctx) })
	}
	all.Wait()
}

func (d *device) run(ctx context.Context) {
	for delay := wait.Backoff(0); ; {
		began := time.Now()
		err := d.collect(ctx)
		d.endAttempt()
		if ctx.Err() != nil {
			return
		}
		if !errors.Is(err, errNoList) && d.offline(err) && time.Since(began) >= retryMax {
			delay = 0
		}
		if !wait.Sleep(ctx, delay.Next(retryMin, retryMax)) {
			return
		}
	}
}

// collect runs one connection until it fails.
func (d *device) collect(ctx context.Context) error {
	if d.list.Load() == nil {
		return errNoList
	}
	s, err := d.config.connect(ctx, d.identity, d.memory.ticket)
	if err != nil {
		return err
	}
	defer s.close()
	c := &collector{device: d, conn: s, interrupted: causeDisconnected}
	if err := c.begin(ctx); err != nil {
		return err
	}
	d.session.Store(s)
	defer d.session.Store(nil)
	d.endAttempt()
	for err == nil { // once for each version of the point list
		c.load()
		if err = s.learnPoints(ctx, c.points.points); err != nil {
			break
		}
		if d.config.Poll {
			err = c.poll(ctx)
		} else {
			err = c.follow(ctx)
		}
	}
	return err
}

func (d *device) input() ingest.Input {
	return ingest.Input{Client: d.config.Name, Topic: topicPrefix + d.config.Name, Time: time.Now()}
}

func (d *device) update(change func(s *Status)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	change(&d.status)
}

// online is called when the server delivers.
func (d *device) online(s *session) {
	changed := false
	d.update(func(status *Status) {
		if changed = !status.Online; changed {
			_, policy, _ := strings.Cut(s.endpoint.SecurityPolicyURI, "#")
			status.Online, status.Error, status.Security = true, "", d.config.Security+", "+policy
			status.Connections++
		}
	})
	if changed {
		d.o.Logger.Info("connected to the OPC UA server", "url", d.config.URL, "resumed", s.resumed)
		d.o.Presence(d.config.Name, true, "")
	}
}

// offline reports whether the server was online.
func (d *device) offline(err error) (was bool) {
	changed := false
	d.update(func(s *Status) {
		if was = s.Online; was {
			d.down = time.Now()
		}
		changed = s.Error != err.Error()
		s.Online, s.Paused, s.Error = false, false, err.Error()
	})
	if changed {
		d.o.Logger.Warn("not connected to the OPC UA server; retrying", "url", d.config.URL, "error", err)
		d.o.Presence(d.config.Name, false, err.Error())
	}
	return was
}

func (d *device) snapshot() Status {
	d.mu.Lock()
	defer d.mu.Unlock()
	s, m := d.status, &d.memory
	if list := d.list.Load(); list != nil {
		s.Points = len(list.points)
	}
	s.BadPoints, s.RejectedPoints = len(d.problems), len(m.Missing)
	s.ClockOffsetMs, s.ClockSet = d.clock.offset.Milliseconds(), d.clock.stepBefore
	s.IntervalMs, s.SamplingMs, s.QueueSize = m.IntervalMs, m.SamplingMs, m.QueueSize
	first := ""
	for name := range d.problems {
		if first == "" || name < first {
			first, s.BadPoint = name, name
		}
	}
	if first != "" {
		s.BadPoint += ": " + d.problems[first]
	}
	return s
}

// Status returns a []Status.
func (c *Client) Status() any {
	all := make([]Status, len(c.devices))
	for i, d := range c.devices {
		all[i] = d.snapshot()
	}
	return all
}

// WritePrometheus writes the metrics.
func (c *Client) WritePrometheus(w io.Writer) {
	for _, d := range c.devices {
		s := d.snapshot()
		label := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`).Replace(s.Name)
		write := func(name string, v any) { _, _ = fmt.Fprintf(w, "%s{device=\"%s\"} %v\n", name, label, v) }
		write("sluice_opcua_online", map[bool]int{true: 1}[s.Online])
		write("sluice_opcua_bad_points", s.BadPoints)
		write("sluice_opcua_clock_offset_seconds", float64(s.ClockOffsetMs)/1000)
		write("sluice_opcua_connections_total", s.Connections)
		write("sluice_opcua_subscriptions_total", s.Subscriptions)
		write("sluice_opcua_readings_total", s.Readings)
		write("sluice_opcua_bad_readings_total", s.BadReadings)
		write("sluice_opcua_republished_messages_total", s.Republished)
		write("sluice_opcua_gaps_total", s.Gaps)
		write("sluice_opcua_skipped_polls_total", s.SkippedPolls)
		write("sluice_opcua_writes_total", s.Writes)
		write("sluice_opcua_failed_writes_total", s.FailedWrites)
	}
}
