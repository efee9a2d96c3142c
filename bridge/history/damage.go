package history

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"sync"
	"time"
)

const (
	// damageShown is how long damage is reported after it was found, so that an alert outlasts a night.
	damageShown = 24 * time.Hour
	// damageRemembered limits the parts that are counted only once however often they are read.
	damageRemembered = 10_000
)

// damage counts the corrupt parts of the file. It may be used from any goroutine.
type damage struct {
	logger *slog.Logger

	mu    sync.Mutex
	seen  map[string]bool
	count int64
	last  string
	found time.Time
}

// note records a part whose data is lost.
func (d *damage) note(part string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.seen[part] {
		return
	}
	if d.seen == nil {
		d.seen = map[string]bool{}
	}
	if len(d.seen) < damageRemembered {
		d.seen[part] = true
	}
	if time.Since(d.found) >= time.Minute {
		d.logger.Error("a part of the history is corrupt; its data is lost", "part", part)
	}
	d.count, d.last, d.found = d.count+1, part, time.Now()
}

func (d *damage) total() (count int64, last string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.count, d.last
}

// Damage returns an error for a day after a corrupt part of the file was found. The history works without that part.
func (h *History) Damage() error {
	d := h.damage
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.count == 0 || time.Since(d.found) >= damageShown {
		return nil
	}
	return fmt.Errorf("corrupt parts of the history: %d; the last is %s. Check the disk; "+
		"`sluice history rebuild` restores the readings that the topics still have", d.count, d.last)
}

// readBlock decodes a block. One that is corrupt is reported and read as empty, so that it affects no other.
func (s *store) readBlock(r Resolution, key, data []byte) (whole block) {
	if whole.decode(data) == nil {
		return whole
	}
	first := binary.BigEndian.Uint32(key) * r.slots()
	at := func(slot uint32) string { return time.UnixMilli(s.calendar.begin(r, slot)).UTC().Format(time.RFC3339) }
	s.damage.note(fmt.Sprintf("the %s of series %d from %s to %s",
		bucketPoints[r], binary.BigEndian.Uint32(key[4:]), at(first), at(first+r.slots())))
	return block{}
}
