package history

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	berrors "go.etcd.io/bbolt/errors"

	"sluice/bridge/position"
	"sluice/bridge/reading"
)

const clientID = "sluice-history"

const (
	// saveRetry separates two attempts to save while the disk fails.
	saveRetry = 10 * time.Second
	// pollTime is how long the backlog and the health may be out of date on quiet topics.
	pollTime = time.Second
	// pollMax is how many records are taken before the clock is looked at.
	pollMax = 10_000
	// cutsMax bounds the transactions that make room after one save.
	cutsMax = 100
)

// isDamage tells whether what a file holds is the reason that it cannot be opened.
func isDamage(err error) bool {
	var system syscall.Errno
	return err != nil && !errors.Is(err, ErrNewer) && !errors.Is(err, berrors.ErrTimeout) && !errors.As(err, &system)
}

// Run reads the topics and serves requests for a rebuild until ctx ends, and closes the file.
func (h *History) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		var err error
		requested := h.untilRequest(ctx, func(ctx context.Context) { err = h.read(ctx) })
		if errors.Is(err, errBlock) {
			h.mu.Lock()
			err = errors.Join(h.store.close(), h.again(err))
			h.mu.Unlock()
			if err != nil {
				return err
			}
		} else if requested && ctx.Err() == nil {
			h.disk.Set(h.serveRequest(ctx))
		}
	}
	h.disk.Set(h.save(time.Now())) // what is not saved is read again
	return h.store.close()
}

func fetchOptions() []kgo.Opt {
	return []kgo.Opt{kgo.FetchMaxWait(time.Second), kgo.FetchMaxBytes(8 << 20), kgo.BrokerMaxReadBytes(64 << 20)}
}

// read counts records until ctx ends or the file turns out to be corrupt.
func (h *History) read(ctx context.Context) error {
	reader := position.NewReader(position.ReaderOptions{
		Brokers: h.o.Brokers, ClientID: clientID, KgoOptions: h.o.KgoOptions, Options: fetchOptions(),
		Topics: h.o.Topics, Log: h.events, Health: &h.source, Stored: h.positions(),
		Prepare: func(ctx context.Context, f kgo.Fetches) error { return reading.LoadSchemas(ctx, h.o.Mappings, f) },
	})
	defer reader.Close()
	defer func() { h.setPositions(reader.Positions()) }()
	for saved := time.Now(); ctx.Err() == nil; {
		interval := saveInterval
		if h.disk.State().Cause != "" {
			interval = saveRetry
		}
		if time.Since(saved) < interval && h.waiting() < cellsMax {
			h.poll(ctx, reader)
			continue
		}
		h.setPositions(reader.Positions())
		err := h.saveAndCut(time.Now())
		if errors.Is(err, errBlock) {
			return err
		}
		if h.disk.Set(err); err != nil && h.waiting() >= cellsMax {
			h.disk.Wait(ctx)
		}
		saved = time.Now()
	}
	return nil
}

func (h *History) waiting() int {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.mu.cells
}

func (h *History) poll(ctx context.Context, reader *position.Reader) {
	records := reader.Poll(ctx, pollTime, pollMax)
	now := time.Now()
	for _, r := range records {
		h.take(r, now)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.backlog = reader.Backlog()
}

// saveAndCut saves, and makes room for what comes.
func (h *History) saveAndCut(now time.Time) error {
	if err := h.save(now); err != nil {
		return err
	}
	cuts := 0
	for r, age := range h.ages() {
		before := h.store.calendar.slot(Resolution(r), minuteOf(now.Add(-age)))
		for more := true; more && cuts < cutsMax; cuts++ {
			var err error
			if more, err = h.store.cut(Resolution(r), before); err != nil {
				return fmt.Errorf("delete old points: %w", err)
			}
		}
	}
	for ; h.store.bytes() > h.o.Limits.Size && cuts < cutsMax; cuts++ {
		if gone, err := h.cutOldest(now); err != nil || !gone {
			return err
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.bytes = h.store.bytes()
	return h.forgetLocked(now)
}

// cutOldest deletes the oldest block of minutes. Where they are of the last day only, it takes hours, and then days.
func (h *History) cutOldest(now time.Time) (gone bool, err error) {
	keep := [resolutions]time.Duration{24 * time.Hour, 31 * 24 * time.Hour, 0}
	for r, least := range keep {
		r := Resolution(r)
		first, ok := h.store.first(r)
		if ok && first+r.slots() < h.store.calendar.slot(r, uint32(now.Add(-least).Unix()/60)) {
			_, err := h.store.cut(r, first+r.slots())
			return err == nil, err
		}
	}
	return false, nil
}

// forgetLocked drops the series that have no points any more.
func (h *History) forgetLocked(now time.Time) error {
	var ids []uint32
	for name, s := range h.mu.series {
		if s.latest.Pace.Last < now.Add(-h.o.Limits.Days).UnixMilli() {
			ids = append(ids, s.ID)
			delete(h.mu.series, name)
			if s.Device != "" {
				h.mu.budget.Remove(s.owner())
			}
		}
	}
	if len(ids) == 0 {
		return nil
	}
	return h.store.forget(ids)
}
