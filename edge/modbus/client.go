package modbus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"time"

	"sluice/core/wait"
)

// Function codes. Those of reads are the values of table.
const (
	writeCoil      = 5
	writeRegister  = 6
	writeCoils     = 15
	writeRegisters = 16
	maskRegister   = 22
	exceptionFlag  = 0x80
)

const (
	// pduBytesMax is the protocol's limit of a function code and its data.
	pduBytesMax = 253
	// lateTimeouts: RTU has no transaction ids, so after a timeout the unit gets no request for this many more timeouts.
	// A response that is later still could be taken for that of its next request.
	lateTimeouts = 5
	// frameGapMin is the silence between RTU frames above 19200 baud. Below, it is 3.5 characters.
	frameGapMin = 1750 * time.Microsecond
	// characterBits are a start bit, 8 data bits, and two parity or stop bits.
	characterBits = 11
)

// exception is a unit's error response.
type exception byte

// Exceptions that are handled differently from the others.
const (
	illegalFunction exception = 1
	illegalAddress  exception = 2
	illegalValue    exception = 3
	deviceFailure   exception = 4
	acknowledged    exception = 5
	deviceBusy      exception = 6
	noPath          exception = 10
	noTarget        exception = 11
)

func (e exception) Error() string {
	name := map[exception]string{
		1: "illegal function", illegalAddress: "illegal data address", illegalValue: "illegal data value",
		deviceFailure: "device failure", acknowledged: "still processing", deviceBusy: "device busy",
		8: "memory parity error", noPath: "gateway path unavailable", noTarget: "gateway target did not respond",
	}[e]
	return fmt.Sprintf("exception %d: %s", byte(e), cmp.Or(name, "unknown"))
}

var (
	errTimeout = errors.New("no response within the timeout")
	errGarbled = errors.New("no valid response: check baud, parity and wiring, " +
		"and that no two units have the same id")
	errNotTCP    = errors.New("invalid response: if the device is a serial converter, try rtu+tcp://")
	errTruncated = errors.New("incomplete response within the timeout")
	errClosed    = errors.New("the connection was closed")
	errNoise     = errors.New("the serial line has continuous traffic or noise: check the wiring, " +
		"and that there is no other master")
)

// unsentError is a failure of the line that kept a request from being sent.
type unsentError struct{ error }

func (e unsentError) Unwrap() error { return e.error }

func unsent(err error) bool {
	_, ok := errors.AsType[unsentError](err)
	return ok
}

// responded reports whether the result of a request came from the unit itself.
func responded(err error) bool {
	e, ok := errors.AsType[exception](err)
	return err == nil || ok && e != noPath && e != noTarget
}

// link is a socket or a serial port.
type link interface {
	io.ReadWriteCloser
	syscall.Conn
	SetDeadline(time.Time) error
}

// client sends one request at a time on a line. It connects when necessary. Only one goroutine may use it.
type client struct {
	line      *Line
	endpoint  endpoint
	timeout   time.Duration
	character time.Duration // the time that a byte takes; 0 on a network
	dial      func(context.Context) (link, error)
	// idle, if set, lets others use the line until the given time, while a poll waits for its unit.
	idle func(until time.Time)

	link        link // nil while closed
	openedAt    time.Time
	proven      bool // a response has arrived on the link
	echo        echo
	transaction uint16
	quietUntil  time.Time      // RTU: a late response may still occupy the line
	lateUntil   [256]time.Time // RTU: the unit may still respond to an earlier request
	requests    int64
}

func newClient(l *Line) *client {
	c := &client{line: l, timeout: cmp.Or(l.Timeout, timeoutDefault)}
	if c.endpoint, _ = parseURL(l.URL); c.endpoint.serial { // validated
		c.character = characterBits * time.Second / time.Duration(cmp.Or(l.Baud, baudDefault))
	}
	c.dial = c.connect
	return c
}

func (c *client) close() {
	if c.link != nil {
		_ = c.link.Close()
		c.link = nil
	}
}

// abort closes the link and discards what it has not delivered. After an ordinary close the kernel keeps
// retransmitting, and a write could reach the unit after its command has expired, or after a newer write.
func (c *client) abort() {
	if conn, ok := c.link.(*net.TCPConn); ok {
		_ = conn.SetLinger(0) // it fails only if the connection is closed already
	}
	c.close()
}

// read returns the data of count registers or bits.
func (c *client) read(ctx context.Context, unit byte, t table, address, count int) ([]byte, error) {
	size := 2 * count
	if t.bits() {
		size = (count + 7) / 8
	}
	request := requestOf(byte(t), address, count)
	reused := c.link != nil
	response, _, err := c.exchange(ctx, unit, request, []byte{byte(t), byte(size)}, 2+size)
	if reused && errors.Is(err, errClosed) { // devices close idle connections, and reading twice does no harm
		response, _, err = c.exchange(ctx, unit, request, []byte{byte(t), byte(size)}, 2+size)
	}
	if err != nil {
		return nil, err
	}
	return response[2:], nil
}

