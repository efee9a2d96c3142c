// Package downlink fetches a gateway's commands from the core, and writes their states and the devices' presence.
//
// It has its own connections and does not use the buffer of readings, so neither a backlog nor a full buffer delays
// it. States and presence are written at least once. edge/command/DESIGN.md describes the claim that keeps a restored
// or cloned gateway from replaying commands.
package downlink

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/health"
	"sluice/core/devicemsg"
	"sluice/core/systopic"
)

// stopTimeout limits the last writes when the gateway stops.
const stopTimeout = 2 * time.Second

// Queue is the gateway's store of commands. edge/command implements and documents it.
type Queue interface {
	Position() devicemsg.Position
	Rewind(topicID string, reportedThroughMs int64)
	Accept(ctx context.Context, records []devicemsg.Record, next int64, behind bool) error
	Owns(devicemsg.Claim) bool
	Claim(context.Context) (devicemsg.Claim, error)
	Claimed(devicemsg.Claim)
	Suspend()
	Adopt(c devicemsg.Claim, open []devicemsg.Record)
	Reports(bytesMax int) (statuses []devicemsg.Status, token int64, changed <-chan struct{})
	Reported(token int64)
}

// confirmer is a Queue that holds commands back from a device that may have been at another gateway.
type confirmer interface {
	Arrivals() (token int64, changed <-chan struct{})
	Confirm(token int64, topicID string, end int64)
}

// Tracker knows the devices' presence. edge/presence implements and documents it.
type Tracker interface {
	Heartbeat() devicemsg.Presence
	Changed() <-chan struct{}
	Pending(limit int) []devicemsg.Presence
	Reported([]devicemsg.Presence)
	Refresh(stale bool)
	Stop()
}

// Options configure New.
type Options struct {
	// Deposed is closed when another server may have taken over a replicated gateway. The link then does not report
	// that the gateway has stopped.
	Deposed <-chan struct{}

	Gateway   string // its name
	Queue     Queue  // nil if commands are disabled
	Tracker   Tracker
	Shadows   Shadows // nil if shadows are disabled
	Clock     *devicemsg.Clock
	Heartbeat time.Duration
	Poll      time.Duration // how long the core holds a fetch
	Logger    *slog.Logger
	Roaming   bool // the queue has commands.roaming, which senders learn from the heartbeat
}

// Link is a gateway's connection to the topics of commands and presence.
type Link struct {
	o       Options
	topic   string // of commands, and the group of its claim
	cluster cluster

	reading, reporting, announcing health.Monitor
	superseded                     atomic.Bool

	shadowing  health.Monitor
	shadowsEnd appended // the last write; owned by the goroutine that writes shadows

	presence presenceState // owned by the goroutine that writes presence
	restores atomic.Int64

	claims struct {
		sync.Mutex
		// held is set once this run has committed a claim. A foreign claim then comes from a running clone.
		held bool
		last devicemsg.Claim
	}
}

// New returns a link. Call [Link.Use] before Run.
func New(o Options) *Link {
	return &Link{
		o: o, topic: systopic.CommandsOf(o.Gateway),
		reading:    health.Monitor{Name: "commands", Logger: o.Logger},
		reporting:  health.Monitor{Name: "command states", Logger: o.Logger},
		shadowing:  health.Monitor{Name: "shadows", Logger: o.Logger},
		announcing: health.Monitor{Name: "presence", Logger: o.Logger},
	}
}

// Use sets the cluster's addresses and connection options. It may be called while the link runs.
func (l *Link) Use(brokers []string, options []kgo.Opt) error { return l.cluster.use(brokers, options) }

// Run works until ctx ends, and retries every failure. It then tries to report that the gateway has stopped.
func (l *Link) Run(ctx context.Context) error {
	defer l.cluster.close()
	var loops sync.WaitGroup
	loops.Go(func() { retry(ctx, &l.announcing, l.announce) })
	if l.o.Queue != nil {
		loops.Go(func() { retry(ctx, &l.reading, l.read) })
		loops.Go(func() { retry(ctx, &l.reporting, l.report) })
	}
	if q, ok := l.o.Queue.(confirmer); ok { // the other loops report an unreachable core
		loops.Go(func() { retry(ctx, &health.Monitor{}, func(ctx context.Context) error { return l.confirm(ctx, q) }) })
	}
	if l.o.Shadows != nil {
		loops.Go(func() { retry(ctx, &l.shadowing, l.reportShadows) })
	}
	loops.Wait()
	select {
	case <-l.o.Deposed:
		return nil
	default:
	}
	if l.presence.topicID != "" && l.announcing.State().Cause == "" {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
		defer cancel()
		if err := l.stop(ctx); err != nil {
			l.o.Logger.Warn("cannot report that the gateway has stopped; "+
				"the online status (presence) of its devices will be shown as unknown",
				"error", err)
		}
	}
	return nil
}

func (l *Link) stop(ctx context.Context) error {
	l.o.Tracker.Stop()
	if err := l.writePresence(ctx, true); err != nil || l.o.Queue == nil {
		return err
	}
	if _, err := l.writeStates(ctx); err != nil {
		return err
	}
	return l.updateClaim(ctx)
}

func retry(ctx context.Context, m *health.Monitor, loop func(context.Context) error) {
	for {
		err := loop(ctx)
		if ctx.Err() != nil {
			return
		}
		if m.Set(err); !m.Wait(ctx) {
			return
		}
	}
}

// Status is the link's part of /status. A part that works has no entry.
type Status struct {
	Commands health.State `json:"commands,omitzero"`
	States   health.State `json:"states,omitzero"`
	Presence health.State `json:"presence,omitzero"`
	// Superseded is set while another gateway with the same name reads the commands.
	Superseded bool `json:"superseded"`
}

// Status returns a [Status].
func (l *Link) Status() any {
	return Status{l.reading.State(), l.reporting.State(), l.announcing.State(), l.superseded.Load()}
}

// Restores returns how often the presence topic has shown that the cluster was restored or rolled back.
func (l *Link) Restores() int64 { return l.restores.Load() }

// Alarms returns the problems that need an operator. An unreachable core is not one of them.
func (l *Link) Alarms() (alarms []string) {
	if l.superseded.Load() {
		alarms = append(alarms, errSuperseded.Error())
	}
	if l.o.Shadows != nil {
		alarms = append(alarms, l.o.Shadows.Alarms()...)
	}
	reachable := l.announcing.State().Cause == ""
	for _, m := range []*health.Monitor{&l.reading, &l.reporting, &l.announcing, &l.shadowing} {
		if err := m.Err(); err != nil && (reachable || m.State().Denied) {
			alarms = append(alarms, err.Error())
		}
	}
	return alarms
}

// WritePrometheus writes the link's metrics.
func (l *Link) WritePrometheus(w io.Writer) {
	s := l.Status().(Status)
	gauge := func(name string, set bool) {
		value := 0
		if set {
			value = 1
		}
		_, _ = fmt.Fprintf(w, "%s %d\n", name, value)
	}
	gauge("sluice_downlink_failing", s.Commands.Cause+s.States.Cause+s.Presence.Cause != "")
	gauge("sluice_downlink_superseded", s.Superseded)
}
