package meta

import (
	"iter"

	"sluice/core/kafka/kcode"
)

// rightsMax is how many rights a cluster has at most: every node holds them in memory and checks requests against them.
// Limit: ACLs in a cluster.
const rightsMax = 100_000

// Right is one of Kafka's ACLs: a principal may, or may not, do something from a host with resources whose name fits. Its numbers are Kafka's.
type Right struct {
	ResourceType int8   `cbor:"1,keyasint"`
	PatternType  int8   `cbor:"2,keyasint"` // literal or prefixed
	Name         string `cbor:"3,keyasint"`
	Principal    string `cbor:"4,keyasint"` // as Kafka writes it: "User:alice"
	Host         string `cbor:"5,keyasint"` // an address, or "*"
	Operation    int8   `cbor:"6,keyasint"`
	Permission   int8   `cbor:"7,keyasint"` // allow or deny
}

func (r Right) key() string {
	return string([]byte{byte(r.ResourceType), byte(r.PatternType), byte(r.Operation), byte(r.Permission)}) + r.Name + "\x00" + r.Principal + "\x00" + r.Host
}

// AlterRights adds and removes rights, all or none. One that is there already, or not there, is left as it is.
type AlterRights struct {
	Add    []Right `cbor:"1,keyasint,omitempty"`
	Remove []Right `cbor:"2,keyasint,omitempty"`
}

func (c *AlterRights) apply(t *transition) Result {
	rights := t.rights
	for _, r := range c.Remove {
		rights = rights.drop(r.key())
	}
	for _, r := range c.Add {
		rights = rights.put(r.key(), r)
	}
	if rights.len() > max(rightsMax, t.rights.len()) {
		return Result{Err: kcode.Refuse(kcode.PolicyViolation, "The cluster would have %d ACLs; the limit is %d.",
			rights.len(), rightsMax)}
	}
	t.rights, t.rightsIndex = rights, t.index
	return Result{}
}

// Rights walks all rights.
func (i *Image) Rights() iter.Seq[Right] {
	return func(yield func(Right) bool) {
		for _, r := range i.rights.all() {
			if !yield(r) {
				return
			}
		}
	}
}

// RightsIndex returns the log index of the last change of rights, 0 where there never was one.
func (i *Image) RightsIndex() uint64 { return i.rightsIndex }
