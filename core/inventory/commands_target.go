package inventory

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice/core/devicemsg"
	"sluice/core/hint"
)

// sparkplugProtocol is that of the nodes and devices that have a presence of their own, besides their connection's.
const sparkplugProtocol = "sparkplug"

// targets finds the connection that a name stands for.
type targets struct {
	presence *devicemsg.PresenceTable
	registry *Registry
	now      time.Time
	logins   map[string][]*Device // if not nil, it replaces the registry's search by login

	left []leftGateway // set by address
}

// address sets the gateway of a command, and replaces its device by the name that the gateway knows.
func (t *targets) address(n *NewCommand) (err error) {
	var fixed string
	if t.isConnection(n.Device) {
		fixed, err = t.fixedGateway(n.Device)
	} else {
		fixed, err = t.translate(n)
	}
	if err != nil {
		return err
	}
	return t.locate(n, fixed)
}

// carriedBy returns the devices whose readings come through a login.
func (t *targets) carriedBy(login string) (devices []Device) {
	if t.logins == nil {
		return t.registry.carriedBy(login)
	}
	for _, d := range t.logins[login] {
		devices = append(devices, *d)
	}
	return devices
}

// locate sets the gateway of a command for a name in presence. fixed is "" if the device roams.
func (t *targets) locate(n *NewCommand, fixed string) error {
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
	devices := t.carriedBy(n.Device)
	if p.Protocol == sparkplugProtocol {
		devices = t.registry.named(n.Device)
	}
	for _, d := range devices {
		if fixed == "" && len(d.Gateways) > 0 && !slices.Contains(d.Gateways, p.Gateway) {
			return ConflictError(fmt.Sprintf("the device %q is bound to the gateways %q, but %q is connected to %s",
				d.Name, d.Gateways, n.Device, p.Gateway))
		}
	}
	if n.Gateway, t.left = p.Gateway, nil; fixed == "" {
		t.left = t.otherGateways(n)
	}
	return nil
}

func errNotReported(device string) error {
	return hint.With(NotFoundError(fmt.Sprintf("no gateway has reported the device %q", device)),
		"list the devices with `sluice presence`; a gateway reports them only with commands.enabled: true; "+
			"if the device has not connected yet, specify its gateway (--gateway)")
}

// fixedGateway returns the gateway of a name in presence, or "" if it roams. If the name belongs to a polled unit, or
// to a device that was split by gateway, each further gateway has another device, whether or not that is online.
func (t *targets) fixedGateway(name string) (string, error) {
	gateways, fixed := map[string]bool{}, false
	for _, p := range t.presence.Everywhere(name, t.now) {
		gateways[p.Gateway], fixed = true, fixed || isPolled(p.Protocol)
	}
	for _, d := range t.carriedBy(name) {
		if d.Address.Gateway != "" {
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
			"or retire the devices that no longer exist; if a gateway was renamed, join them with "+
			"`sluice device merge NAME@NEW NAME@OLD`", strings.Join(all, ", "), name))
	default:
		return all[0], nil
	}
}

// isConnection reports whether a name is in presence, which takes precedence over the registry. The exception is a
// login that is also the name of a device whose new hardware has another login.
func (t *targets) isConnection(name string) bool {
	_, ok := t.presence.Device(name, t.now)
	return ok && !slices.ContainsFunc(t.registry.named(name), func(d Device) bool {
		return d.Name == name && !carries(name, &d) && slices.ContainsFunc(t.registry.Family(d.ID),
			func(member Device) bool { return !member.Replaces.IsZero() })
	})
}

// isOneDevice reports whether a name in presence means the same device at all gateways. A sender names the gateway
// above all where it does not: for polled units, and for hubs or devices that have the same login at each site.
func (t *targets) isOneDevice(name string) bool {
	if fixed, err := t.fixedGateway(name); fixed != "" || err != nil {
		return false
	}
	gateways := map[string]bool{}
	for _, d := range t.carriedBy(name) {
		for _, s := range d.Seen.Senders {
			if d.State != Retired && hasLogin(s, name) {
				gateways[cmp.Or(d.pool(), s.Gateway)] = true
			}
		}
	}
	return len(gateways) <= 1
}

// rootsOf returns the devices with a member that has a name somewhere and passes a test, by id. It describes no others,
// so that it takes only milliseconds for 100,000 devices.
func (g *Registry) rootsOf(name string, test func(*entry) bool) (out []Device) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.index.roots(g.index.scan(func(_, text string) bool { return strings.Contains(text, name) }), test)
}

