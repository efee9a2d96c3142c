package archive

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"sluice/bridge/internal/iceberg"
	"sluice/bridge/internal/sorted"
)

const (
	// damageShown is how long a loss is reported after it was found, so that an alert outlasts a night.
	damageShown = 24 * time.Hour
	// missingMax limits the missing ranges in the pointer. Further ones widen the last of their table.
	missingMax = 64
	// unreadableMax is how long a file may give I/O errors before its rows are given up. A loose cable is no damage.
	unreadableMax = time.Hour
)

// Missing is a range of a table in which damage has destroyed rows. Other rows of the range may be intact.
type Missing struct {
	Table Table     `json:"table"`
	From  int64     `json:"from"` // in milliseconds
	To    int64     `json:"to"`   // exclusive
	Rows  int64     `json:"rows"` // 0 if unknown
	Cause string    `json:"cause"`
	Found time.Time `json:"found"`
	// Final is set once aggregates were computed again as far as finer data allows.
	Final bool `json:"final,omitempty"`
}

func (m Missing) String() string {
	at := func(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }
	rows := ""
	if m.Rows > 0 {
		rows = fmt.Sprintf("rows lost: %d; ", m.Rows)
	}
	return fmt.Sprintf("%s from %s to %s (%s%s)", m.Table, at(m.From), at(m.To+999), rows, m.Cause)
}

// lost reports whether no repair is left to try.
func (m Missing) lost() bool { return m.Table == Readings || m.Final }

func missingOf(t Table, d *sorted.Damage) Missing {
	m := Missing{Table: t, From: d.MinTime / 1000, To: d.MaxTime/1000 + 1, Rows: d.Rows, Cause: d.Error()}
	m.To += map[Table]int64{Minutes: minuteMs - 1, Hours: hourMs - 1, Days: dayMs - 1}[t] // a cell's time is its start
	return m
}

func addMissing(all []Missing, m Missing) []Missing {
	if slices.Contains(all, m) {
		return all
	}
	for i := len(all) - 1; i >= 0 && len(all) >= missingMax; i-- {
		if old := all[i]; old.Table == m.Table {
			m.From, m.To, m.Rows = min(m.From, old.From), max(m.To, old.To), m.Rows+old.Rows
			all = slices.Delete(all, i, i+1)
			break
		}
	}
	return append(all, m)
}

// suspect is a file that a read has found damaged.
type suspect struct {
	table     Table
	partition iceberg.Partition
	name      string
}

// suspicion is what that read has found, and when.
type suspicion struct {
	cause error
	since time.Time
}

// damage has the files that wait for their repair.
type damage struct {
	logger *slog.Logger

	mu       sync.Mutex
	pending  map[suspect]suspicion
	repaired int64
}

// suspect has the upkeep verify a file, and repair it.
func (a *Archive) suspect(t Table, p iceberg.Partition, name string, cause error) {
	d, s := &a.damage, suspect{t, p, name}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.pending == nil {
		d.pending = map[suspect]suspicion{}
	}
	if d.pending[s].cause == nil {
		d.pending[s] = suspicion{cause, time.Now()}
		signal(a.upkeepDue)
	}
}

func (d *damage) suspects() map[suspect]suspicion {
	d.mu.Lock()
	defer d.mu.Unlock()
	return maps.Clone(d.pending)
}

func (d *damage) pendingIn(t Table, p iceberg.Partition) bool {
	for s := range d.suspects() {
		if s.table == t && s.partition == p {
			return true
		}
	}
	return false
}

func (d *damage) dismiss(s suspect) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.pending, s)
}

// noteRepaired records damage that has cost nothing.
func (d *damage) noteRepaired(name string, cause error) {
	d.logger.Warn("a corrupt part of the history was restored; check the disk", "file", name, "error", cause)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.repaired++
}

func (d *damage) noteLost(m Missing) {
	d.logger.Error("a part of the history is corrupt; its data is lost", "part", m.String())
}

// missing returns the ranges that are lost.
func (a *Archive) missing() []Missing {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.state == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(a.mu.state.Missing), func(m Missing) bool { return !m.lost() })
}

// Damage returns an error for a day after damage has destroyed rows. The history works without them.
func (a *Archive) Damage() error {
	all := a.missing()
	if len(all) == 0 || time.Since(all[len(all)-1].Found) >= damageShown {
		return nil
	}
	return fmt.Errorf("corrupt parts of the history: %d; the last is %v. Check the disk; a backup has these rows, "+
		"and `sluice readings rebuild` restores those that the topics still have", len(all), all[len(all)-1])
}