// write sends a request once, and reports whether it may have reached the unit.
func (c *client) write(ctx context.Context, unit byte, request []byte) (sent bool, err error) {
	if c.link != nil && !c.endpoint.serial && c.drain(time.Now()) != nil {
		c.close() // the request must not go into a connection that the device has closed
	}
	response := request[:5]
	if request[0] == maskRegister {
		response = request
	}
	_, sent, err = c.exchange(ctx, unit, request, response, len(response))
	return sent, err
}

func requestOf(function byte, address, value int) []byte {
	return []byte{function, byte(address >> 8), byte(address), byte(value >> 8), byte(value)}
}

// exchange sends a request, and returns the response that has the given prefix and size.
func (c *client) exchange(
	ctx context.Context, unit byte, request, prefix []byte, size int,
) (response []byte, sent bool, err error) {
	if err := c.prepare(ctx, unit); err != nil {
		return nil, false, unsentError{err}
	}
	l := c.link
	c.setDeadline(len(request) + size)
	c.requests++
	want := expectation{unit, prefix, size}
	if c.endpoint.rtu { // it outlasts ctx, or the next master on the line would receive the response
		response, err = exchangeRTU(l, request, want, &c.echo)
		if errors.Is(err, errAmbiguous) {
			if err = nil; !c.confirm(unit) {
				err = errTimeout
			}
		}
	} else {
		defer context.AfterFunc(ctx, func() { _ = l.SetDeadline(time.Now()) })()
		c.transaction++
		response, err = exchangeTCP(l, c.transaction, request, want, &c.echo)
	}
	c.proven = c.proven || err == nil
	switch {
	case err == nil && response[0]&exceptionFlag != 0:
		return nil, true, exception(response[1])
	case err == nil:
		return response, true, nil
	case timedOut(err), errors.Is(err, errTimeout):
		err = errTimeout
	case !errors.Is(err, errGarbled) && !errors.Is(err, errNotTCP) && !errors.Is(err, errTruncated):
		c.abort()
		return nil, true, errClosed
	}
	if c.endpoint.rtu {
		c.expectLate(unit)
	}
	warming := errors.Is(err, errTimeout) && request[0] < writeCoil && c.young()
	if !c.endpoint.serial && !warming {
		c.abort() // a device that has restarted may never reset the connection
	}
	return nil, true, err
}

// setDeadline allows for the timeout, and for the transmission of a request and its response.
func (c *client) setDeadline(pduBytes int) {
	transmission := time.Duration(pduBytes+2*rtuOverhead) * c.character
	_ = c.link.SetDeadline(time.Now().Add(c.timeout + transmission)) // if it fails, so does the write
}

// prepare connects, and waits until a request may be sent.
func (c *client) prepare(ctx context.Context, unit byte) error {
	if c.link == nil {
		if err := c.open(ctx); err != nil {
			return err
		}
	}
	wait.Sleep(ctx, max(c.line.Pause, time.Until(c.quietUntil), time.Until(c.lateUntil[unit])))
	if c.endpoint.rtu && ctx.Err() == nil {
		if err := c.drain(time.Now().Add(c.timeout + rtuBytesMax*c.character)); err != nil {
			c.close()
			return err
		}
	}
	return ctx.Err()
}

func (c *client) open(ctx context.Context) error {
	l, err := c.dial(ctx)
	if err != nil {
		return err
	}
	c.link, c.openedAt, c.proven = l, time.Now(), false
	if c.endpoint.rtu {
		c.echo = echoUnknown // the adapter may have been replaced
	}
	return nil
}

func (c *client) connect(ctx context.Context) (link, error) {
	if c.endpoint.serial {
		return openSerial(c.endpoint.address, c.line)
	}
	conn, err := (&net.Dialer{Timeout: c.timeout}).DialContext(ctx, "tcp", c.endpoint.address)
	if err != nil {
		return nil, err
	}
	return conn.(*net.TCPConn), nil
}

// drain discards input until the link is silent for the gap between two frames. It fails if input continues after
// limit. It reads without waiting, because on a busy machine a short deadline can pass before a read has begun.
func (c *client) drain(limit time.Time) error {
	raw, err := c.link.SyscallConn()
	var discarded [4096]byte
	for err == nil {
		time.Sleep(max(frameGapMin, c.character*7/2))
		var n int
		var readErr error
		err = raw.Control(func(fd uintptr) { n, readErr = syscall.Read(int(fd), discarded[:]) })
		switch {
		case errors.Is(readErr, syscall.EAGAIN):
			return nil
		case n <= 0:
			return errClosed
		case time.Now().After(limit):
			return errNoise
		}
	}
	return errClosed
}