func (x *index) roots(entries iter.Seq[*entry], test func(*entry) bool) (out []Device) {
	for e := range entries {
		if !e.Deleted && test(e) {
			out = append(out, x.describe(x.root(e)))
		}
	}
	slices.SortFunc(out, func(a, b Device) int { return strings.Compare(a.ID, b.ID) })
	return slices.CompactFunc(out, func(a, b Device) bool { return a.ID == b.ID })
}

// named returns the devices with a name in readings.
func (g *Registry) named(name string) []Device {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.index.roots(slices.Values(g.index.named(name)), func(*entry) bool { return true })
}

// carriedBy returns the devices whose readings come through a login.
func (g *Registry) carriedBy(login string) []Device {
	return slices.DeleteFunc(g.rootsOf(login, func(e *entry) bool { return carries(login, e.Device) }),
		func(d Device) bool { return !carries(login, &d) })
}

func carries(login string, d *Device) bool {
	return slices.ContainsFunc(d.Seen.Senders, func(s Sender) bool { return hasLogin(s, login) })
}

func hasLogin(s Sender, name string) bool {
	return name != "" && (s.User == name || s.Client == name)
}

// find returns the device with a name from the registry, if it has reported.
func (t *targets) find(name string) (Device, error) {
	switch d, err := t.registry.Find(name); {
	case errors.Is(err, ErrNotFound) || err == nil && len(d.Seen.Senders) == 0:
		return d, errNotReported(name)
	case err != nil:
		return d, ConflictError(err.Error())
	case d.Seen.Shared:
		return d, ConflictError(fmt.Sprintf("the measures of %q come through different connections: "+
			"use a name that `sluice presence` lists", name))
	case d.State == Conflicting:
		return d, ConflictError(fmt.Sprintf("the senders %v all report as the device %q: "+
			"separate them with `sluice device split`", d.Seen.Senders, name))
	default:
		return d, nil
	}
}

// connection returns a device's name in presence. fixed is its gateway if presence must not decide, because the same
// login also carries devices at other gateways. sibling names another device of the connection, if it is a hub.
func (t *targets) connection(d *Device) (login, fixed, sibling string) {
	s := d.Seen.Senders[0]
	login = s.Client
	if _, ok := t.presence.Device(s.User, t.now); ok {
		login = s.User
	}
	if d.Address.Gateway != "" {
		fixed = s.Gateway
	}
	for _, member := range t.registry.Family(d.ID) {
		p, _ := t.presence.Device(member.Address.Name, t.now)
		if p.Protocol == sparkplugProtocol && slices.Contains(member.Seen.Senders, s) {
			return p.Device, fixed, ""
		}
	}
	var foreign []string // gateways at which the login is another connection
	for _, other := range t.carriedBy(login) {
		for _, o := range other.Seen.Senders {
			switch {
			case other.ID == d.ID || other.State == Retired || !hasLogin(o, login):
			case o.Gateway != s.Gateway && !d.sharesPool(&other):
				foreign = append(foreign, o.Gateway)
			default:
				sibling = other.Name
			}
		}
	}
	if fixed == "" && (len(foreign) > 0 || isSharedSubscription(d.Seen.Pool)) {
		fixed = t.gatewayInPool(d, login, foreign)
	}
	return login, fixed, sibling
}

// otherClient returns the client that would get a device's commands instead of it, because they share a user, or "".
func (t *targets) otherClient(d *Device, login string) string {
	s := d.Seen.Senders[0]
	if user, _ := t.presence.Device(s.User, t.now); login == s.User && user.Client != s.Client {
		return user.Client
	}
	return ""
}

// translate replaces a name from the registry by that of the device's connection, and returns its fixed gateway.
func (t *targets) translate(n *NewCommand) (fixed string, err error) {
	d, err := t.find(n.Device)
	if err != nil {
		return "", err
	}
	s := d.Seen.Senders[0]
	login, fixed, sibling := t.connection(&d)
	switch other := t.otherClient(&d, login); {
	case d.State == Retired:
		return "", ConflictError(fmt.Sprintf("the device %q is retired: run `sluice device restore` first", n.Device))
	case other != "":
		return "", ConflictError(fmt.Sprintf("the device %q reported as the client %q, but commands for its user %q "+
			"go to the client %q: give each device its own user", n.Device, s.Client, s.User, other))
	case sibling != "" && n.Topic == "" && (n.Install == nil || n.Install.Target == ""):
		return "", invalid("the connection %q carries both %q and %q: give the MQTT topic on which it receives "+
			"commands for this device, or address the connection itself", login, n.Device, sibling)
	case login == "":
		return "", errNotReported(n.Device)
	}
	n.Device = login
	return fixed, nil
}
