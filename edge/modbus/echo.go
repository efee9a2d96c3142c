package modbus

import (
	"bytes"
	"errors"
	"time"
)

// echo is whether a line returns each request before its response, as many two-wire RS-485 adapters do. The content
// cannot tell the two apart: the response to function 5 or 6 equals its request, and at some addresses the requests of
// the other functions are valid responses too. So the client learns it from the exchanges that are unambiguous.
type echo int8

const (
	echoAbsent echo = iota - 1
	echoUnknown
	echoPresent
)

// reception is what the bytes that followed an RTU request contain.
type reception struct {
	response []byte // nil if there is none yet
	echoed   bool   // a copy of the request was skipped
	noise    int    // other bytes that were skipped
}

// scan looks for the response to frame. Unless the line is known to have no echo, the first copy of frame is skipped.
func scan(received, frame []byte, want expectation, e echo) (r reception) {
	for rest := received; len(rest) > 0; {
		size := want.sizeOf(rest[1:])
		valid := rest[0] == want.unit && size > 0 && len(rest) >= size+rtuOverhead && crc(rest[:size+rtuOverhead]) == 0
		if !r.echoed && (!valid || e != echoAbsent) {
			if bytes.HasPrefix(rest, frame) {
				r.echoed, rest = true, rest[len(frame):]
				continue
			} else if bytes.HasPrefix(frame, rest) { // the rest of the echo may follow
				r.noise += len(rest)
				return r
			}
		}
		if valid {
			r.response = rest[1 : 1+size]
			return r
		}
		r.noise, rest = r.noise+1, rest[1:]
	}
	return r
}

// learn updates e after an exchange. It takes two responses without an echo to overrule an echo, because a late
// response can arrive before it. Noise of about the request's size may be a corrupt echo, and proves nothing.
func (e *echo) learn(r reception, frame []byte) {
	switch {
	case r.echoed:
		*e = echoPresent
	case r.response != nil && r.noise < len(frame)/2:
		*e = max(*e-1, echoAbsent)
	}
}

// errAmbiguous comes with a response that may be the echo of its request.
var errAmbiguous = errors.New("the response may be an echo")

// confirm decides on such a response with a read whose echo is not a valid response. Its result is not used.
func (c *client) confirm(unit byte) bool {
	request, want := requestOf(byte(holdingRegisters), 0, 1), expectation{unit, []byte{byte(holdingRegisters), 2}, 4}
	c.setDeadline(len(request) + want.size)
	c.requests++
	_, err := exchangeRTU(c.link, request, want, &c.echo)
	if err != nil {
		c.expectLate(unit)
	}
	// On a serial port, silence also shows that there is no echo. On a network, it may be an outage.
	return c.echo == echoAbsent || c.echo == echoUnknown && c.endpoint.serial && timedOut(err)
}

// expectLate keeps a late RTU response from being taken for that of another request.
func (c *client) expectLate(unit byte) {
	c.quietUntil, c.lateUntil[unit] = time.Now().Add(c.timeout), time.Now().Add(lateTimeouts*c.timeout)
}
