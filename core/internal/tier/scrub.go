package tier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

const (
	// DefaultScrubBytesPerSecond reads 2.6 TB in the 30 days from one pass to the next.
	DefaultScrubBytesPerSecond = 1 << 20

	// The next survey of a partition comes after one interval for each request of the last one, within these limits:
	// by default an hour for a small partition, and a day for a large one.
	surveyEveryMin, surveyEveryMax = 12, fullSweepEvery
	// readEvery so many intervals, 30 days by default, all checksums of a partition are verified.
	readEvery = 30 * fullSweepEvery
	// readBytesMin is what a block counts for at least, so that small segments do not cause a flood of requests.
	readBytesMin = 256 << 10
	// servedMax finished requests are remembered, for clients that poll at the same time.
	servedMax = 8
)

// progress is the part of a scrub that is kept in the head, for the next leader.
type progress struct {
	// Reading is set during a pass over the checksums, which has reached Next. Request is the one that began it.
	Reading bool  `json:"reading,omitempty"`
	Next    int64 `json:"next,omitempty"`
	Request ID    `json:"request,omitempty"`
	// Finished is when the last pass ended, in ms.
	Finished int64 `json:"finished,omitempty"`
	// Suspects are offsets whose blocks could not be read, in order. Each survey reads them again.
	Suspects []int64 `json:"suspects,omitempty"`
	// Acknowledged are the start and end of the gaps that an operator has acknowledged.
	Acknowledged [][2]int64 `json:"acknowledged,omitempty"`
}

func (p progress) equal(o progress) bool {
	return p.Reading == o.Reading && p.Next == o.Next && p.Request == o.Request && p.Finished == o.Finished &&
		slices.Equal(p.Suspects, o.Suspects) && slices.Equal(p.Acknowledged, o.Acknowledged)
}

func (p progress) acknowledges(g Gap) bool {
	return slices.ContainsFunc(p.Acknowledged, func(a [2]int64) bool { return a[0] <= g.Start && g.End <= a[1] })
}

// Request asks for a scrub at once.
type Request struct {
	// ID is chosen by the client, which repeats the request until it is served.
	ID ID
	// Checksums reads every object, at the rate for consumers.
	Checksums bool
	// Acknowledge ends the reports of what the scrub finds.
	Acknowledge bool
}

// Report is what the scrub of a partition has found.
type Report struct {
	// Surveyed is false until the partition has been compared with the store in this term.
	Surveyed bool
	// Gaps are on no disk either. Those that an operator has acknowledged are listed separately.
	Gaps, Acknowledged []Gap
	// OnDisk are gaps that have yet to be uploaded again.
	OnDisk   []Gap
	Stranded []Stranded
	// Healed counts the segments that were uploaded again since the last request began, or else the term.
	Healed int
	// Unread is the number of offsets that the current pass over the checksums has left.
	Unread int64
}

// scrub is a keeper's knowledge of the store. Only mu is shared with other goroutines.
type scrub struct {
	progress
	adopted bool // the head's progress has been read

	due      time.Time // of the next survey
	surveyed bool
	gaps     []Gap // of objects that were trimmed
	onDisk   []Gap // one for each of the others
	stranded []Stranded
	healed   int
	turn     time.Time // from when on the rate limit allows the next read; zero if none is reserved
	serving  Request

	mu struct {
		sync.Mutex
		wanted Request
		served []ID
		report Report
	}
}

// distrust makes a survey due. Nothing is trimmed before it.
func (c *scrub) distrust() { c.due = time.Time{} }

func (c *scrub) isDue() bool { return !time.Now().Before(c.due) }

// suspect has the next survey read the block of an offset, unless it is in a known gap.
func (c *scrub) suspect(offset int64) {
	contains := func(g Gap) bool { return g.Start <= offset && offset < g.End }
	if slices.ContainsFunc(c.gaps, contains) || slices.ContainsFunc(c.onDisk, contains) {
		return
	}
	if i, known := slices.BinarySearch(c.Suspects, offset); !known {
		c.Suspects = slices.Insert(c.Suspects, i, offset)
		c.distrust()
	}
}

// Report returns the findings as of the last round. Any goroutine may call it.
func (k *Keeper) Report() Report {
	k.scrub.mu.Lock()
	defer k.scrub.mu.Unlock()
	return k.scrub.mu.report
}

// Verify has the next rounds serve a request, and reports whether they have. Any goroutine may call it.
func (k *Keeper) Verify(r Request) (served bool) {
	shared := &k.scrub.mu
	shared.Lock()
	defer shared.Unlock()
	served = slices.Contains(shared.served, r.ID)
	if !served && shared.wanted.ID == 0 {
		shared.wanted = r
	}
	return served
}

// acceptRequest begins to serve a new request. A pass that an earlier leader began for it continues.
func (k *Keeper) acceptRequest() {
	c := &k.scrub
	c.mu.Lock()
	r := c.mu.wanted
	c.mu.Unlock()
	if r == c.serving {
		return
	}
	c.serving, c.healed = r, 0
	c.distrust()
	if r.Checksums && c.Request != r.ID && k.v.Log != nil {
		c.Reading, c.Next, c.Request = true, 0, r.ID
	}
}

