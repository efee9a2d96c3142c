package schema

import (
	"cmp"
	"encoding/json"
	"fmt"
)

// One user may take a quarter of the registry, so that a stolen credential or a faulty client leaves room for others.
const (
	ownerBytesMax   = BytesMax / 4
	ownerEntriesMax = EntriesMax / 4
)

// usage is what records take of the registry's limits.
type usage struct{ bytes, entries int }

// recordKey identifies the record that a change sets.
type recordKey struct {
	kind, subject string
	number        int32
}

// charge is the share of one record in its owner's usage.
type charge struct {
	owner string
	bytes int
}

func (c change) key() recordKey { return recordKey{c.kind, c.subject, c.number} }

// size includes the subject, of which each version and each setting has a copy.
func (c change) size() int {
	if c.schema != nil {
		return c.schema.size()
	}
	return len(c.subject)
}

func (c change) isTombstone() bool {
	return c.lastID == nil && c.schema == nil && c.version == nil && c.settings == nil
}

// ownedBy gives the record to owner. With an empty one, Machine.write keeps its present owner.
func (c change) ownedBy(owner string) change {
	c.owner = owner
	return c
}

// withOwner adds the field to the JSON object of a record, which is never empty.
func withOwner(value []byte, owner string) []byte {
	if owner == "" || value == nil {
		return value
	}
	name, _ := json.Marshal(owner) // a string always encodes
	return fmt.Appendf(value[:len(value)-1], `,"owner":%s}`, name)
}

// ownerIn returns "" for a value without an owner, such as one from an earlier release.
func ownerIn(value []byte) string {
	var fields struct{ Owner string }
	_ = json.Unmarshal(value, &fields) // a tombstone or a number has none
	return fields.Owner
}

// account moves a record's charge from its previous owner to that of the change.
func (s *State) account(c change) {
	if old, ok := s.charges[c.key()]; ok {
		delete(s.charges, c.key())
		s.addUsage(old.owner, -old.bytes, -1)
	}
	if c.owner != "" && !c.isTombstone() {
		s.charges[c.key()] = charge{c.owner, c.size()}
		s.addUsage(c.owner, c.size(), 1)
	}
}

func (s *State) addUsage(owner string, bytes, entries int) {
	u := usage{s.used[owner].bytes + bytes, s.used[owner].entries + entries}
	if s.used[owner] = u; u.entries == 0 {
		delete(s.used, owner)
	}
}

// keepOwner completes a change of an existing record, such as a soft delete.
func (s *State) keepOwner(c change) change {
	return c.ownedBy(cmp.Or(c.owner, s.charges[c.key()].owner))
}

// checkShare rejects further records of a user who has used up its share.
func (s *State) checkShare(owner string, bytes int) error {
	if u := s.used[owner]; owner != "" && (u.bytes+bytes > ownerBytesMax || u.entries >= ownerEntriesMax) {
		return Errorf(TooLarge, "%s has used its share of the schema registry: %d of %d bytes and %d of %d entries "+
			"(ids, versions and subject settings). Permanently delete unused subjects that it registered, or "+
			"register as an administrator.", owner, u.bytes, ownerBytesMax, u.entries, ownerEntriesMax)
	}
	return nil
}
