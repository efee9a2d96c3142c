package downlink

import (
	"context"
	"fmt"
	"slices"
	"time"

	"sluice/core/devicemsg"
	"sluice/core/systopic"
	"sluice/core/wait"
)

const (
	// statesBytesMax and presenceRecordsMax keep a batch below a topic's default limit of 1 MiB.
	statesBytesMax     = 256 << 10
	presenceRecordsMax = 200
	// claimDelay lets one commit of the claim cover all the states of a command that is answered at once.
	claimDelay = time.Second
	// presencePause gathers the changes of many devices into one sync and one request.
	presencePause = 100 * time.Millisecond
	// refreshEvery rewrites the records of online devices well within the presence topic's retention.
	refreshEvery = 30 * 24 * time.Hour
)

// report writes command states, and keeps the claim up to date, until something fails.
func (l *Link) report(ctx context.Context) error {
	// Senders wait on this topic, so it must exist before the first state.
	if _, err := l.cluster.topic(ctx, systopic.CommandStates); err != nil {
		return err
	}
	for claimDue := time.After(claimDelay); ; {
		changed, err := l.writeStates(ctx)
		if err != nil {
			return err
		}
		l.reporting.Set(nil)
		select {
		case <-changed:
			if claimDue == nil {
				claimDue = time.After(claimDelay)
			}
		case <-claimDue:
			if err := l.updateClaim(ctx); err != nil {
				return err
			}
			claimDue = nil
			select {
			case <-changed: // the next call of writeStates returns a new channel
				claimDue = time.After(claimDelay)
			default:
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// writeStates writes all waiting states, and returns a channel that is closed when there may be more.
func (l *Link) writeStates(ctx context.Context) (<-chan struct{}, error) {
	for {
		statuses, token, changed := l.o.Queue.Reports(statesBytesMax)
		if len(statuses) == 0 {
			return changed, nil
		}
		t, err := l.cluster.topic(ctx, systopic.CommandStates)
		if err != nil {
			return nil, err
		}
		batch := newBatch(len(statuses))
		for _, s := range statuses {
			batch.Add(s.Time.UnixMilli(), []byte(s.ID), s.Encode(), nil)
		}
		if _, err := l.cluster.produce(ctx, t, batch); err != nil {
			return nil, err
		}
		l.o.Queue.Reported(token)
	}
}

// presenceState is what the last write of presence showed.
type presenceState struct {
	topicID   string
	offset    int64
	refreshed time.Time
}

// announce writes presence and heartbeats until something fails. Each response verifies the clock.
func (l *Link) announce(ctx context.Context) error {
	heartbeat := time.NewTicker(l.o.Heartbeat)
	defer heartbeat.Stop()
	for beat := true; ; {
		changed, clockChanged := l.o.Tracker.Changed(), l.o.Clock.Changed()
		if err := l.writePresence(ctx, beat); err != nil {
			return err
		}
		l.announcing.Set(nil)
		wait.Sleep(ctx, presencePause)
		select {
		case <-changed:
			beat = false
		case <-clockChanged: // to verify it, or to correct the time in the previous heartbeat
			beat = true
		case <-heartbeat.C:
			beat = true
		case <-ctx.Done():
			return nil
		}
	}
}

// writePresence writes all waiting changes, and with beat the gateway's own record.
func (l *Link) writePresence(ctx context.Context, beat bool) error {
	for {
		devices := l.o.Tracker.Pending(presenceRecordsMax)
		records := devices
		if beat {
			gateway := l.o.Tracker.Heartbeat()
			gateway.Commands, gateway.Roaming = l.o.Queue != nil, l.o.Roaming
			records, beat = slices.Insert(slices.Clone(devices), 0, gateway), false
		}
		if len(records) == 0 {
			return nil
		}
		if err := l.producePresence(ctx, records); err != nil {
			return err
		}
		l.o.Tracker.Reported(devices)
	}
}

func (l *Link) producePresence(ctx context.Context, records []devicemsg.Presence) error {
	t, err := l.cluster.topic(ctx, systopic.Presence)
	if err != nil {
		return err
	}
	now, _ := l.o.Clock.Now()
	batch := newBatch(len(records))
	for _, p := range records {
		batch.Add(now.UnixMilli(), p.Key(), p.Encode(), nil)
	}
	sent := time.Now()
	a, err := l.cluster.produce(ctx, t, batch)
	if err != nil {
		return err
	}
	if a.time.IsZero() {
		return fmt.Errorf("the produce response has no broker timestamp, which the gateway needs to check when "+
			"commands expire: set message.timestamp.type=LogAppendTime on topic %s", t.Topic)
	}
	l.o.Clock.Observe(a.time, sent)
	s := &l.presence
	if s.topicID == "" {
		s.refreshed = sent
	} else if stale := a.topicID != s.topicID || a.offset <= s.offset; stale || sent.Sub(s.refreshed) > refreshEvery {
		s.refreshed = sent
		if stale {
			l.restores.Add(1)
		}
		if l.o.Tracker.Refresh(stale); l.o.Shadows != nil {
			l.o.Shadows.Refresh()
		}
	}
	s.topicID, s.offset = a.topicID, a.offset
	return nil
}
