package chaos

import (
	"fmt"
	"slices"
	"strconv"
	"time"
)

const (
	// transitMax is how long after its expiry a command that was sent in time may reach its device.
	transitMax = time.Second
	// commandViolationsMax limits the violations that a report lists.
	commandViolationsMax = 20
)

// commandHistory is what happened to the commands of a run. All times are by the clock of the run's process.
type commandHistory struct {
	sent       []sentCommand // by number, which is also the payload
	deliveries []delivery    // in order
	states     []commandState
	faults     []commandFault
	stalled    func(from, to time.Time) time.Duration // for how long the machine stood still; may be nil
}

type sentCommand struct {
	id, device  string
	at, expires time.Time
	acked       bool
	offset      int64 // -1 if it is not in the topic
}

type delivery struct {
	device, id, payload string
	at                  time.Time
}

type commandState struct {
	ID, State, Response string
	Final               bool
}

type commandFault struct {
	kind     Kind
	from, to time.Time
}

// CommandVerdict is the outcome of the commands of a run.
type CommandVerdict struct {
	Sent       int            `json:"sent"`
	Deliveries int            `json:"deliveries"`
	Repeats    int            `json:"repeats"`
	States     map[string]int `json:"final_states"`
	// Unreported commands have no final state because a fault destroyed the gateway's data. Senders see them as expired
	// or unknown.
	Unreported int      `json:"unreported"`
	Violations []string `json:"violations"`
}

func (v *CommandVerdict) violate(format string, args ...any) {
	if len(v.Violations) < commandViolationsMax {
		v.Violations = append(v.Violations, fmt.Sprintf(format, args...))
	}
}

// during reports whether a fault of one of the kinds touched the life of a command. The margin covers the time that a
// fault takes to prepare, such as the age of a restored backup.
func (h *commandHistory) during(c *sentCommand, kinds ...Kind) bool {
	const margin = commandTTLMax
	return slices.ContainsFunc(h.faults, func(f commandFault) bool {
		return slices.Contains(kinds, f.kind) && c.at.Before(f.to.Add(margin)) && c.expires.After(f.from.Add(-margin))
	})
}

// mayBeUnreported is true if the gateway lost its disk's newer contents.
func (h *commandHistory) mayBeUnreported(c *sentCommand) bool {
	return h.during(c, GatewayRestore, GatewayCopy)
}

// finalStates returns the final states by id. A command has several after a late response, or at a copied gateway.
func (h *commandHistory) finalStates() map[string][]commandState {
	finals := map[string][]commandState{}
	for _, s := range h.states {
		if s.Final {
			finals[s.ID] = append(finals[s.ID], s)
		}
	}
	return finals
}

// pending returns an error while a command may still reach a final state.
func (h *commandHistory) pending(now time.Time) error {
	finals := h.finalStates()
	for i := range h.sent {
		if c := &h.sent[i]; c.offset >= 0 && finals[c.id] == nil && (!h.mayBeUnreported(c) || now.Before(c.expires)) {
			return fmt.Errorf("%w: the command %s has no final state", errUnhealthy, c.id)
		}
	}
	return nil
}

func (h *commandHistory) check() *CommandVerdict {
	v := &CommandVerdict{Sent: len(h.sent), Deliveries: len(h.deliveries), States: map[string]int{}}
	received, finals := h.checkDeliveries(v), h.finalStates()
	for n := range h.sent {
		switch c := &h.sent[n]; {
		case c.offset < 0 && c.acked:
			v.violate("lost: command %d was acknowledged, and is not in the topic", n)
		case c.offset < 0:
		case finals[c.id] != nil:
			h.checkOutcome(v, n, finals[c.id], received[n])
		case h.mayBeUnreported(c):
			v.Unreported++
		default:
			v.violate("no final state: command %d (%s) for %s", n, c.id, c.device)
		}
	}
	if v.States["succeeded"] == 0 {
		v.violate("no command succeeded")
	}
	return v
}

// checkDeliveries returns which commands their devices have received.
func (h *commandHistory) checkDeliveries(v *CommandVerdict) map[int]bool {
	received, newest := map[int]bool{}, map[string]int64{}
	for _, d := range h.deliveries {
		n, err := strconv.Atoi(d.payload)
		if err != nil || n < 0 || n >= len(h.sent) || h.sent[n].offset < 0 || h.sent[n].device != d.device {
			v.violate("invented: %s received %q, which matches no stored command for that device", d.device, d.payload)
			continue
		}
		c := &h.sent[n]
		if d.id != c.id {
			v.violate("wrong id: command %d (%s) arrived as %s", n, c.id, d.id)
		}
		if c.offset < newest[d.device] {
			v.violate("out of order: %s received offset %d after offset %d", d.device, c.offset, newest[d.device])
		}
		late := d.at.Sub(c.expires)
		if late > transitMax && h.stalled != nil {
			late -= h.stalled(c.expires, d.at)
		}
		if late > transitMax && !h.during(c, Clock) { // a gateway takes the time from the core
			v.violate("expired: command %d (%s) arrived %v after its expiry", n, c.id, round(d.at.Sub(c.expires)))
		}
		if received[n] {
			v.Repeats++
		}
		received[n], newest[d.device] = true, max(newest[d.device], c.offset)
	}
	return received
}

// checkOutcome compares the final states of a command with what its device saw.
func (h *commandHistory) checkOutcome(v *CommandVerdict, n int, finals []commandState, received bool) {
	c, outcome := &h.sent[n], finals[len(finals)-1].State
	for _, s := range finals {
		switch s.State {
		case "succeeded":
			if outcome = s.State; !received || s.Response != strconv.Itoa(n) {
				v.violate("false success: command %d (%s), received: %t, response %q", n, c.id, received, s.Response)
			}
		case "expired", "cancelled", "refused":
			// A copy of the gateway cannot know what the other one has sent.
			if received && !h.during(c, GatewayRestore, GatewayCopy) {
				v.violate("false state: command %d (%s) is %s, but its device received it", n, c.id, s.State)
			}
		}
	}
	v.States[outcome]++
}