// survey compares the log with the store when that is due. The log may be nil.
func (k *Keeper) survey(ctx context.Context) error {
	c, l := &k.scrub, k.v.Log
	k.acceptRequest()
	if offset, failed := k.s.takeSuspect(k.at); failed {
		c.suspect(offset)
	}
	if !c.isDue() {
		return nil
	}
	var gaps, onDisk []Gap
	var inherited int64
	v := survey{s: k.s, at: k.at, log: l, open: k.s.pages(ctx, k.at), suspects: c.Suspects}
	v.visit = func(e Extent, g *Gap) {
		if e.Life != l.Life {
			inherited = e.Next
		}
		switch {
		case g == nil:
		case e.Next > k.v.LocalStart:
			onDisk = append(onDisk, *g)
		default:
			gaps = withGap(gaps, *g)
		}
	}
	if l != nil {
		if err := v.walk(ctx, l.Extents); err != nil {
			return fmt.Errorf("compare the store with the partition: %w", err)
		}
	}
	stranded, err := k.s.stranded(ctx, k.at, l, inherited)
	if err != nil {
		return fmt.Errorf("list the partition's earlier records: %w", err)
	}
	k.logNew(gaps)
	c.gaps, c.onDisk, c.stranded, c.surveyed = gaps, onDisk, stranded, true
	c.due = time.Now().Add(time.Duration(min(max(v.requests, surveyEveryMin), surveyEveryMax)) * k.s.o.Interval)
	c.Suspects = v.corrupt
	c.Acknowledged = slices.DeleteFunc(c.Acknowledged, func(a [2]int64) bool {
		return !slices.ContainsFunc(gaps, func(g Gap) bool { return g.Start < a[1] && a[0] < g.End })
	})
	return k.saveFindings(ctx)
}

// saveFindings writes the head at once if the next leader could not find something again by a survey.
func (k *Keeper) saveFindings(ctx context.Context) error {
	c := &k.scrub
	if k.v.Log == nil ||
		slices.Equal(c.Suspects, k.head.Scrub.Suspects) && slices.Equal(c.Acknowledged, k.head.Scrub.Acknowledged) {
		return nil
	}
	return k.publish(ctx)
}

// logNew logs the first gap that the last survey did not have.
func (k *Keeper) logNew(gaps []Gap) {
	for _, g := range gaps {
		covers := func(old Gap) bool { return old.Start <= g.Start && g.End <= old.End }
		if !slices.ContainsFunc(k.scrub.gaps, covers) && !k.scrub.acknowledges(g) {
			k.s.log.Error("records are missing from tiered storage and are on no disk", "topic", k.v.Topic.Name,
				"partition", k.at.Index, "records", g.String(), "gaps", len(gaps), "err", g.Cause)
			return
		}
	}
}

// heal uploads the segments again whose objects are damaged.
func (k *Keeper) heal(ctx context.Context) error {
	c, l := &k.scrub, k.v.Log
	c.onDisk = slices.DeleteFunc(c.onDisk, func(g Gap) bool { return g.End <= l.Start || g.End > l.End() })
	if len(c.onDisk) == 0 || k.v.Paused || c.isDue() {
		return nil
	}
	if err := k.p.CheckNodes(ctx); err != nil {
		return err
	}
	if !k.v.CanReplace {
		return k.rewind(ctx)
	}
	var failure error
	change := k.next(OpReplace)
	for _, g := range c.onDisk {
		if len(change.Extents) == roundSegments || bytesOf(change.Extents) >= roundBytes {
			k.more = true
			break
		}
		e, err := k.s.upload(ctx, k.at, k.named(l.Extents[after(l.Extents, g.Start)], change), k.v.Segments)
		if err != nil {
			failure = fmt.Errorf("upload segment %d again: %w", e.Base, err)
			break
		}
		change.Extents = append(change.Extents, e)
	}
	k.sweeps.suspect(l.Seq + 1)
	if len(change.Extents) == 0 {
		return failure
	}
	if err := k.commit(ctx, change); err != nil {
		c.distrust()
		return err
	}
	k.countHealed(len(change.Extents))
	return failure
}

// rewind heals in a cluster that does not know OpReplace. The intact segments that follow are uploaded again too.
func (k *Keeper) rewind(ctx context.Context) error {
	change := k.next(OpRewind)
	change.Offset = max(k.scrub.onDisk[0].Start, k.v.LocalStart)
	k.sweeps.suspect(k.v.Log.Seq + 1)
	if err := k.commit(ctx, change); err != nil {
		k.scrub.distrust()
		return err
	}
	k.countHealed(len(k.scrub.onDisk))
	return nil
}

// countHealed takes the first segments off the list of those to heal.
func (k *Keeper) countHealed(segments int) {
	c := &k.scrub
	k.s.log.Warn("tiered storage had lost segments that are still on disk; uploading them again",
		"topic", k.v.Topic.Name, "partition", k.at.Index, "segments", segments, "err", c.onDisk[0].Cause)
	k.s.healed.Add(segments)
	c.healed += segments
	c.onDisk = c.onDisk[segments:]
}

