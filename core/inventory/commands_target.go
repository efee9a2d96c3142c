package inventory

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/devicemsg"
	"sluice/core/hint"
)

// polledProtocol is the protocol in the presence of units, which never roam.
const polledProtocol = "modbus"

// address sets the gateway of a command, and replaces its device by the name that the gateway knows. A name in presence
// takes precedence over those in the device registry. left are the other gateways of a device that roams.
func (*Dispatcher) address(ctx context.Context, kafka *kgo.Client, n *NewCommand) (left []string, err error) {
	presence := &PresenceLog{}
	if err := presence.Refresh(ctx, kafka); err != nil {
		return nil, withPermissionHint(fmt.Errorf("find the gateway of %q: %w", n.Device, err))
	}
	t := targets{presence: &presence.table, registry: New(Limits{}), now: time.Now()}
	// A sender with the permissions of an earlier release still reaches devices by their names in presence.
	if err := t.registry.Refresh(ctx, kafka); err != nil && !IsDenied(err) {
		return nil, fmt.Errorf("find the gateway of %q: %w", n.Device, err)
	}
	err = t.address(n)
	return t.left, err
}

// targets finds the connection that a name stands for.
type targets struct {
	presence *devicemsg.PresenceTable
	registry *Registry
	now      time.Time

	// These are set by address.
	devices []Device
	left    []string
}

func (t *targets) address(n *NewCommand) (err error) {
	var fixed string
	t.devices = t.registry.Select(nil)
	if _, ok := t.presence.Device(n.Device, t.now); ok && !t.isReplaced(n.Device) {
		fixed, err = t.fixedGateway(n.Device)
	} else {
		fixed, err = t.translate(n)
	}
	if err != nil {
		return err
	}
	p, _ := t.presence.Device(n.Device, t.now)
	for _, at := range t.presence.Everywhere(n.Device, t.now) {
		if at.Gateway == fixed {
			p = devicemsg.DevicePresence{Presence: at}
		}
	}
	switch {
	case p.Gateway == "" || fixed != "" && p.Gateway != fixed:
		return errNotReported(n.Device)
	case len(p.AlsoAt) > 0:
		return ConflictError(fmt.Sprintf("the device %q is online at the gateways %s and %s: name one of them",
			n.Device, p.Gateway, strings.Join(p.AlsoAt, ", ")))
	case !p.Commands:
		return ConflictError(fmt.Sprintf("the gateway %s of the device %q does not accept commands: "+
			"set commands.enabled in its configuration", p.Gateway, n.Device))
	}
	for _, d := range t.devices {
		if fixed == "" && len(d.Gateways) > 0 && !slices.Contains(d.Gateways, p.Gateway) && carries(n.Device, &d) {
			return ConflictError(fmt.Sprintf("the device %q is bound to the gateways %q, but %q is connected to %s",
				d.Name, d.Gateways, n.Device, p.Gateway))
		}
	}
	if n.Gateway, t.left = p.Gateway, nil; fixed == "" {
		t.left = leftGateways(t.presence.Everywhere(n.Device, t.now), p.Gateway)
	}
	return nil
}

func errNotReported(device string) error {
	return hint.With(NotFoundError(fmt.Sprintf("no gateway has reported the device %q", device)),
		"list the devices with `sluice presence`; if the device has not connected yet, specify its gateway (--gateway)")
}

// fixedGateway returns the gateway of a name in presence, or "" if it roams. If the name belongs to a polled unit, or
// to a device that was split by gateway, each further gateway has another device, whether or not that is online.
func (t *targets) fixedGateway(name string) (string, error) {
	gateways, fixed := map[string]bool{}, false
	for _, p := range t.presence.Everywhere(name, t.now) {
		gateways[p.Gateway], fixed = true, fixed || p.Protocol == polledProtocol
	}
	for _, d := range t.devices {
		if d.Address.Gateway != "" && carries(name, &d) {
			gateways[d.Seen.Senders[0].Gateway], fixed = true, true
		}
	}
	maps.DeleteFunc(gateways, func(gateway string, _ bool) bool {
		d, ok := t.registry.Device(Address{Name: name, Gateway: gateway}.ID())
		return len(gateways) > 1 && ok && (d.Deleted || d.State == Retired ||
			len(d.Seen.Senders) > 0 && d.Seen.Senders[0].Gateway != gateway) // replaced by a unit elsewhere
	})
	switch all := slices.Sorted(maps.Keys(gateways)); {
	case !fixed:
		return "", nil
	case len(all) > 1:
		return "", ConflictError(fmt.Sprintf("the gateways %s each have a device named %q: name one of them, "+
			"or retire the devices that no longer exist", strings.Join(all, ", "), name))
	default:
		return all[0], nil
	}
}

// isReplaced reports whether a login is also the name of a device whose new hardware has another login.
func (t *targets) isReplaced(name string) bool {
	return slices.ContainsFunc(t.devices, func(d Device) bool {
		return d.Name == name && !carries(name, &d) && slices.ContainsFunc(t.registry.Family(d.ID),
			func(member Device) bool { return !member.Replaces.IsZero() })
	})
}

func carries(login string, d *Device) bool {
	return slices.ContainsFunc(d.Seen.Senders, func(s Sender) bool { return hasLogin(s, login) })
}

func hasLogin(s Sender, name string) bool {
	return name != "" && (s.User == name || s.Client == name)
}

// translate replaces a name from the registry by that of the device's connection. It returns the device's gateway if
// presence must not decide, because the same login also carries devices at other gateways.
func (t *targets) translate(n *NewCommand) (fixed string, err error) {
	d, err := t.registry.Find(n.Device)
	switch {
	case errors.Is(err, ErrNotFound) || err == nil && len(d.Seen.Senders) == 0:
		return "", errNotReported(n.Device)
	case err != nil:
		return "", ConflictError(err.Error())
	case d.State == Retired:
		return "", ConflictError(fmt.Sprintf("the device %q is retired: run `sluice device restore` first", n.Device))
	case d.Seen.Shared:
		return "", ConflictError(fmt.Sprintf("the measures of %q come through different connections: "+
			"use a name that `sluice presence` lists", n.Device))
	case d.State == Conflicting:
		return "", ConflictError(fmt.Sprintf("the senders %v all report as the device %q: "+
			"separate them with `sluice device split`", d.Seen.Senders, n.Device))
	}
	s := d.Seen.Senders[0]
	login := s.Client
	if p, ok := t.presence.Device(s.User, t.now); ok {
		if login = s.User; p.Client != "" && p.Client != s.Client {
			return "", ConflictError(fmt.Sprintf("the device %q reported as the client %q, but commands for its user %q "+
				"go to the client %q: give each device its own user", n.Device, s.Client, s.User, p.Client))
		}
	}
	if d.Address.Gateway != "" {
		fixed = s.Gateway
	}
	for _, other := range t.devices {
		for _, o := range other.Seen.Senders {
			switch {
			case other.ID == d.ID || other.State == Retired || !hasLogin(o, login):
			case o.Gateway != s.Gateway:
				fixed = s.Gateway
			case n.Topic == "":
				return "", invalid("the connection %q carries both %q and %q: give the MQTT topic on which it receives "+
					"commands for this device, or address the connection itself", login, n.Device, other.Name)
			}
		}
	}
	if login == "" {
		return "", errNotReported(n.Device)
	}
	n.Device = login
	return fixed, nil
}
