package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/commitpause"
	"sluice/core/wait"
)

// cut is the extent of a backup: the topics with the range of each partition, and the offsets of groups. It is
// consistent if each transaction is in it entirely, with its offsets, or not at all.
type cut struct {
	topics []Topic
	groups []Group
	taken  time.Time
	states []string // the topics of replicated gateways, which are omitted

	problems     []string // what could not be read
	unavailable  bool     // a problem may end with an election
	inconsistent string   // why the cut may tear a transaction
	deleted      []string // topics that were deleted, and possibly recreated, before they were copied
}

func (c *cut) fail(format string, args ...any) {
	c.problems = append(c.problems, fmt.Sprintf(format, args...))
}

// failed records that what could not be read.
func (c *cut) failed(what string, err error) {
	c.unavailable = c.unavailable || !isPermanent(err)
	c.fail("cannot read %s: %s", what, reason(err))
}

// reason is the text of an error. Kafka's long descriptions are omitted, because a message lists many errors.
func reason(err error) string {
	if kafkaErr, ok := errors.AsType[*kerr.Error](err); ok {
		return kafkaErr.Message
	}
	return err.Error()
}

// takeCut repeats its attempts until it has a consistent cut, or until the time is up. The cut then has problems.
func (r *run) takeCut(ctx context.Context) (*cut, error) {
	for began, backoff := time.Now(), wait.Backoff(0); ; {
		attempt := time.Now()
		c, err := r.pausedCut(ctx)
		if errors.Is(err, errNoPause) {
			c, err = r.quietCut(ctx)
			backoff = 0 // it delays nobody, and depends on luck
		}
		if err != nil {
			return nil, err
		}
		c.taken = time.Now()
		switch {
		case !c.unavailable && c.inconsistent == "":
			return c, nil
		case c.unavailable && time.Since(began) >= r.Timeout:
			return c, nil
		case !c.unavailable && time.Since(began) >= r.Wait:
			c.fail("cannot take a consistent snapshot within %s: %s", r.Wait, c.inconsistent)
			return c, nil
		}
		// Commits get at least as much time as the attempt has taken from them.
		if !wait.Sleep(ctx, max(backoff.Next(firstBackoff, backoffMax), min(time.Since(attempt), commitpause.Max))) {
			return nil, ctx.Err()
		}
	}
}

// readCut reads the groups before the end offsets, so that no group is ahead of its inputs or of the outputs that it
// wrote before it committed.
func (r *run) readCut(ctx context.Context, c *cut) (err error) {
	r.readGroups(ctx, c)
	if c.topics, err = r.readTopics(ctx, c); err != nil {
		return err
	}
	r.readRanges(ctx, c)
	return ctx.Err()
}

var errNoPause = errors.New("the cluster cannot pause transaction commits for the backup: " +
	"the request is unsupported or was denied")

// pausedCut reads a cut while no transaction commits. It returns errNoPause if a node lacks the extension or denies it.
func (r *run) pausedCut(ctx context.Context) (*cut, error) {
	ok, err := r.supports(ctx, kmsg.ListTransactions)
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, errNoPause
	}
	c, id := &cut{}, rand.Text()
	paused := r.sendPause(ctx, commitpause.Request{ID: id})
	if !errors.Is(paused, errNoPause) {
		if err = r.readCut(ctx, c); err == nil {
			r.readOpen(ctx, c)
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commitpause.Max)
	defer cancel()
	resumed := r.sendPause(ctx, commitpause.Request{ID: id, Resume: true})
	switch {
	case errors.Is(paused, errNoPause):
		return nil, paused
	case paused != nil:
		c.inconsistent = paused.Error()
	case resumed != nil:
		c.inconsistent = resumed.Error()
	}
	return c, err
}

// sendPause sends a request to all nodes. It returns an error unless they succeed and together serve all coordinators.
func (c *cluster) sendPause(ctx context.Context, pause commitpause.Request) error {
	nodes, err := c.admin.ListBrokers(ctx)
	if err != nil {
		return err
	}
	type result struct {
		commitpause.Response
		err error
	}
	results := make(chan result, len(nodes))
	for _, n := range nodes {
		go func() {
			resp, err := c.pauseNode(ctx, n.NodeID, pause)
			results <- result{resp, wrap(err, "node %d", n.NodeID)}
		}()
	}
	served, total := map[string]bool{}, 0
	for range nodes {
		r := <-results
		if r.err != nil && !errors.Is(err, errNoPause) {
			err = r.err
		}
		total = max(total, r.Total)
		for _, name := range r.Coordinators {
			served[name] = true
		}
	}
	if err == nil && len(served) != total {
		err = fmt.Errorf("%d of %d group and transaction coordinators are unavailable", total-len(served), total)
	}
	return err
}

func (c *cluster) pauseNode(ctx context.Context, node int32, pause commitpause.Request) (commitpause.Response, error) {
	req := kmsg.NewPtrListTransactionsRequest()
	req.ProducerIDFilters = []int64{-1} // a broker without the extension lists nothing
	commitpause.Set(&req.UnknownTags, pause)
	resp, err := req.RequestWith(ctx, c.client.Broker(int(node)))
	if err != nil {
		return commitpause.Response{}, err
	}
	out, ok := commitpause.Get[commitpause.Response](&resp.UnknownTags)
	switch {
	case !ok:
		return out, errNoPause
	case out.Problem != "":
		return out, errors.New(out.Problem)
	}
	return out, nil
}

// readOpen records the transactions that are open at the end of each partition.
func (r *run) readOpen(ctx context.Context, c *cut) {
	var busy []topicPartition
	stable := r.listOffsets(ctx, partitionsOf(c.topics), latest, readCommitted)
	for of, p := range eachPartition(c.topics) {
		if o := stable[of]; p.End != unknownEnd && (o.err != nil || o.offset < p.End) {
			busy = append(busy, of)
		}
	}
	producers := r.transactionalProducers(ctx, c, busy)
	for of, p := range eachPartition(c.topics) {
		for _, state := range producers[of] {
			if state.open >= 0 && state.open < p.End {
				p.Open = append(p.Open, OpenTransaction{Producer: state.id, First: state.open})
			}
		}
	}
}

// quietCut reads a cut without help from the cluster. It is consistent if no transaction is open, and none has written
// anything, from before the cut until after it.
func (r *run) quietCut(ctx context.Context) (*cut, error) {
	topics, err := r.readTopics(ctx, &cut{})
	if err != nil {
		return nil, err
	}
	c := &cut{}
	before := r.transactionalProducers(ctx, c, partitionsOf(topics))
	if err := r.readCut(kadm.RequireStable(ctx), c); err != nil {
		return nil, err
	}
	after := r.transactionalProducers(ctx, c, partitionsOf(c.topics))
	if !maps.EqualFunc(before, after, slices.Equal) {
		c.inconsistent = "transactional producers were writing during every attempt"
	}
	for of, p := range eachPartition(c.topics) {
		for _, state := range after[of] {
			if state.open >= 0 {
				c.inconsistent = openText(of, OpenTransaction{state.id, state.open})
				p.End = min(p.End, state.open) // if the time is up, the records before it can still be copied
			}
		}
	}
	if c.inconsistent != "" {
		c.inconsistent += ", and the backup cannot pause transaction commits. Pausing needs an up-to-date Sluice " +
			"cluster. It also needs the backup role or Alter permission on the cluster"
	}
	return c, nil
}

func openText(of topicPartition, t OpenTransaction) string {
	return fmt.Sprintf("producer %d has a transaction open in %s since offset %d", t.Producer, of, t.First)
}
