package downlink

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/devicemsg"
	"sluice/core/wait"
)

// takeOverAfter is how long a superseded gateway leaves new commands to the other one before it takes them itself.
const takeOverAfter = 30 * time.Second

var errSuperseded = errors.New("another gateway with the same name has taken over sending commands to devices: " +
	"give each gateway its own name")

// acquire makes sure that the claim in the core is this gateway's, and takes over from another copy if it is not.
func (l *Link) acquire(ctx context.Context, t topic) error {
	l.claims.Lock()
	stored, foreign, err := l.foreignClaim(ctx, t)
	superseded := foreign && l.claims.held
	l.claims.Unlock()
	if superseded {
		stored, foreign, err = l.standBy(ctx, t, stored)
	}
	if err != nil || !foreign {
		return err
	}
	same, err := l.hasHistory(ctx, t, stored.Position)
	if err != nil {
		return err
	}
	var open []devicemsg.Record
	if !same { // the claim comes from a backup, after which the other copy may have taken any command
		now, _ := l.o.Clock.Now()
		stored.SeenThroughMs = max(stored.SeenThroughMs, now.UnixMilli())
	} else if open, err = l.openRecords(ctx, t, stored); err != nil {
		return err
	}
	l.o.Logger.Warn("this gateway was restored, replaced or cloned. To avoid duplicates, commands accepted by "+
		"its previous instance are not sent to devices. Unfinished commands get the state \"unknown\"",
		"unfinished", len(open))
	l.claims.Lock()
	defer l.claims.Unlock()
	l.claims.held = false
	l.o.Queue.Adopt(stored, open)
	l.o.Tracker.Refresh(false) // the other copy may have overwritten records
	return l.commitClaim(ctx, t)
}

// standBy waits until the other gateway leaves a command unclaimed, and returns its last claim.
func (l *Link) standBy(ctx context.Context, t topic, stored devicemsg.Claim) (devicemsg.Claim, bool, error) {
	l.suspend()
	for {
		f, err := l.cluster.fetch(ctx, t, stored.Next, l.o.Poll)
		if err != nil && !errors.Is(err, kerr.OffsetOutOfRange) {
			return stored, true, err
		}
		l.reading.Set(nil)
		if err == nil && f.next == stored.Next {
			continue
		}
		if !wait.Sleep(ctx, takeOverAfter) {
			return stored, true, ctx.Err()
		}
		latest, foreign, err := l.foreignClaim(ctx, t)
		if err != nil || !foreign || latest.Next == stored.Next {
			return latest, foreign, err
		}
		stored = latest
	}
}

func (l *Link) suspend() {
	l.o.Queue.Suspend()
	if !l.superseded.Swap(true) {
		l.o.Logger.Error("not delivering commands", "error", errSuperseded)
	}
}

// openRecords reads the commands that another copy took and did not finish.
func (l *Link) openRecords(ctx context.Context, t topic, c devicemsg.Claim) (open []devicemsg.Record, err error) {
	if len(c.Open) == 0 {
		return nil, nil
	}
	for f := (fetched{next: c.Open[0], behind: true}); f.behind && f.next < c.Next; {
		if f, err = l.cluster.fetch(ctx, t, f.next, 0); err != nil {
			return nil, err
		}
		for _, r := range f.records {
			if c.IsOpen(r.Offset) {
				open = append(open, r)
			}
		}
	}
	return open, nil
}

// renewClaim commits the queue's claim, unless another gateway has written one meanwhile.
func (l *Link) renewClaim(ctx context.Context, t topic) error {
	l.claims.Lock()
	defer l.claims.Unlock()
	_, foreign, err := l.foreignClaim(ctx, t)
	if err != nil {
		return err
	}
	if foreign {
		l.suspend()
		return errSuperseded
	}
	return l.commitClaim(ctx, t)
}

// updateClaim renews a claim that is held and out of date.
func (l *Link) updateClaim(ctx context.Context) error {
	l.claims.Lock()
	held, last := l.claims.held, l.claims.last
	l.claims.Unlock()
	if !held || l.superseded.Load() {
		return nil
	}
	c, err := l.o.Queue.Claim(ctx)
	if err != nil || reflect.DeepEqual(c, last) {
		return err
	}
	t, err := l.cluster.topic(ctx, l.topic)
	if err == nil {
		err = l.renewClaim(ctx, t)
	}
	if errors.Is(err, errSuperseded) {
		return nil
	}
	return err
}

// foreignClaim returns the claim in the core, and whether there is one that the queue does not own. An offset that an
// administrator has set has no claim, and is ignored.
func (l *Link) foreignClaim(ctx context.Context, t topic) (c devicemsg.Claim, foreign bool, err error) {
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group = t.Topic
	g.Topics = []kmsg.OffsetFetchRequestGroupTopic{{Topic: t.Topic, TopicID: t.TopicID, Partitions: []int32{0}}}
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Groups = append(req.Groups, g)
	resp, err := req.RequestWith(ctx, &l.cluster)
	if err == nil {
		err = decodeClaim(resp, &c)
	}
	if err != nil {
		l.cluster.forget(t.Topic)
		return c, false, fmt.Errorf("read the offset of group %s: %w", t.Topic, err)
	}
	return c, c.Run != "" && !l.o.Queue.Owns(c), nil
}

func decodeClaim(resp *kmsg.OffsetFetchResponse, c *devicemsg.Claim) error {
	if len(resp.Groups) != 1 {
		return errIncomplete
	}
	g := resp.Groups[0]
	err := kerr.ErrorForCode(g.ErrorCode)
	if errors.Is(err, kerr.GroupIDNotFound) {
		return nil
	}
	if err != nil || len(g.Topics) == 0 || len(g.Topics[0].Partitions) == 0 {
		return err
	}
	p := g.Topics[0].Partitions[0]
	if p.Metadata != nil && json.Unmarshal([]byte(*p.Metadata), c) != nil {
		*c = devicemsg.Claim{}
	}
	return kerr.ErrorForCode(p.ErrorCode)
}

// commitClaim is called with the lock of claims.
func (l *Link) commitClaim(ctx context.Context, t topic) error {
	c, err := l.o.Queue.Claim(ctx)
	if err != nil {
		return err
	}
	metadata, err := json.Marshal(c)
	if err != nil {
		return err
	}
	p := kmsg.NewOffsetCommitRequestTopicPartition()
	p.Offset, p.Metadata = c.Next, kmsg.StringPtr(string(metadata))
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = t.Topic
	req.Topics = []kmsg.OffsetCommitRequestTopic{
		{Topic: t.Topic, TopicID: t.TopicID, Partitions: []kmsg.OffsetCommitRequestTopicPartition{p}},
	}
	resp, err := req.RequestWith(ctx, &l.cluster)
	switch {
	case err != nil:
	case len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1:
		err = errIncomplete
	default:
		err = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	}
	if err != nil {
		l.cluster.forget(t.Topic)
		return fmt.Errorf("commit the offset of group %s: %w", t.Topic, err)
	}
	l.claims.held, l.claims.last = true, c
	l.superseded.Store(false)
	l.o.Queue.Claimed(c)
	return nil
}
