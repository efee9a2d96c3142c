package modbus

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// wire is a link on simulated time. It delivers one byte per read.
type wire struct {
	rtu, echoes bool
	respond     func(request []byte, age time.Duration) []byte // nil for silence
	requests    []string

	empty            *os.File // what drain reads
	opened, deadline time.Time
	pending          []byte
}

func (w *wire) client(t *testing.T, url string) *client {
	r, other, err := os.Pipe()
	must(t, err)
	t.Cleanup(func() { _, _ = r.Close(), other.Close() })
	c := newClient(&Line{URL: url})
	w.empty, w.rtu = r, c.endpoint.rtu
	c.dial = func(context.Context) (link, error) { w.opened = time.Now(); return w, nil }
	return c
}

func (w *wire) Close() error                          { w.pending = nil; return nil }
func (w *wire) SyscallConn() (syscall.RawConn, error) { return w.empty.SyscallConn() }
func (w *wire) SetDeadline(at time.Time) error        { w.deadline = at; return nil }

func (w *wire) Write(frame []byte) (int, error) {
	if w.pending = nil; w.echoes {
		w.pending = bytes.Clone(frame)
	}
	header, request := frame[:7], frame[7:]
	if w.rtu {
		header, request = frame[:1], frame[1:len(frame)-2]
	}
	w.requests = append(w.requests, fmt.Sprintf("%x", request))
	if pdu := w.respond(request, time.Since(w.opened)); pdu != nil {
		response := append(bytes.Clone(header), pdu...)
		if w.rtu {
			response = binary.LittleEndian.AppendUint16(response, crc(response))
		} else {
			response[5] = byte(1 + len(pdu))
		}
		w.pending = append(w.pending, response...)
	}
	return len(frame), nil
}

func (w *wire) Read(p []byte) (int, error) {
	if len(w.pending) == 0 {
		time.Sleep(time.Until(w.deadline))
		return 0, os.ErrDeadlineExceeded
	}
	p[0], w.pending = w.pending[0], w.pending[1:]
	return 1, nil
}

var lineURLs = []string{"rtu:///dev/test", "rtu+tcp://test", "tcp://test"}

func healthy(request []byte, _ time.Duration) []byte {
	if request[0] >= writeCoil {
		return request[:5]
	}
	return addresses(request)
}

func dead([]byte, time.Duration) []byte { return nil }

func TestWriteSucceedsOnlyIfTheUnitResponds(t *testing.T) {
	// The first 8 bytes of the last request are also its response.
	multiple := requestOf(writeRegisters, 0, 1)
	for address := 0; byte(crc(append([]byte{1}, multiple...))) != 2; address++ {
		multiple = requestOf(writeRegisters, address, 1)
	}
	multiple = append(multiple, 2, byte(crc(append([]byte{1}, multiple...))>>8), 0)
	for _, url := range lineURLs[:2] {
		for _, request := range [][]byte{requestOf(writeCoil, 1, 0xFF00), requestOf(writeRegister, 1, 5), multiple} {
			for variant := range 8 {
				echoes, connected, polled := variant&1 != 0, variant&2 != 0, variant&4 != 0
				synctest.Test(t, func(t *testing.T) {
					w := &wire{echoes: echoes, respond: healthy}
					c := w.client(t, url)
					if polled {
						_, err := c.read(t.Context(), 1, holdingRegisters, 7, 1)
						must(t, err)
					}
					if !connected {
						w.respond = dead
					}
					_, err := c.write(t.Context(), 1, request)
					sent := strings.Count(strings.Join(w.requests, " "), fmt.Sprintf("%x", request))
					if (err == nil) != connected || sent != 1 {
						t.Errorf("%s, %x, variant %03b: sent %d times: %v", url, request, variant, sent, err)
					}
				})
			}
		}
	}
}

func TestEchoOfAReadIsNotData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &wire{echoes: true, respond: dead}
		c := w.client(t, lineURLs[0])
		for range 2 { // this request is a valid response with three bytes
			_, err := c.read(t.Context(), 1, coils, 0x0300, 24)
			equal(t, fmt.Sprint(err), errTimeout.Error())
		}
		w.respond = func([]byte, time.Duration) []byte { return []byte{1, 3, 7, 8, 9} }
		data, err := c.read(t.Context(), 1, coils, 0x0300, 24)
		must(t, err)
		equal(t, data, []byte{7, 8, 9})
	})
}

func TestEchoingConverterAtATCPURLConfirmsNoWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := (&wire{echoes: true, respond: dead}).client(t, "tcp://test")
		_, readErr := c.read(t.Context(), 1, holdingRegisters, 0, 1)
		_, writeErr := c.write(t.Context(), 1, requestOf(writeRegister, 1, 5))
		equal(t, fmt.Sprint(readErr, writeErr), fmt.Sprint(errNotTCP, errNotTCP))
	})
}

