package inventory

import (
	"slices"
	"strings"

	"sluice/core/devicemsg"
	"sluice/core/payload"
)

// pooledMax limits the memberships of gateways in pools that are remembered. They come from headers.
const pooledMax = 100_000

// membership says that a gateway has sent messages as a member of a pool.
type membership struct{ gateway, pool string }

// notePool remembers the pool of a message's gateway.
func (x *index) notePool(in *message) {
	if m := (membership{in.sender.Gateway, in.pool}); in.pool != "" && !x.pooled[m] && len(x.pooled) < pooledMax {
		x.pooled[m] = true
	}
}

// isSender reports whether a message comes from a known sender, possibly through another gateway of its pool.
func (x *index) isSender(in *message, known Sender) bool {
	s := in.sender
	switch {
	case s == known:
		return true
	case !x.pooled[membership{known.Gateway, in.pool}]:
		return false
	case isSharedSubscription(in.pool): // the client is the name that each gateway has for its source
		return true
	case in.pool == payload.PoolRoaming && s.User == "": // hubs at different sites often have one client id
		return false
	}
	return s.User == known.User && s.Client == known.Client
}

// indexOfSender returns the position of a message's sender in a list, or -1.
func (x *index) indexOfSender(in *message, senders []Sender) int {
	return slices.IndexFunc(senders, func(known Sender) bool { return x.isSender(in, known) })
}

func isSharedSubscription(pool string) bool { return strings.HasPrefix(pool, payload.PoolShared) }

// pool returns the pool of a device's gateway, if its members share an address or a subscription.
func (d *Device) pool() string {
	if d.Seen.Pool == payload.PoolRoaming {
		return ""
	}
	return d.Seen.Pool
}

func (d *Device) sharesPool(other *Device) bool { return d.pool() != "" && d.pool() == other.pool() }

// gatewayInPool returns the gateway through which a device last reported. If its login is not online there, it returns
// another gateway of its pool at which it is.
func (t *targets) gatewayInPool(d *Device, login string, foreign []string) string {
	own := d.Seen.Senders[0].Gateway
	var online []string
	for _, p := range t.presence.Everywhere(login, t.now) {
		if p.State == devicemsg.Online && !slices.Contains(foreign, p.Gateway) {
			online = append(online, p.Gateway)
		}
	}
	if d.pool() == "" || len(online) == 0 || slices.Contains(online, own) {
		return own
	}
	return slices.Min(online)
}
