package broker

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/audit"
	"sluice/core/kafka/kcode"
	"sluice/core/payload"
	"sluice/core/record"
	"sluice/core/systopic"
)

// verifyGateway rejects the records in which a member of the role gateway names another gateway. It checks batches
// that have passed all other checks, and does not change them.
//
// The code is INVALID_RECORD, because every release of the uplink moves such records to its dead letters and goes on.
// After an authorization error it would retry forever, and a gateway that was renamed with a backlog would be stuck.
func (p *produce) verifyGateway(topic string, batches []byte) *kcode.Refusal {
	name, ok := p.b.authorizer.ACLs().VerifiedGateway(p.principal)
	if !ok {
		return nil
	}
	check := gatewayCheck{name: name}
	if err := check.batches(topic, batches); err != nil {
		return &kcode.Refusal{Code: recordCode(err), Message: err.Error()}
	}
	if check.rejected == 0 {
		return nil
	}
	p.b.RecordDenial(audit.Event{
		Principal: p.principal, Host: p.conn.Host(), Client: p.clientID, Action: kmsg.Produce.Name(),
		Operation: toWrite.String(), Kind: kmsg.ACLResourceTypeTopic.String(), Name: topic,
		Detail: fmt.Sprintf("%d records in the name of gateway %q", check.rejected, check.other),
	})
	return &kcode.Refusal{Code: kcode.InvalidRecord, Records: check.bad, Message: fmt.Sprintf(
		"%s may write only in the name of gateway %q, not %q (acl.verifyGatewayNames). Set name: %[2]s in the "+
			"gateway's configuration, or give the gateway its own certificate.", p.principal, name, check.other)}
}

// gatewayCheck finds the records that name another gateway than name.
type gatewayCheck struct {
	name string

	rejected int
	other    string         // the name in the first rejected record
	bad      []kcode.Record // without messages, which would repeat one text over a narrow link
}

// otherNameBytesMax is the longest name that a gateway can have. Messages cut longer ones.
const otherNameBytesMax = 100

func (c *gatewayCheck) batches(topic string, batches []byte) error {
	// Dead letters keep their headers, and these topics are where the rejected records go.
	if topic == systopic.DeadLetter || strings.HasPrefix(topic, systopic.DeadLetter+".") {
		return nil
	}
	for first := int32(0); len(batches) > 0; {
		b, rest, err := record.Next(batches)
		if err != nil {
			return err
		}
		if topic == systopic.Presence || topic == systopic.CommandStates || topic == systopic.Gateways ||
			topic == systopic.Shadows {
			err = c.reports(topic, b, first)
		} else {
			err = c.readings(b, first)
		}
		if err != nil {
			return err
		}
		batches, first = rest, first+b.Count()
	}
	return nil
}

// readings checks every header that names a gateway, because readers differ in which of several they use. A record
// without one names no gateway. It does not allocate unless it rejects a record.
func (c *gatewayCheck) readings(b record.Batch, first int32) error {
	last := int32(-1)
	return b.EachHeader(payload.HeaderGateway, func(index int32, value []byte) {
		if len(value) > 0 && string(value) != c.name && index != last {
			c.reject(first+index, string(value))
			last = index
		}
	})
}

// reports checks presence, command states and health reports, which are rare compared with readings.
func (c *gatewayCheck) reports(topic string, b record.Batch, index int32) error {
	check := *c // the closure escapes, and would move every check of readings to the heap with it
	err := b.Each(func(r record.Record) error {
		if named := namedIn(topic, r, check.name); named != check.name {
			check.reject(index, named)
		}
		index++
		return nil
	})
	*c = check
	return err
}

// namedIn returns the gateway that a report names: the other one, if only its key or only its value is own.
func namedIn(topic string, r record.Record, own string) string {
	if topic != systopic.CommandStates { // in a compacted topic, the key alone replaces or deletes a record
		if inKey, _, _ := strings.Cut(string(r.Key), "/"); inKey != own || r.Value == nil {
			return inKey
		}
	}
	// Readers use encoding/json too, so both agree on repeated fields, escapes and the case of names.
	var fields struct{ Gateway, Name string }
	if json.Unmarshal(r.Value, &fields) != nil {
		return ""
	}
	if topic == systopic.Gateways {
		return fields.Name
	}
	return fields.Gateway
}

func (c *gatewayCheck) reject(index int32, named string) {
	if c.rejected++; c.rejected == 1 {
		c.other = named[:min(len(named), otherNameBytesMax)]
	}
	if len(c.bad) < errorRecordsMax {
		c.bad = append(c.bad, kcode.Record{Index: index})
	}
}