// poll returns the values of a poll, with "-" for a bad one.
func poll(t *testing.T, u *unit, c *client) string {
	samples, silent := u.read(t.Context(), c)
	var values []string
	for _, s := range samples {
		if values = append(values, s.Value.String()); s.Err != nil {
			values[len(values)-1] = "-"
		}
	}
	if silent != nil {
		values = append(values, "offline")
	}
	return strings.Join(values, " ")
}

func TestPollSurvivesFaults(t *testing.T) {
	type responder = func([]byte, time.Duration) []byte
	first := func(n int, response ...byte) responder {
		return func(request []byte, _ time.Duration) []byte {
			if n--; n >= 0 {
				return response
			}
			return addresses(request)
		}
	}
	at := func(address byte, response ...byte) responder {
		return func(request []byte, _ time.Duration) []byte {
			if request[2] <= address && address < request[2]+request[4] {
				return response
			}
			return addresses(request)
		}
	}
	slow := func(request []byte, age time.Duration) []byte {
		if age < 1500*time.Millisecond {
			return nil
		}
		return addresses(request)
	}
	file := mapFile(t, "name,table,address\na,holding,0\nb,holding,100\nc,holding,101\nd,holding,102\ne,holding,200")
	for _, url := range lineURLs {
		for name, c := range map[string]struct {
			respond responder
			want    string
		}{
			"lost frames":      {first(2), "0 100 101 102 200"},
			"busy":             {first(2, 0x83, 6), "0 100 101 102 200"},
			"slow start":       {slow, "0 100 101 102 200"},
			"silent first":     {at(0), "- 100 101 102 200"},
			"silent neighbour": {at(101), "0 100 - 102 200"},
			"device failure":   {at(101, 0x83, 4), "0 100 - 102 200"},
			"dead":             {dead, "- - - - - offline"},
		} {
			synctest.Test(t, func(t *testing.T) {
				u, err := newUnit(Unit{Map: file})
				must(t, err)
				client := (&wire{respond: c.respond}).client(t, url)
				for i := range 3 {
					if got := poll(t, u, client); got != c.want {
						t.Errorf("%s, %s, poll %d: got %s, want %s", url, name, i, got, c.want)
					}
					time.Sleep(15 * time.Minute)
				}
			})
		}
	}
}

func TestFaultsCostTheLineFewRequests(t *testing.T) {
	file := mapFile(t, "name,table,address\na,holding,0\nb,holding,1\nc,holding,100")
	synctest.Test(t, func(t *testing.T) {
		u, err := newUnit(Unit{Map: file, Interval: time.Second})
		must(t, err)
		w := &wire{respond: dead}
		c := w.client(t, lineURLs[0])
		for _, want := range []int{readAttempts + witnesses, 1, 1} {
			w.requests = nil
			equal(t, []any{poll(t, u, c), len(w.requests)}, []any{"- - - offline", want})
		}
		w.respond = healthy
		equal(t, poll(t, u, c), "0 1 100")
		equal(t, w.requests[len(w.requests)-2:], []string{"0300000002", "0300640001"}) // the outage split nothing

		w.requests, w.respond = nil, func(request []byte, _ time.Duration) []byte {
			if request[2] == 100 {
				return nil
			}
			return addresses(request)
		}
		for range 100 {
			equal(t, poll(t, u, c), "0 1 -")
			time.Sleep(time.Second)
		}
		if n := strings.Count(strings.Join(w.requests, " "), "0300640001"); n > 12 {
			t.Errorf("the silent register got %d requests in 100 polls", n)
		}
		w.respond = healthy
		time.Sleep(backoffMax)
		equal(t, poll(t, u, c), "0 1 100")
	})
}

func TestRetryFreesTheLineAndKeepsEarlierTimes(t *testing.T) {
	file := mapFile(t, "name,table,address\na,holding,0\nb,holding,100\nc,holding,200")
	synctest.Test(t, func(t *testing.T) {
		u, err := newUnit(Unit{Map: file})
		must(t, err)
		w := &wire{}
		w.respond = func(request []byte, _ time.Duration) []byte {
			if len(w.requests) == 2 {
				return nil
			}
			return addresses(request)
		}
		c, began, free := w.client(t, lineURLs[0]), time.Now(), time.Duration(0)
		c.idle = func(until time.Time) { free += max(0, time.Until(until)) }
		samples, _ := u.read(t.Context(), c)
		equal(t, free, lateTimeouts*c.timeout) // the first response to b may still arrive, and would fit c
		equal(t, samples[0].at.Sub(began).Round(time.Second), time.Duration(0))
	})
}
