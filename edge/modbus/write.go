package modbus

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"sluice/core/payload"
	"sluice/edge/command"
)

// command writes points of a unit. It runs on the goroutine of the command queue.
func (p *poller) command(ctx context.Context, u *polled, body []byte) (response []byte, err error) {
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if err == nil {
			u.status.Writes++
		} else {
			u.status.FailedWrites++
		}
	}()
	changes, err := u.parseWrite(body)
	if err != nil {
		return nil, withState(err, command.ErrRefused)
	}
	done := make(chan error, 1)
	select {
	case p.writes <- func() { done <- p.write(ctx, u, changes) }:
		return nil, <-done
	case <-ctx.Done():
		return nil, errTooLate
	}
}

var errTooLate = withState(errors.New("the command was not sent: it expired, or the gateway stopped, "+
	"while the Modbus line was busy"),
	command.ErrRefused)

// withState wraps the error that selects a command's state, and keeps its text out of the reason.
func withState(reason, state error) error { return fmt.Errorf("%w%.0w", reason, state) }

// change is a value that a command writes.
type change struct {
	*point
	value payload.Value
	data  []byte // the registers
	rank  int    // in the payload
}

var errPayload = errors.New(`the payload must be a JSON object that gives each point one number, boolean or state, ` +
	`such as {"setpoint":21.5}`)

// parseWrite reads a command's payload token by token, because a map would hide a name that appears twice.
func (u *unit) parseWrite(body []byte) (changes []change, _ error) {
	if !u.Writes {
		return nil, errors.New("writes are disabled: set writes: true on the unit in the gateway's configuration")
	}
	d := json.NewDecoder(bytes.NewReader(body))
	d.UseNumber()
	if first, _ := d.Token(); first != json.Delim('{') || !json.Valid(body) || !d.More() {
		return nil, errPayload
	}
	for d.More() {
		key, _ := d.Token() // the JSON is valid
		name, _ := key.(string)
		v, ok := parseValue(d)
		i := slices.IndexFunc(u.points, func(p *point) bool { return p.name == name })
		switch {
		case !ok || slices.ContainsFunc(changes, func(c change) bool { return c.name == name }):
			return nil, errPayload
		case i < 0:
			return nil, fmt.Errorf("the register map has no point %q", payload.Abbreviate(name))
		case !u.points[i].writable:
			return nil, fmt.Errorf("point %q is not marked writable in the register map", name)
		}
		c := change{point: u.points[i], value: v, rank: len(changes)}
		if c.factor == nil {
			if err := c.prepare(c.scale); err != nil {
				return nil, err
			}
		}
		changes = append(changes, c)
	}
	return changes, nil
}

func parseValue(d *json.Decoder) (payload.Value, bool) {
	switch token, _ := d.Token(); value := token.(type) {
	case bool:
		return payload.Bool(value), true
	case string:
		return payload.String(value), true
	case json.Number:
		return payload.ParseNumber(string(value))
	}
	return payload.Value{}, false
}

func (c *change) prepare(scale float64) (err error) {
	scaled := *c.point
	scaled.scale = scale
	if c.data, err = scaled.encode(c.value); err != nil {
		return fmt.Errorf("point %q: %w", c.name, err)
	}
	return nil
}

// write runs on the line's goroutine. It writes nothing unless all values are valid, and stops at the first failure.
func (p *poller) write(ctx context.Context, u *polled, changes []change) error {
	for i := range changes {
		if c := &changes[i]; c.factor != nil {
			f := c.factor
			data, err := p.readNow(ctx, u, block{table: f.table, address: f.address, count: f.count})
			power, err := powerOf(f.sample(data, f.address, err))
			if err != nil {
				return outcome(ctx, false, err)
			}
			if err := c.prepare(power); err != nil {
				return withState(err, command.ErrRefused)
			}
		}
	}
	spans, err := spansOf(changes, u.MaxRegisters)
	if err != nil {
		return withState(err, command.ErrRefused)
	}
	var written []string
	for _, s := range spans {
		sent, err := p.writeSpan(ctx, u, s)
		if err != nil && written != nil {
			return fmt.Errorf("wrote %s, and then failed at %s: %w",
				strings.Join(written, ", "), strings.Join(s.names, ", "), partialOutcome(sent, err))
		} else if err != nil {
			return outcome(ctx, sent, err)
		}
		written = append(written, s.names...)
		u.pollNow() // the next reading shows the result
	}
	return nil
}

// readNow does not let other requests use the line meanwhile, so writes keep their order.
func (p *poller) readNow(ctx context.Context, u *polled, b block) ([]byte, error) {
	return p.client.repeat(ctx, byte(u.id()), b, readAttempts, p.client.read)
}

// outcome returns the error of a command whose first write has failed.
func outcome(ctx context.Context, sent bool, err error) error {
	switch {
	case !sent && ctx.Err() != nil:
		return errTooLate
	case !sent:
		return fmt.Errorf("nothing was written: %w", err)
	}
	return partialOutcome(sent, err)
}

func partialOutcome(sent bool, err error) error {
	if !sent || responded(err) && !errors.Is(err, acknowledged) || errors.Is(err, noPath) {
		return err
	}
	return withState(fmt.Errorf("%w; the unit may have applied the write", err), command.ErrNoAnswer)
}
