package presence

import (
	"errors"
	"time"

	"sluice/core/devicemsg"
	"sluice/edge/internal/replicated"
	"sluice/edge/statefile"
)

// coreTime converts a time of the local clock.
func (t *Tracker) coreTime(local time.Time) time.Time {
	now, _ := t.o.Clock.Now()
	return now.Add(-time.Since(local)).Truncate(time.Millisecond)
}

// Heartbeat returns the gateway's own record.
func (t *Tracker) Heartbeat() devicemsg.Presence {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.seq++
	p := devicemsg.Presence{
		Gateway: t.o.Gateway, State: devicemsg.Online, Since: t.since, Run: t.run, Seq: t.seq,
		HeartbeatSeconds: int((t.config.Heartbeat + time.Second - 1) / time.Second),
	}
	if p.Since.IsZero() {
		p.Since = t.coreTime(t.started)
	}
	if _, verified := t.o.Clock.Now(); verified {
		t.since = p.Since
	}
	if t.closed {
		p.State, p.Since, p.Reason = devicemsg.Offline, t.coreTime(time.Now()), "the gateway stopped"
	}
	return p
}

// Changed returns a channel that is closed when a device's state changes.
func (t *Tracker) Changed() <-chan struct{} { return t.changed.Wait() }

// Pending returns up to limit states that the core does not have. It returns none while the clock is not verified.
func (t *Tracker) Pending(limit int) []devicemsg.Presence {
	if _, verified := t.o.Clock.Now(); !verified {
		return nil
	}
	var records []devicemsg.Presence
	changes := statefile.Changes{}
	t.mu.Lock()
	for _, d := range t.pending[:min(limit, len(t.pending))] {
		if d.record.Gateway, d.record.Run = t.o.Gateway, t.run; d.record.Since.IsZero() {
			d.record.Since = t.coreTime(d.changed)
		}
		if d.record.State == devicemsg.Online && !d.stored {
			d.stored = true
			changes.Put(d.record.Device, d.record.Protocol)
		}
		records = append(records, d.record)
	}
	t.mu.Unlock()
	t.store(changes)
	if errors.Is(t.fileErr, replicated.ErrDeposed) { // the successor would never report these devices as offline
		return nil
	}
	return records
}

// Reported records that the core has the result of the last call of Pending.
func (t *Tracker) Reported(records []devicemsg.Presence) {
	changes := statefile.Changes{}
	t.mu.Lock()
	for i, d := range t.pending[:len(records)] {
		if d.record.Seq != records[i].Seq { // it changed meanwhile
			t.pending = append(t.pending, d)
			continue
		}
		if d.pending = false; d.record.State == devicemsg.Online {
			continue
		}
		if d.stored {
			d.stored, changes[d.record.Device] = false, nil
		}
		if d.connections == 0 {
			delete(t.devices, d.record.Device)
		}
	}
	clear(t.pending[:len(records)])
	t.pending = t.pending[len(records):]
	t.mu.Unlock()
	t.store(changes)
}

// store does not stop the reports if it fails: after a crash, readers then show a device as unknown, not offline.
func (t *Tracker) store(changes statefile.Changes) {
	if len(changes) == 0 {
		return
	}
	err := t.file.Commit(changes)
	if err != nil && t.fileErr == nil {
		t.o.Logger.Warn("cannot save the list of online devices; after a crash, their presence would be unknown",
			"error", err)
	}
	t.fileErr = err
}

// Refresh reports all tracked devices again. stale says that the topic may have outdated records, as after a restore.
// A new run then turns the "online" of a device that has since left into unknown.
func (t *Tracker) Refresh(stale bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if stale {
		t.run = devicemsg.NewID()
	}
	for _, d := range t.devices {
		if d.record.State != "" {
			t.queue(d)
		}
	}
}
