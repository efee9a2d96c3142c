package gateway

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"sluice/core/wait"
)

// line is the uplink as a part of the process. It can be exchanged for one with other settings while the gateway serves.
type line struct {
	open      func(Config) (*forwarding, error)
	up        atomic.Pointer[forwarding]
	exchanges chan exchange
	config    Config
	pause     wait.Backoff  // before an uplink begins again that the disk had no room for
	released  chan struct{} // closed: it may send
	release   func()
}

// Bounds of the pause, which doubles from try to try.
const (
	pauseMin = time.Second
	pauseMax = time.Minute
)

type exchange struct {
	config Config
	done   chan error
}

// newLine returns nil when there is no core to forward to. On a full disk the uplink may begin later, when there is room. One that is held sends nothing before release: its settings may lead to somebody else's cluster, which would
// take the readings as well.
func newLine(c Config, held bool, open func(Config) (*forwarding, error)) (*line, error) {
	up, err := open(c)
	if up == nil || err != nil && !errors.Is(err, syscall.ENOSPC) {
		return nil, err
	}
	l := &line{open: open, exchanges: make(chan exchange), config: c, released: make(chan struct{})}
	l.release = sync.OnceFunc(func() { close(l.released) })
	if !held {
		l.release()
	}
	l.up.Store(up)
	return l, nil
}

// Run forwards until ctx ends. An uplink that has stopped because the disk is full begins again, for it is what makes room there.
func (l *line) Run(ctx context.Context) error {
	for {
		current, stop := context.WithCancel(ctx)
		done := make(chan error, 1)
		began := time.Now()
		go func() {
			select {
			case <-l.released:
			case <-current.Done(): // Run then only closes what is open
			}
			done <- l.up.Load().Run(current)
		}()
		select {
		case err := <-done:
			stop()
			if !errors.Is(err, syscall.ENOSPC) {
				return err
			}
			if time.Since(began) > pauseMax {
				l.pause = 0
			}
			if l.again(ctx, err); ctx.Err() != nil {
				return nil
			}
		case x := <-l.exchanges:
			stop()
			<-done // its error is one of the old settings; what it has not confirmed is on disk
			up, err := l.open(x.config)
			x.done <- err
			if err != nil { // the process goes on with other settings as a whole
				<-ctx.Done()
				return nil
			}
			l.config = x.config
			l.up.Store(up)
		}
	}
}

// again opens the uplink anew when there is room.
func (l *line) again(ctx context.Context, err error) {
	for err != nil {
		l.up.Load().logger.Error("the disk is full; the uplink has stopped and will retry", "error", err)
		c, answer := l.config, make(chan error, 1)
		select {
		case <-time.After(l.pause.Next(pauseMin, pauseMax)):
		case x := <-l.exchanges:
			c, answer = x.config, x.done
		case <-ctx.Done():
			return
		}
		var up *forwarding
		if up, err = l.open(c); err == nil {
			l.config = c
			l.up.Store(up)
		}
		answer <- err
	}
}

// exchange ends the uplink and begins one with other settings. After an error there is none, and the process must be restarted.
func (l *line) exchange(ctx context.Context, c Config) error {
	x := exchange{c, make(chan error, 1)}
	select {
	case l.exchanges <- x:
		return <-x.done
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l *line) alarm() string { return l.up.Load().alarm() }

// WritePrometheus writes the uplink's metrics.
func (l *line) WritePrometheus(w io.Writer) { l.up.Load().WritePrometheus(w) }

// Status is what /status shows of the uplink.
func (l *line) Status() any { return l.up.Load().Status() }
