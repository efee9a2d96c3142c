package connect

import (
	"context"
	"fmt"
	"hash/crc32"
	"math/big"
	"regexp"
	"strings"
	"time"
)

// report publishes what a poll found apart from new rows, and logs it when it appears.
func (t *intake) report(now Mark) {
	before := t.runner.of(t.Name)
	now.Warning = strings.Trim(t.gap+"; "+now.Warning, "; ")
	t.runner.note(t.Name, func(s *Status) { s.FutureRows, s.Warning = now.Future, now.Warning })
	if now.Future > 0 && before.FutureRows == 0 {
		t.runner.o.Logger.Warn("some rows have a timestamp in the future; they are copied when the database's clock "+
			"reaches that time",
			"connector", t.Name, "column", t.Source.Column(), "rows", now.Future)
	}
	if now.Warning != "" && now.Warning != before.Warning {
		t.runner.o.Logger.Warn("the source connector may fail to copy some rows of its table",
			"connector", t.Name, "reason", now.Warning)
	}
}

// check verifies that new rows still get values above the position. Otherwise it moves the position of a time column
// back, and stops the connector of a numeric one, whose new rows are indistinguishable from the copied ones.
func (t *intake) check(ctx context.Context, now Mark) error {
	started := time.Now()
	if t.mark != nil && t.mark.Generation != now.Generation {
		t.mark = nil // its transactions say nothing about the new sequence
	}
	source, checked := t.Source.(CheckedSource)
	switch {
	case t.After == "":
	case !now.Clock.IsZero():
		if err := t.rewind(ctx, now.Clock); err != nil {
			return err
		}
	case checked:
		reason, err := t.restarted(ctx, source, now)
		if err != nil {
			return err
		}
		if reason != "" {
			return t.stop(ctx, reason)
		}
	}
	t.Generation, t.counter, t.checked = now.Generation, now.Counter, started
	return nil
}

// rewind moves a position that is ahead of the database's clock back to before the last successful check. That happens
// when the clock steps back, and with positions that earlier releases took from a row in the future.
func (t *intake) rewind(ctx context.Context, clock time.Time) error {
	afterYear9999 := t.After == "infinity" || strings.Index(t.After, "-") > len("9999")
	if at, _ := parseTime(t.After); !at.After(clock) && !afterYear9999 {
		return nil
	}
	// A stored position stems from a mark that is up to two polls older than the position.
	from, to := t.After, clock.Add(-max(time.Since(t.checked), 0)-2*t.Every-ClockMargin).Format(TimeLayout)
	if err := t.store(ctx, to); err != nil {
		return err
	}
	t.mark = nil
	t.runner.note(t.Name, func(s *Status) { s.Rewinds++ })
	t.runner.o.Logger.Warn("the source connector's saved timestamp is ahead of the database's clock; "+
		"resuming from an earlier time, so rows may be copied twice",
		"connector", t.Name, "column", t.Source.Column(), "from", from, "to", to)
	return nil
}

// restarted returns the evidence that a numeric column gets values at or below the position, or the empty string.
// Deleting rows, even all of them, is no evidence.
func (t *intake) restarted(ctx context.Context, source CheckedSource, now Mark) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	highest, err := source.Highest(ctx, t.After)
	if err != nil {
		return "", err
	}
	// Rows that were imported with their ids leave the counter behind. That does no harm while it is unused.
	advanced := t.counter != "" && now.Counter != t.counter
	switch {
	case less(now.Counter, t.After) && (advanced || now.Value == "" || less(now.Value, t.After)):
		return "the last id that the database assigned is " + now.Counter, nil
	case highest != "" && t.highest == "" || less(t.highest, highest):
		if same, err := t.hasLastRow(ctx); err != nil || !same { // a row can leave a view and return
			return "a new row has the value " + highest, err
		}
	case highest != "" && t.Generation != "" && now.Generation != t.Generation:
		if same, err := t.hasLastRow(ctx); err != nil || !same {
			return "the sequence was restarted or recreated, and the last copied row has changed", err
		}
	}
	t.highest = highest
	return "", nil
}

// hasLastRow reports whether the row at the position is still the one that was copied.
func (t *intake) hasLastRow(ctx context.Context) (same bool, err error) {
	before := parseNumber(t.After)
	if before == nil {
		return true, nil
	}
	for row, err := range t.Source.Rows(ctx, before.Sub(before, big.NewRat(1, 1)).FloatString(0), t.After) {
		if err != nil {
			return false, err
		}
		same = same || row.At == t.After && (t.LastRow == 0 || crc32.ChecksumIEEE(row.Value) == t.LastRow)
	}
	return same, nil
}

// stop records that the connector must not continue, and returns the error for its status.
func (t *intake) stop(ctx context.Context, reason string) error {
	t.Stopped = reason
	if err := t.store(ctx, t.After); err != nil {
		return err
	}
	return t.stoppedError()
}

func (t *intake) stoppedError() error {
	return fmt.Errorf("the ids of column %s have restarted from a lower value: rows up to %s were copied, but %s. "+
		"To continue, rename the connector, which resets its position. It then copies the whole table, "+
		"or only the rows after from.after if you set that option",
		t.Source.Column(), t.After, t.Stopped)
}

// isNew reports whether a value of the column can be above the position.
func (t *intake) isNew(value string) bool {
	at, isTime := parseTime(value)
	after, _ := parseTime(t.After)
	return value != "" && value != t.After && !less(value, t.After) && (!isTime || after.IsZero() || at.After(after))
}

// less reports whether a and b are numbers and a is the smaller.
func less(a, b string) bool {
	x, y := parseNumber(a), parseNumber(b)
	return x != nil && y != nil && x.Cmp(y) < 0
}

// parseNumber returns nil unless text is a decimal number.
func parseNumber(text string) *big.Rat {
	if !decimalNumber.MatchString(text) {
		return nil
	}
	n, _ := new(big.Rat).SetString(text)
	return n
}

var decimalNumber = regexp.MustCompile(`^-?\d+(\.\d+)?$`)

// parseTime reads a time as a database or a user writes it. A time without a zone is taken as UTC.
func parseTime(text string) (time.Time, bool) {
	for _, layout := range []string{TimeLayout, TimeLayout + "Z07", time.RFC3339, time.DateOnly} {
		if at, err := time.Parse(layout, text); err == nil {
			return at.UTC(), true
		}
	}
	return time.Time{}, false
}
