package modbus

import (
	"context"
	"errors"
	"time"

	"sluice/core/wait"
)

const (
	// readAttempts survives two lost frames in a row. Each further attempt would delay the other units of the line.
	readAttempts = 3
	// busyDelay is the wait before a read is repeated that the unit was too busy for.
	busyDelay = 250 * time.Millisecond
	// warmUp is how long, beyond the attempts of one read, a new connection may time out before it is replaced. Some
	// devices ignore requests for the first seconds of each connection.
	warmUp = 10 * time.Second
)

// readBlock reads a block, and repeats the request while the unit is silent or busy. The error is an unsentError if
// the line itself has failed.
func (c *client) readBlock(ctx context.Context, unit byte, b block, attempts int) ([]byte, error) {
	if c.idle != nil {
		c.idle(c.lateUntil[unit])
	}
	return c.repeat(ctx, unit, b, attempts, c.read)
}

// probe reports whether the unit responds to a read of the block. Any response will do, even a late one.
func (c *client) probe(ctx context.Context, unit byte, b block) error {
	if _, err := c.repeat(ctx, unit, b, 1, c.readEarly); !responded(err) {
		return err
	}
	return nil
}

type readFunc func(ctx context.Context, unit byte, t table, address, count int) ([]byte, error)

func (c *client) repeat(ctx context.Context, unit byte, b block, attempts int, read readFunc) ([]byte, error) {
	for attempt := 1; ; attempt++ {
		old := c.link != nil && !c.endpoint.serial && !c.young()
		data, err := read(ctx, unit, b.table, b.address, b.count)
		busy := errors.Is(err, deviceBusy) || errors.Is(err, acknowledged)
		switch {
		case responded(err) && !busy, unsent(err), ctx.Err() != nil:
			return data, err
		case attempt == 1 && attempts > 1 && old && c.link == nil:
			attempts++ // the new connection gets all attempts
		case errors.Is(err, errTimeout) && c.link != nil && !c.endpoint.serial && !c.proven:
			attempts = max(attempts, readAttempts)
		}
		if attempt >= attempts {
			return nil, err
		}
		if busy {
			wait.Sleep(ctx, busyDelay)
		}
		read = c.readEarly
	}
}

// readEarly does not wait out a late RTU response, for callers to which that response is as good as the new one. The
// new one may then be the late one, so the wait begins again for the next request.
func (c *client) readEarly(ctx context.Context, unit byte, t table, address, count int) ([]byte, error) {
	if time.Now().Before(c.lateUntil[unit]) {
		c.lateUntil[unit] = time.Time{}
		defer func() { c.lateUntil[unit] = time.Now().Add(lateTimeouts * c.timeout) }()
	}
	return c.read(ctx, unit, t, address, count)
}

func (c *client) young() bool { return time.Since(c.openedAt) < warmUp+readAttempts*c.timeout }
