package schema

import (
	"errors"
	"time"

	"sluice/core/coordinator"
)

// Command is a change of the registry; one field is set. Commands are idempotent, because a node sends one again when
// the response is lost.
type Command struct {
	Register  *Register  `cbor:"1,keyasint,omitempty"`
	Delete    *Delete    `cbor:"2,keyasint,omitempty"`
	Configure *Configure `cbor:"3,keyasint,omitempty"`
	Restore   *Restore   `cbor:"4,keyasint,omitempty"`
	// Owner accompanies a Register or a Configure. It is the user whose share of the registry the new records count
	// against, and empty for an administrator.
	Owner string `cbor:"5,keyasint,omitempty"`
}

// Result is the response to a Command.
type Result struct {
	Err *Error `cbor:"1,keyasint,omitempty"`
	// Stale means that the state has changed since the sender checked a Register. It must check again.
	Stale bool `cbor:"2,keyasint,omitempty"`
	// Of a Register:
	ID      int32  `cbor:"3,keyasint,omitempty"`
	Version int32  `cbor:"4,keyasint,omitempty"`
	GUID    string `cbor:"5,keyasint,omitempty"`
	// Of a Restore: the subject of each version that it added.
	Added []string `cbor:"6,keyasint,omitempty"`
}

// Event is a command that waits for its Result.
type Event struct {
	Ticket coordinator.Ticket
	Command
}

// Machine is the registry's coordinator. It implements coordinator.Machine.
type Machine struct {
	state *State
	// lostLog is set if records of the log may have been lost, so that the state may not know every assigned id.
	lostLog bool
	records []coordinator.Record // of the current step
}

// NewMachine returns an empty machine. lostLog means that the log may lack records that it once had.
func NewMachine(lostLog bool) *Machine { return &Machine{state: NewState(), lostLog: lostLog} }

// Replay implements coordinator.Machine.
func (m *Machine) Replay(r coordinator.Record) error {
	c, err := decode(r.Key, r.Value)
	if err == nil {
		m.state.apply(c)
	}
	return err
}

// Step implements coordinator.Machine. A rejected command writes nothing.
func (m *Machine) Step(now time.Time, e Event) coordinator.Effects {
	var result Result
	var err error
	m.records = nil
	switch {
	case e.Register != nil:
		result, err = m.register(now, e.Register, e.Owner)
	case e.Delete != nil:
		err = m.delete(e.Delete)
	case e.Configure != nil:
		err = m.configure(e.Configure, e.Owner)
	case e.Restore != nil:
		result.Added, err = m.restore(now, e.Restore)
	default:
		err = Errorf(NotPermitted, "The node that coordinates the schema registry does not support this operation: "+
			"upgrade that node.")
	}
	if err != nil && !errors.As(err, &result.Err) {
		panic("BUG: an error of the schema registry has no code: " + err.Error())
	}
	return coordinator.Effects{Records: m.records, Answers: []coordinator.Answer{{Ticket: e.Ticket, Response: result}}}
}

// write changes the state. The log may end after any record, so each one must leave a valid state.
func (m *Machine) write(c change) {
	c = m.state.keepOwner(c)
	m.state.apply(c)
	m.records = append(m.records, c.record())
}

// Stats returns the current counts.
func (m *Machine) Stats() Stats { return m.state.Stats() }

// Size implements coordinator.Machine.
func (m *Machine) Size() int { return m.state.entries() }

// Snapshot implements coordinator.Machine.
func (m *Machine) Snapshot() coordinator.Snapshot { return newSnapshot(m.state) }

// EndTransaction implements coordinator.Machine. The registry has no transactions.
func (*Machine) EndTransaction(coordinator.Marker) []string { return nil }

// Start implements coordinator.Machine.
func (*Machine) Start(time.Time) coordinator.Effects { return coordinator.Effects{} }

// Wake implements coordinator.Machine. The registry has no timers.
func (*Machine) Wake(time.Time) coordinator.Effects { return coordinator.Effects{} }

// Next implements coordinator.Machine.
func (*Machine) Next() (time.Time, bool) { return time.Time{}, false }
