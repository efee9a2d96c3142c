package chaos

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"time"

	"sluice/core/vfs"
)

var errNotFound = errors.New("not found: use POST /fs, POST /clock, GET /stats")

// offsetMaxMs keeps shifted clocks within what a Time with a monotonic reading can say (1885 to 2157).
const offsetMaxMs int64 = 50 * 365 * 24 * 3600 * 1000

// wireRule is a rule as the socket takes it.
type wireRule struct {
	Op      vfs.Class `json:"op"`
	Path    string    `json:"path"`
	Mode    vfs.Mode  `json:"mode"`
	DelayMs int64     `json:"delayMs"`
	Count   int64     `json:"count"`
}

func (b *Board) postFS(body []byte) error {
	var req struct {
		Rules []wireRule `json:"rules"`
	}
	if err := decode(body, &req); err != nil {
		return err
	}
	list := make([]vfs.Rule, len(req.Rules))
	for i, r := range req.Rules {
		if r.DelayMs < 0 || r.DelayMs > math.MaxInt64/int64(time.Millisecond) {
			return fmt.Errorf("rule %d: delayMs %d: out of range", i, r.DelayMs)
		}
		list[i] = vfs.Rule{Op: r.Op, Path: r.Path, Mode: r.Mode, Delay: time.Duration(r.DelayMs) * time.Millisecond, Count: r.Count}
	}
	if err := b.SetRules(list); err != nil {
		return err
	}
	b.logger.Warn("file system faults configured", "rules", req.Rules)
	return nil
}

func (b *Board) postClock(body []byte) error {
	var req struct {
		OffsetMs int64 `json:"offsetMs"`
		System   bool  `json:"system"` // of all that the process does, not only of a node's timestamps
	}
	if err := decode(body, &req); err != nil {
		return err
	}
	if req.OffsetMs < -offsetMaxMs || req.OffsetMs > offsetMaxMs {
		return fmt.Errorf("offsetMs %d: must be within +/-%d", req.OffsetMs, offsetMaxMs)
	}
	offset := time.Duration(req.OffsetMs) * time.Millisecond
	switch {
	case !req.System:
		b.clock.Set(offset)
	case shiftSystem == nil:
		return errors.New("this build cannot shift the system clock: " +
			"run `.ci/clock.sh DIR`, then build with `-overlay DIR/overlay.json` and the build tag chaosclock")
	default:
		shiftSystem(offset)
	}
	b.logger.Warn("clock offset configured", "offsetMs", req.OffsetMs, "system", req.System)
	return nil
}

// shiftSystem sets how far time.Now is off, in whole seconds; nil in a program that was built without.
var shiftSystem func(time.Duration)

// decode is strict: a misspelt fault is worse than none.
func decode(body []byte, into any) error {
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	if err := d.Decode(into); err != nil {
		return fmt.Errorf("decode request: %w", err)
	}
	return nil
}
