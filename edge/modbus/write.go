package modbus

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"sluice/core/payload"
	"sluice/edge/command"
)

// command writes one point of a unit. It runs on the goroutine of the command queue.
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
	request, err := u.writeRequest(body)
	if err != nil {
		return nil, withState(err, command.ErrRefused)
	}
	done := make(chan error, 1)
	select {
	case p.writes <- func() { done <- p.write(ctx, u, request) }:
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

// write runs on the goroutine of the line.
func (p *poller) write(ctx context.Context, u *polled, request []byte) error {
	sent, err := p.client.write(ctx, byte(u.id()), request)
	_, rejected := errors.AsType[exception](err)
	switch {
	case err == nil:
		u.due = time.Now() // the next reading shows the result
		return nil
	case !sent && ctx.Err() != nil:
		return errTooLate
	case !sent:
		return fmt.Errorf("nothing was written: %w", err)
	case rejected && !errors.Is(err, noTarget) && !errors.Is(err, acknowledged):
		return err
	}
	return withState(fmt.Errorf("%w; the unit may have applied the write", err), command.ErrNoAnswer)
}

// writeRequest returns the request for a command's payload.
func (u *unit) writeRequest(body []byte) ([]byte, error) {
	if !u.Writes {
		return nil, errors.New("writes are disabled: set writes: true on the unit in the gateway's configuration")
	}
	name, v, ok := parseWrite(body)
	if !ok {
		return nil, errors.New(`the payload must be a JSON object with one point and a number or boolean, ` +
			`such as {"setpoint":21.5}`)
	}
	i := slices.IndexFunc(u.points, func(p *point) bool { return p.name == name })
	if i < 0 {
		return nil, fmt.Errorf("the register map has no point %q", payload.Abbreviate(name))
	}
	p := u.points[i]
	if !p.writable {
		return nil, fmt.Errorf("point %q is not marked writable in the register map", name)
	}
	data, err := p.encode(v)
	switch {
	case err != nil:
		return nil, fmt.Errorf("point %q: %w", name, err)
	case p.table == coils && u.WriteMultiple:
		return append(requestOf(writeCoils, p.address, 1), 1, data[1]), nil
	case p.table == coils:
		return requestOf(writeCoil, p.address, 0xFF00*int(data[1])), nil
	case p.count == 1 && !u.WriteMultiple:
		return requestOf(writeRegister, p.address, int(data[0])<<8|int(data[1])), nil
	}
	return append(append(requestOf(writeRegisters, p.address, p.count), byte(len(data))), data...), nil
}

// parseWrite reads {"name": value} token by token, because a map would hide a name that appears twice.
func parseWrite(body []byte) (name string, v payload.Value, ok bool) {
	d := json.NewDecoder(bytes.NewReader(body))
	d.UseNumber()
	var tokens [5]json.Token
	var err error
	for i := 0; i < len(tokens) && err == nil; i++ {
		tokens[i], err = d.Token()
	}
	if tokens[0] != json.Delim('{') || tokens[3] != json.Delim('}') || !errors.Is(err, io.EOF) {
		return "", v, false
	}
	name, _ = tokens[1].(string)
	switch value := tokens[2].(type) {
	case bool:
		return name, payload.Bool(value), true
	case json.Number:
		v, ok = payload.ParseNumber(string(value))
	}
	return name, v, ok
}
