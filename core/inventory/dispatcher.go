package inventory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/devicemsg"
	"sluice/core/hint"
	"sluice/core/topiclog"
)

// Dispatcher sends commands to devices, and finds their commands and presence, by any of their names. It keeps copies
// of presence and of the registry, and each call reads only what is new. A call does that with its own client, so
// callers with different permissions can share a Dispatcher. The zero value is ready, and safe for concurrent use.
type Dispatcher struct {
	// Registry is a copy to share with others. If it is nil, the first call creates one.
	Registry *Registry

	mu           ioLock
	presence     PresenceLog
	presenceRead time.Time // zero while the copy may be incomplete
}

// ReadPresence calls read with the copy of presence, which is at most maxAge old. read must not use the Dispatcher.
func (d *Dispatcher) ReadPresence(
	ctx context.Context, kafka *kgo.Client, maxAge time.Duration, read func(*PresenceLog),
) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Since(d.presenceRead) >= maxAge {
		if _, err := d.readPresence(ctx, kafka); err != nil {
			return err
		}
	}
	read(&d.presence)
	return nil
}

// readPresence returns targets with an empty registry. They are valid while the caller holds the lock.
func (d *Dispatcher) readPresence(ctx context.Context, kafka *kgo.Client) (*targets, error) {
	for _, p := range d.presence.tail.positions {
		p.done = topiclog.Position{} // only a fetch shows that this client may read the topic
	}
	err := d.presence.Refresh(ctx, kafka)
	if err == nil {
		d.presenceRead = time.Now()
	} else if !IsDenied(err) {
		d.presenceRead = time.Time{}
	}
	return &targets{presence: &d.presence.table, registry: New(Limits{}), now: time.Now()}, err
}

// readRegistry gives targets the registry. A client that may not read it still has the names in presence.
func (d *Dispatcher) readRegistry(ctx context.Context, kafka *kgo.Client, t *targets) error {
	d.Registry = cmp.Or(d.Registry, t.registry)
	t.registry = New(Limits{})
	d.Registry.io.Lock()
	defer d.Registry.io.Unlock()
	switch err := d.Registry.read(ctx, kafka); {
	case err == nil:
		t.registry = d.Registry
	case !IsDenied(err):
		return err
	}
	return nil
}

// route sets the gateway of a command unless it has one, and then replaces its device by the name that the gateway
// knows. left are the other gateways of a device that roams.
func (d *Dispatcher) route(
	ctx context.Context, kafka *kgo.Client, n *NewCommand,
) (left []leftGateway, warnings []string, err error) {
	named := n.Gateway != ""
	if named && (n.Unordered || n.Device == devicemsg.GatewayDevice) {
		return nil, nil, nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	t, err := d.readPresence(ctx, kafka)
	if err == nil && (!named || len(t.otherGateways(n)) > 0) {
		err = d.readRegistry(ctx, kafka, t)
	}
	switch {
	case named && IsDenied(err):
		return nil, []string{unorderedWarning + err.Error()}, nil
	case named && err != nil:
		return nil, nil, hint.With(fmt.Errorf("find the other gateways of %q: %w", n.Device, err), unorderedHint)
	case err != nil:
		return nil, nil, withPermissionHint(fmt.Errorf("find the gateway of %q: %w", n.Device, err))
	case named && t.isOneDevice(n.Device):
		return t.otherGateways(n), nil, nil
	case named:
		return nil, nil, nil
	}
	if err := t.address(n); err != nil || n.Unordered {
		return nil, nil, err
	}
	return t.left, nil, nil
}

// Presence returns the presence of the connection that carries a device, given by any name that Registry.Find accepts.
func (d *Dispatcher) Presence(ctx context.Context, kafka *kgo.Client, name string) (DevicePresence, error) {
	p, _, err := d.connection(ctx, kafka, name)
	return p, err
}

// connection also reports whether the device has only this gateway.
func (d *Dispatcher) connection(
	ctx context.Context, kafka *kgo.Client, name string,
) (p DevicePresence, fixed bool, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	t, err := d.readPresence(ctx, kafka)
	if err == nil {
		err = d.readRegistry(ctx, kafka, t)
	}
	if err != nil {
		return p, false, err
	}
	login, gateway := name, ""
	if !t.isConnection(name) {
		device, err := t.find(name)
		if err != nil {
			return p, false, err
		}
		login, gateway, _ = t.connection(&device)
	}
	p, ok := d.presence.Device(login, t.now)
	if gateway != "" {
		p, ok = d.presence.DeviceAt(login, gateway, t.now)
	}
	if !ok {
		return p, false, errNotReported(name)
	}
	return p, gateway != "", nil
}

// Commands reads the commands that a query selects. Its Device also selects those for the connection that carries the
// device, including the commands for other devices behind the same hub.
func (d *Dispatcher) Commands(ctx context.Context, kafka *kgo.Client, q CommandQuery) (*CommandLog, error) {
	l := NewCommandLog(q)
	if q.Device != "" {
		switch p, fixed, err := d.connection(ctx, kafka, q.Device); {
		case err == nil && fixed:
			l.narrowed.connection, l.narrowed.gateway = p.Device, p.Gateway
		case err == nil:
			l.narrowed.connection = p.Device
		case !IsDenied(err) && !errors.As(err, new(NotFoundError)): // a command may wait for a device that is unknown
			return l, err
		}
	}
	return l, l.Refresh(ctx, kafka)
}
