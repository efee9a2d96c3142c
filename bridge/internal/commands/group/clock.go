package group

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/internal/state"
	"sluice/core/devicemsg"
	"sluice/core/inventory"
	"sluice/core/systopic"
	"sluice/core/topiclog"
)

const (
	// clockPollInterval is how often the end of the presence topic is looked up while the time is needed.
	clockPollInterval = 2 * time.Second
	// clockTolerance is the precision of the estimate. Within it, the host's clock is used.
	clockTolerance = 20 * time.Second
)

// errNoGateway means that the clock cannot be verified. An outage is its usual cause, and a clock that is ahead a rare
// one.
var errNoGateway = errors.New("no gateway with commands.enabled was reporting: check the gateways, and if they are " +
	"running, the time on the bridge's host")

// clock estimates the core's time, by which commands expire. The core stamps the records of the presence topic, so one
// that appears between two polls gives its time.
type clock struct {
	state *state.State
	wall  func() time.Time

	polling sync.Mutex // guards the fields up to mu
	polled  time.Time
	topicID [16]byte
	end     int64
	err     error

	mu       sync.Mutex
	core, at time.Time // the estimate, and the monotonic time at which it was right
}

// Now returns the core's time. With an error, the time is only a guess.
func (s *Sender) Now(ctx context.Context) (time.Time, error) {
	kafka, err := s.kafka()
	if err == nil {
		err = s.clock.verify(ctx, kafka)
	}
	return s.clock.now(), err
}

// Time is Now by the last estimate, without a request.
func (s *Sender) Time() time.Time { return s.clock.now() }

func (c *clock) now() time.Time { return c.wall().Add(-c.ahead()).UTC().Truncate(time.Millisecond) }

// ahead returns the error of the host's clock, or 0 if it is right or unknown.
func (c *clock) ahead() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if d := c.wall().Round(0).Sub(c.core) - time.Since(c.at); !c.at.IsZero() && d.Abs() > clockTolerance {
		return d
	}
	return 0
}

func (c *clock) problem() error {
	if d := c.ahead(); d != 0 {
		return fmt.Errorf("the bridge's clock differs from the core's by %v, so commands use the core's: "+
			"synchronise both hosts with NTP", d.Abs().Round(time.Minute))
	}
	return nil
}

func (c *clock) verify(ctx context.Context, kafka *kgo.Client) error {
	c.polling.Lock()
	defer c.polling.Unlock()
	if time.Since(c.polled) < clockPollInterval {
		return c.err
	}
	if c.err = c.poll(ctx, kafka); c.err != nil {
		c.polled, c.end = time.Now(), 0
		return c.err
	}
	if !c.at.IsZero() {
		return nil
	}
	// A clock that is ahead by more than the interval of heartbeats makes all gateways look silent.
	var gateways map[string]string
	c.err = c.state.Presence(ctx, func(p *inventory.PresenceLog) { gateways = p.Gateways(c.wall()) })
	if c.err == nil && !slices.Contains(slices.Collect(maps.Values(gateways)), string(devicemsg.Online)) {
		c.err = errNoGateway
	}
	return c.err
}

func (c *clock) poll(ctx context.Context, kafka *kgo.Client) error {
	began := time.Now()
	logs, err := topiclog.Describe(ctx, kafka, systopic.Presence)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return errNoGateway
	}
	var end int64
	var newest time.Time
	if err == nil {
		end, _, err = logs[0].Offset(ctx, -1)
	}
	if err == nil && end > 0 && end != c.end {
		err = logs[0].Scan(ctx, end-1, end, func(r *kgo.Record) { newest = r.Timestamp })
	}
	if err != nil {
		return fmt.Errorf("the core was unavailable: read topic %s: %w", systopic.Presence, err)
	}
	fresh := c.end > 0 && end > c.end && c.topicID == logs[0].TopicID && time.Since(c.polled) < clockTolerance/2
	c.polled, c.topicID, c.end = began, logs[0].TopicID, end
	if !newest.IsZero() && (fresh || newest.Sub(c.now()) > clockTolerance) { // any record is a lower limit
		c.mu.Lock()
		defer c.mu.Unlock()
		c.core, c.at = newest, time.Now()
	}
	return nil
}
