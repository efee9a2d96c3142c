package notify

import (
	"context"
	"slices"
	"time"

	"sluice/bridge/stream"
	"sluice/core/wait"
)

const (
	// waitMin and waitMax are the pauses between attempts; each is twice the one before.
	waitMin = time.Second
	waitMax = 5 * time.Minute
	// refusalsMax is how often a message is tried that the service rejects as invalid. Others wait behind it meanwhile.
	refusalsMax = 5
	// deferMax is how long a recipient is retried after others have got the message. It outlasts greylisting.
	deferMax = time.Hour
	// deferredMax limits the messages that wait for single recipients, whose retries delay new messages.
	deferredMax = 100
)

// courier sends the messages of a queue, in order, and retries them.
type courier struct {
	*sender
	queue    *queue
	deferred []*delivery
	// finish is called when a message needs no more attempts. rejection is nil if a recipient accepted it.
	finish func(ctx context.Context, entries []entry, rejection error) error
	// withhold, if set, is called before the first attempt, and returns true to take an entry out of the message.
	// Retries are not withheld: they must keep their id, and only a success clears the target's failing state.
	withhold func(entry) bool
}

// delivery is a message and the state of its retries.
type delivery struct {
	*message
	entries []entry
	backoff wait.Backoff
	next    time.Time // of a deferred message
	until   time.Time
	lost    bool // some recipient will never get it
}

// flush sends what is due. It blocks while the target is down.
func (c *courier) flush(ctx context.Context) error {
	messages := c.queue.due(time.Now())
	for n, entries := range messages {
		d := &delivery{entries: entries}
		if err := c.deliver(ctx, d); err != nil {
			if !d.until.IsZero() { // a recipient has accepted it
				n++
			}
			c.queue.charge(n-len(messages), time.Now()) // the next session sends the others
			return err
		}
	}
	return c.retryDeferred(ctx)
}

// compose builds the message from the entries that are not withheld, and reports whether there are any.
func (c *courier) compose(d *delivery) bool {
	if c.withhold != nil {
		d.entries = slices.DeleteFunc(d.entries, c.withhold)
	}
	if len(d.entries) == 0 {
		return false
	}
	changes := make([]stream.Change, len(d.entries))
	for i := range d.entries {
		changes[i] = d.entries[i].Change
	}
	d.message = newMessage(c.target, changes...)
	d.reminder = !slices.ContainsFunc(d.entries, func(e entry) bool { return !e.reminder })
	d.escalated = !slices.ContainsFunc(d.entries, func(e entry) bool { return e.escalates.IsZero() })
	return true
}

// deliver tries until a recipient has the message, the service has rejected it permanently, or all of it is withheld.
func (c *courier) deliver(ctx context.Context, d *delivery) error {
	defer c.waiting()()
	for refusals := 0; ; {
		if pause := c.pause(); pause > 0 && !wait.Sleep(ctx, pause) {
			return ctx.Err()
		}
		if d.message == nil && !c.compose(d) {
			c.queue.charge(-1, time.Now())
			return nil
		}
		results := c.send(ctx, d.message)
		if slices.ContainsFunc(results, func(r Result) bool { return r.Err == nil }) {
			c.sent(errorOf(results))
			d.until = time.Now().Add(deferMax)
			return c.settle(ctx, d, results)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		err := errorOf(results)
		c.failed(d.message, err, d.backoff == 0)
		if !slices.ContainsFunc(results, func(r Result) bool { return !isRefused(r.Err) }) {
			if refusals++; refusals == refusalsMax {
				c.rejected(d.message, err)
				return c.finish(ctx, d.entries, err)
			}
		}
		if !wait.Sleep(ctx, d.backoff.Next(waitMin, waitMax)) {
			return ctx.Err()
		}
	}
}

// settle finishes a message that a recipient accepted, or defers it for the recipients that failed temporarily.
func (c *courier) settle(ctx context.Context, d *delivery, results []Result) error {
	var retry []string
	for _, r := range results {
		recipients := []string{r.Recipient}
		if r.Recipient == "" {
			recipients = d.recipients
		}
		switch {
		case r.Err == nil:
		case isRefused(r.Err) || time.Now().After(d.until) || len(c.deferred) >= deferredMax:
			d.lost = true
			c.undelivered(d.message, recipients, r.Err)
		default:
			retry = append(retry, recipients...)
			c.failed(d.message, errorOf([]Result{r}), d.recipients == nil)
		}
	}
	if retry == nil {
		return c.finish(ctx, d.entries, nil)
	}
	d.recipients, d.next = retry, time.Now().Add(d.backoff.Next(waitMin, waitMax))
	c.deferred = append(c.deferred, d)
	return nil
}

// retryDeferred makes at most one attempt, so that new messages do not wait for long.
func (c *courier) retryDeferred(ctx context.Context) error {
	i := slices.IndexFunc(c.deferred, func(d *delivery) bool { return !time.Now().Before(d.next) })
	if i < 0 || c.pause() > 0 {
		return nil
	}
	d := c.deferred[i]
	c.deferred = slices.Delete(c.deferred, i, i+1)
	results := c.send(ctx, d.message)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if errorOf(results) == nil && !d.lost {
		c.recovered()
	}
	return c.settle(ctx, d, results)
}
