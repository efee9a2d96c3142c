package sim

import (
	"bytes"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/cmd/internal/sim/simnet"
)

func hostsOf(machines ...*machine) (hosts []*simnet.Host) {
	for _, m := range machines {
		hosts = append(hosts, m.host)
	}
	return hosts
}

// cut drops the packets from some hosts to others, and optionally those in the other direction.
func (w *world) cut(from, to []*simnet.Host, bothWays bool) (heal func()) {
	var heals []func()
	for _, a := range from {
		for _, b := range to {
			if heals = append(heals, w.net.Cut(a, b)); bothWays {
				heals = append(heals, w.net.Cut(b, a))
			}
		}
	}
	return func() {
		for _, heal := range heals {
			heal()
		}
	}
}

// isolate cuts the target off from all other hosts.
func (f *fault) isolate() {
	all := slices.Concat(hostsOf(f.nodes...), f.clients, f.gatewayHosts())
	defer f.cut(hostsOf(f.target), all, true)()
	f.hold()
}

// separate cuts the target off from the nodes. Clients still reach it.
func (f *fault) separate() {
	defer f.cut(hostsOf(f.target), hostsOf(f.nodes...), true)()
	f.hold()
}

func (f *fault) oneWay() {
	from, to := hostsOf(f.target), hostsOf(f.nodes...)
	if f.chance(0.5) {
		from, to = to, from
	}
	defer f.cut(from, to, false)()
	f.hold()
}

// cutLink cuts the target off from one node, in one direction or both.
func (f *fault) cutLink() {
	if len(f.nodes) == 1 && f.target == f.nodes[0] {
		return
	}
	ends := shuffled(f.world, []*machine{f.target, f.otherNode(f.target)})
	defer f.cut(hostsOf(ends[0]), hostsOf(ends[1]), f.chance(0.6))()
	f.hold()
}

// cutController cuts the link between the controller and another node for long enough to fence that node, which still
// leads its shards.
func (f *fault) cutController() {
	controller := f.leaders["0"]
	f.target = f.otherNode(controller)
	defer f.cut(hostsOf(controller), hostsOf(f.target), true)()
	f.sleep(f.between(4*time.Second, 6*time.Second))
}

// split divides nodes and clients into two sides.
func (f *fault) split() {
	var sides [2][]*simnet.Host
	for i, h := range slices.Concat(shuffled(f.world, hostsOf(f.nodes...)), shuffled(f.world, f.clients)) {
		sides[i%2] = append(sides[i%2], h)
	}
	defer f.cut(sides[0], sides[1], true)()
	f.sleep(f.duration)
}

// cutClients loses the target's responses to clients and to the gateway, or their requests too.
func (f *fault) cutClients() {
	clients := slices.Concat(f.clients, f.gatewayHosts())
	defer f.cut(hostsOf(f.target), clients, f.chance(0.3))()
	f.sleep(f.duration)
}

func (f *fault) slowLink() {
	by := f.scaled(10*time.Millisecond, 400*time.Millisecond)
	f.target.latency += by
	f.hold()
	f.target.latency -= by
}

// narrowLink lets heartbeats through, while entries take up to seconds.
func (f *fault) narrowLink() {
	f.target.bytesPerSecond = pick(f.world, 1000, 4000, 16_000)
	if f.replicated != nil && f.target.id != 0 {
		f.sleep(f.duration) // not as the last fault: no standby can read the gateway's topic through this link
	} else {
		f.hold()
	}
	f.target.bytesPerSecond = 0
}

func (f *fault) reset() { f.target.host.Break(pick(f.world, 0.2, 1), false) }

func (f *fault) halfOpen() { f.target.host.Break(pick(f.world, 0.2, 1), true) }

// delayedKeys are the Kafka requests that do the most harm when they are late.
var delayedKeys = []kmsg.Key{
	kmsg.EndTxn, kmsg.EndTxn, kmsg.Produce, kmsg.Produce, kmsg.AddPartitionsToTxn, kmsg.TxnOffsetCommit,
	kmsg.InitProducerID, kmsg.OffsetCommit, kmsg.SyncGroup, kmsg.ConsumerGroupHeartbeat, kmsg.ShareAcknowledge,
}

// delayRequests holds back a few single messages, so that their retries overtake them.
func (f *fault) delayRequests() {
	var armed []*delay
	for range 1 + f.rand.IntN(6) {
		key, share, request := int16(pick(f.world, delayedKeys...)), pick(f.world, 0.05, 0.5), f.chance(0.5)
		armed = append(armed, &delay{by: f.between(500*time.Millisecond, 4*time.Second), matches: pick(f.world,
			func(w simnet.Write) bool { return apiKey(w) == key },
			func(w simnet.Write) bool { return w.Port == kafkaPort && !w.Request && f.chance(share) },
			func(w simnet.Write) bool { return w.Port == nodePort && w.Request == request && f.chance(share/10) },
		)})
	}
	f.arm(armed...)
}

// delayMarker holds back a request with transaction markers until the coordinator, which waits for 10 seconds, has sent
// them again.
func (f *fault) delayMarker() {
	f.arm(&delay{by: f.between(10*time.Second, 12*time.Second), matches: func(w simnet.Write) bool {
		return w.Port == nodePort && bytes.Contains(w.Data, []byte("transaction markers"))
	}})
}

// arm lets each delay catch one write during the fault.
func (f *fault) arm(armed ...*delay) {
	f.delays = append(f.delays, armed...)
	f.sleep(f.duration)
	f.delays = slices.DeleteFunc(f.delays, func(d *delay) bool { return slices.Contains(armed, d) })
}