// mayTrim reports whether the store has been compared and healed. It returns an error for a store that lacks the
// segment that was trimmed last, as an emptied, outdated or wrong one does.
func (k *Keeper) mayTrim() (bool, error) {
	c := &k.scrub
	if c.isDue() || len(c.onDisk) > 0 {
		return false, nil
	}
	if len(c.gaps) == 0 || k.v.Log.Start >= k.v.LocalStart {
		return true, nil
	}
	g := c.gaps[len(c.gaps)-1]
	g.Start = max(g.Start, k.v.Log.Start)
	if g.End < k.v.LocalStart || c.acknowledges(g) {
		return true, nil
	}
	return false, fmt.Errorf("no segment leaves the disks, because %s lacks %s: check tiering.location, and put the "+
		"objects back; if they are lost, run `sluice cluster verify --acknowledge`", k.s, g)
}

// read verifies the checksums of some blocks, if a pass is due and the rate limit allows it.
func (k *Keeper) read(ctx context.Context) error {
	c, l, now := &k.scrub, k.v.Log, k.v.Retention.NowMs
	if !c.Reading && now-max(c.Finished, l.Began) >= (readEvery*k.s.o.Interval).Milliseconds() {
		c.Reading, c.Next = true, 0
	}
	if !c.Reading || !c.serving.Checksums && !k.takeTurn() {
		return nil
	}
	open := k.s.pages(ctx, k.at)
	for bytes := int64(0); bytes < blockBytes; {
		c.Next = max(c.Next, l.Start)
		if c.Next >= l.End() {
			c.Reading, c.Next, c.Finished = false, 0, now
			return nil
		}
		var b block
		e, err := l.segment(c.Next, open)
		if err == nil {
			b, err = k.s.verifyBlock(ctx, k.at, e, c.Next)
		}
		if errors.Is(err, ErrUnreadable) {
			c.suspect(max(c.Next, e.Base))
			b.Next = e.Next
		} else if err != nil {
			return fmt.Errorf("verify checksums: %w", err)
		}
		c.Next = b.Next
		bytes += max(b.Bytes, readBytesMin)
		k.s.scrubbed.AddInt64(b.Bytes)
	}
	if !c.serving.Checksums {
		return nil
	}
	k.more = true
	return k.s.o.PaceDownload(ctx, blockBytes)
}

// takeTurn reports whether the partition may read a block now. Partitions reserve their turns, so that they share the
// node's rate evenly and no round waits.
func (k *Keeper) takeTurn() bool {
	c, rate := &k.scrub, k.s.o.ScrubBytesPerSecond
	if rate < 0 {
		return false
	}
	if c.turn.IsZero() {
		c.turn = k.s.reserve(blockBytes * time.Second / time.Duration(rate))
	}
	if time.Now().Before(c.turn) {
		return false
	}
	c.turn = time.Time{}
	return true
}

// reserve returns the beginning of a period in which no other partition of the node reads for a scrub.
func (s *Store) reserve(period time.Duration) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	turn := time.Now()
	if turn.Before(s.mu.reserved) {
		turn = s.mu.reserved
	}
	s.mu.reserved = turn.Add(period)
	return turn
}

// finishRequest ends a request that needs no more work. The log may be nil.
func (k *Keeper) finishRequest(ctx context.Context) error {
	c := &k.scrub
	r := c.serving
	if r.ID == 0 || c.isDue() || r.Checksums && c.Reading && k.v.Log != nil || len(c.onDisk) > 0 && !k.v.Paused {
		return nil
	}
	if r.Acknowledge {
		if err := k.acknowledge(ctx); err != nil {
			return err
		}
	}
	k.report()
	c.serving = Request{}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.wanted = Request{}
	c.mu.served = append(c.mu.served[max(0, len(c.mu.served)-servedMax+1):], r.ID)
	return nil
}

func (k *Keeper) acknowledge(ctx context.Context) error {
	c := &k.scrub
	for _, s := range c.stranded {
		if err := k.s.editHead(ctx, k.at.head(s.life), func(h *head) { h.Dismissed = true }); err != nil {
			return err
		}
	}
	c.stranded, c.Acknowledged = nil, nil
	for _, g := range c.gaps {
		c.Acknowledged = append(c.Acknowledged, [2]int64{g.Start, g.End})
	}
	return k.saveFindings(ctx)
}

// report shows the findings to other goroutines, without the records that have expired since the survey.
func (k *Keeper) report() {
	c, l := &k.scrub, k.v.Log
	r := Report{Surveyed: c.surveyed, Stranded: c.stranded, Healed: c.healed}
	if l != nil {
		for _, g := range c.gaps {
			g.Start = max(g.Start, l.Start)
			switch {
			case g.Start >= g.End:
			case c.acknowledges(g):
				r.Acknowledged = append(r.Acknowledged, g)
			default:
				r.Gaps = append(r.Gaps, g)
			}
		}
		for _, g := range c.onDisk {
			r.OnDisk = withGap(r.OnDisk, g)
		}
		if c.Reading {
			r.Unread = l.End() - max(c.Next, l.Start)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.report = r
}
