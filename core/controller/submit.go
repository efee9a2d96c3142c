package controller

import (
	"context"
	"errors"
	"fmt"
	"time"

	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/peer"
	"sluice/core/wait"
)

const (
	// commandTimeout bounds a command whose caller sets no deadline: Kafka's clients give up after 30 s.
	commandTimeout = 30 * time.Second
	// attemptTimeout bounds one try with one leader, which waits until the other nodes follow. A leader that hangs is given up after it, and the next
	// one knows the command by its id.
	attemptTimeout = 12 * time.Second
	// retryWait separates tries while the metadata group elects a leader.
	retryWait = 50 * time.Millisecond
	// forwardedMax commands are forwarded at once by one node; more wait their turn. The leader makes one after the other anyway.
	forwardedMax = 64
)

// Submit brings a command to the metadata leader, whichever node that is by then, and returns its answer. The command is a pointer to any command of
// package meta, or to a request that the leader plans (see commands). It is made once, however often it has to be sent.
func (c *Controller) Submit(ctx context.Context, body any) (meta.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	cmd := newCommand(body)
	c.metrics.commands.Inc()
	for {
		res, err := c.attempt(ctx, cmd)
		if err == nil {
			return res, nil
		}
		if ctx.Err() != nil {
			c.metrics.commandErrors.Inc()
			return meta.Result{}, fmt.Errorf("reach the metadata leader: %w", err)
		}
		c.metrics.retries.Inc()
		if !wait.Sleep(ctx, retryWait) {
			c.metrics.commandErrors.Inc()
			return meta.Result{}, fmt.Errorf("reach the metadata leader: %w", ctx.Err())
		}
	}
}

func (c *Controller) attempt(ctx context.Context, cmd *command) (meta.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	leader, ok := c.Leader()
	switch {
	case !ok:
		return meta.Result{}, peer.ErrNotLeader
	case leader == c.Self():
		return c.lead.execute(ctx, cmd)
	}
	select {
	case c.forwarded <- struct{}{}:
		defer func() { <-c.forwarded }()
	case <-ctx.Done():
		return meta.Result{}, fmt.Errorf("forward command to node %d: %w", leader, ctx.Err())
	}
	var res meta.Result
	err := c.peers.Call(ctx, leader, "command", cmd.encode(), &res)
	return res, err
}

// CatchUp waits until this node's image holds everything that was committed before the call: the metadata leader is asked, after it has confirmed that it
// leads, how far it is.
func (c *Controller) CatchUp(ctx context.Context) error {
	index, err := c.readIndex(ctx)
	if err != nil {
		return err
	}
	return c.WaitIndex(ctx, index)
}

func (c *Controller) readIndex(ctx context.Context) (uint64, error) {
	leader, ok := c.Leader()
	switch {
	case !ok:
		return 0, peer.ErrNotLeader
	case leader == c.Self():
		return c.lead.readIndex(ctx)
	}
	var index uint64
	err := c.peers.Call(ctx, leader, "index", nil, &index)
	return index, err
}

// WaitIndex waits until this node's image has come to an index.
func (c *Controller) WaitIndex(ctx context.Context, index uint64) error {
	for {
		changed := c.Changed()
		if c.Image().Index() >= index {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("wait for this node to apply the metadata log up to index %d: %w", index, ctx.Err())
		}
	}
}

// asError turns any error into the Error that a Kafka client can be told.
func asError(err error) *kcode.Refusal {
	var e *kcode.Refusal
	switch {
	case err == nil:
		return nil
	case errors.As(err, &e):
		return e
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled), errors.Is(err, peer.ErrNotLeader):
		return kcode.Refuse(kcode.RequestTimedOut, "The metadata leader did not respond in time: %s", err)
	}
	return kcode.Refuse(kcode.UnknownServerError, "%s", err)
}

// OneError makes one error of the answer to a command as a whole; a refusal is a *kcode.Refusal.
func OneError(res meta.Result, err error) error {
	if err != nil {
		return asError(err)
	}
	if res.Err != nil {
		return res.Err // never a nil *kcode.Refusal in an error that is not nil
	}
	return nil
}

// errorsOf spreads the answers over the items of a command; an error of the whole is everybody's.
func errorsOf(n int, res meta.Result, err error) []error {
	whole := OneError(res, err)
	out := make([]error, n)
	for i := range out {
		switch {
		case whole != nil:
			out[i] = whole
		case i >= len(res.Errors):
			out[i] = kcode.Refuse(kcode.UnknownServerError, "The metadata leader returned no result for this item.")
		case res.Errors[i] != nil:
			out[i] = res.Errors[i]
		}
	}
	return out
}
