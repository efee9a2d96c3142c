package stream

import (
	"cmp"
	"fmt"
	"hash/crc32"
)

// definition is stored with a group's state, to detect how its rule has been edited since. It is zero in the states of
// earlier releases.
type definition struct {
	_           struct{} `cbor:",toarray"`
	Samples     uint32   // digest of what the numbers in a window mean
	Condition   uint32   // of equals and notEquals
	Patterns    uint32   // of the settings that select by name
	Labels      uint32
	HasMeasures bool
}

func (r *Rule) definition() definition {
	digest := func(settings ...any) uint32 { return crc32.ChecksumIEEE(fmt.Appendf(nil, "%q", settings)) }
	kind := r.Function
	switch {
	case r.isState():
		kind = "state"
	case kind != "count" && kind != "silence" && kind != "last":
		kind = "" // these functions all use the same sums
	}
	if scope := r.scope(); scope != nil {
		kind += fmt.Sprintf("%q", *scope) // a window must not carry readings into another scope
	}
	kind += r.Unit
	return definition{
		Samples: digest(kind, r.Field), Condition: digest(r.Equals, r.NotEquals),
		Patterns: digest(r.Zones, r.Measures, r.Devices, r.Keys, r.Filter), Labels: digest(r.Labels),
		HasMeasures: len(r.Measures) > 0,
	}
}

// carry says what becomes of a stored group under the current version of its rule.
type carry int

const (
	carryKeep   carry = iota
	carryVerify       // it is removed unless it receives a sample within a window
	carryRemove       // its alert resolves
)

// carryOver decides whether a stored group is still valid. Without this check, a silence rule would fire for a device
// that was just excluded from it, and the alert of an excluded device would never resolve. firing is the
// Reading of the group's open alert, if it has one.
func (r *rule) carryOver(was definition, k groupKey, o origin, recordKey, firing string) carry {
	now := r.definition
	if was == now || was == (definition{}) {
		return carryKeep
	}
	stillHolds := r.isState() && firing != "" && r.condition.holds(parseState(firing))
	if was.Samples != now.Samples || was.Condition != now.Condition && !stillHolds {
		return carryRemove
	}
	if was.Patterns != now.Patterns {
		if k.Zone != "" && !r.fitsZone(k.Zone) || k.Measure != "" && r.Field == "" && !Fits(r.Measures, k.Measure) {
			return carryRemove
		}
		switch {
		case r.selectsOrigin(k, o, recordKey):
		case k.Device != "" || k.Key != "":
			return carryRemove
		default:
			return carryVerify // the rule may still select other devices of the zone
		}
	}
	// A state does not record the labels of its readings, nor whether they were main values.
	if was.Labels != now.Labels && len(r.Labels) > 0 || was.HasMeasures && !now.HasMeasures {
		return carryVerify
	}
	return carryKeep
}

// selectsOrigin reports whether the rule selects the latest message of a group.
func (r *rule) selectsOrigin(k groupKey, o origin, recordKey string) bool {
	key := cmp.Or(k.Key, recordKey, o.Source)
	return r.fitsZone(o.Zone) && r.selectsSource(o.Source) &&
		(Fits(r.Keys, key) || recordKey == "" && k.Device != "" && Fits(r.Keys, k.Device)) &&
		(Fits(r.Devices, cmp.Or(o.Device, k.Device)) || Fits(r.Devices, keyNames(key).Device))
}
