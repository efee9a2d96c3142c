package simnet

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

const (
	latency     = 10 * time.Millisecond
	userTimeout = 2 * time.Second
)

// pair is a connection from host a to host b.
type pair struct {
	*testing.T
	net            *Network
	a, b           *Host
	client, server net.Conn
}

func withPair(t *testing.T, name string, test func(p pair)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := New(Options{
				Latency:      func(Write) time.Duration { return latency },
				UserTimeouts: map[uint16]time.Duration{1: userTimeout},
			})
			ctx, cancel := context.WithCancel(t.Context())
			defer time.Sleep(2 * retransmitEvery)
			defer cancel()
			go n.Run(ctx)
			p := pair{T: t, net: n, a: n.Host("10.0.0.1"), b: n.Host("10.0.0.2")}
			l, err := p.b.Listen("10.0.0.2:1")
			p.is(err, nil)
			p.client, err = p.a.Dial(ctx, "tcp", "10.0.0.2:1")
			p.is(err, nil)
			p.server, err = l.Accept()
			p.is(err, nil)
			test(p)
		})
	})
}

func (p pair) is(got, want error) {
	p.Helper()
	if !errors.Is(got, want) {
		p.Fatalf("got error %v, want %v", got, want)
	}
}

func (p pair) send(text string) {
	p.Helper()
	_, err := io.WriteString(p.client, text)
	p.is(err, nil)
}

// reads checks what arrives until the connection ends, and how it ends.
func (p pair) reads(c net.Conn, want string, end error) {
	p.Helper()
	got, err := io.ReadAll(c)
	if p.is(err, end); string(got) != want {
		p.Fatalf("read %q, want %q", got, want)
	}
}

func TestConnection(t *testing.T) {
	withPair(t, "delivers in order after the latency", func(p pair) {
		began := time.Now()
		p.send("one")
		p.send("two")
		p.is(p.client.Close(), nil)
		if p.reads(p.server, "onetwo", nil); time.Since(began) != latency {
			p.Errorf("took %v", time.Since(began))
		}
	})
	withPair(t, "retransmits after a cut, also for a closed sender", func(p pair) {
		p.net.options.UserTimeouts = nil
		heal := p.net.Cut(p.a, p.b)
		p.send("late")
		p.is(p.client.Close(), nil)
		p.is(p.server.SetReadDeadline(time.Now().Add(time.Second)), nil)
		p.reads(p.server, "", os.ErrDeadlineExceeded)
		heal()
		p.is(p.server.SetReadDeadline(time.Time{}), nil)
		p.reads(p.server, "late", nil)
	})
	withPair(t, "times out without acknowledgements", func(p pair) {
		p.net.Cut(p.b, p.a)
		p.send("arrives")
		p.is(p.server.SetReadDeadline(time.Now().Add(time.Second)), nil)
		p.reads(p.server, "arrives", os.ErrDeadlineExceeded)
		p.reads(p.client, "", syscall.ETIMEDOUT)
	})
	withPair(t, "a killed process closes and refuses", func(p pair) {
		p.b.CloseAll()
		p.reads(p.client, "", nil)
		_, err := p.a.Dial(p.Context(), "tcp", "10.0.0.2:1")
		p.is(err, syscall.ECONNREFUSED)
	})
	withPair(t, "a host without power is silent, and resets after its boot", func(p pair) {
		p.b.SetPower(false)
		ctx, cancel := context.WithTimeout(p.Context(), time.Second)
		defer cancel()
		_, err := p.a.Dial(ctx, "tcp", "10.0.0.2:1")
		p.is(err, context.DeadlineExceeded)
		p.b.SetPower(true)
		p.reads(p.client, "", syscall.ECONNRESET) // by a keepalive probe
	})
	withPair(t, "a reset reaches both ends", func(p pair) {
		p.a.Break(1, false)
		p.reads(p.client, "", syscall.ECONNRESET)
		p.reads(p.server, "", syscall.ECONNRESET)
	})
	withPair(t, "a forgotten connection carries nothing", func(p pair) {
		p.a.Break(1, true)
		p.send("lost")
		p.reads(p.server, "", syscall.ETIMEDOUT)
	})
}
