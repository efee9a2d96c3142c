package schema

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"sluice/core/coordinator"
)

// The kinds of records, which begin their keys. FORMAT.md describes them.
const (
	kindLastID   = "last-id"
	kindSchema   = "schema"
	kindVersion  = "version"
	kindSettings = "settings"
)

// change is a decoded record. Of the values, only that of its kind is set; none is for a tombstone.
type change struct {
	kind    string
	subject string // of a version or of settings
	number  int32  // of a version, or a schema's id
	owner   string // the user whose share the record counts against, if any

	lastID   *int32
	schema   *Schema
	version  *version
	settings *Settings
}

func lastIDChange(id int32) change { return change{kind: kindLastID, lastID: &id} }
func schemaChange(s Schema) change { return change{kind: kindSchema, number: s.ID, schema: &s} }

// versionChange removes the version if v is nil.
func versionChange(k Key, v *version) change {
	return change{kind: kindVersion, subject: k.Subject, number: k.Version, version: v}
}

func settingsChange(subject string, s Settings) change {
	if s == (Settings{}) {
		return change{kind: kindSettings, subject: subject}
	}
	return change{kind: kindSettings, subject: subject, settings: &s}
}

func (c change) record() coordinator.Record {
	r := c.recordWithoutOwner()
	r.Value = withOwner(r.Value, c.owner)
	return r
}

func (c change) recordWithoutOwner() coordinator.Record {
	switch c.kind {
	case kindSchema:
		return encode(fmt.Sprintf("%s/%d", c.kind, c.number), c.schema)
	case kindVersion:
		return encode(fmt.Sprintf("%s/%d/%s", c.kind, c.number, c.subject), c.version)
	case kindSettings:
		return encode(c.kind+"/"+c.subject, c.settings)
	}
	return encode(c.kind, c.lastID)
}

func encode[T any](key string, value *T) coordinator.Record {
	r := coordinator.Record{Key: []byte(key)}
	if value != nil {
		var err error
		if r.Value, err = json.Marshal(value); err != nil {
			panic("BUG: encode a record of the schema registry: " + err.Error())
		}
	}
	return r
}

// decode returns an error that wraps coordinator.ErrRecord.
func decode(key, value []byte) (change, error) {
	var c change
	var rest string
	var into any
	var valid func() bool
	switch c.kind, rest, _ = strings.Cut(string(key), "/"); c.kind {
	case kindLastID:
		into, valid = &c.lastID, func() bool { return c.lastID != nil }
	case kindSchema:
		c.number = positive(rest)
		into, valid = &c.schema, func() bool {
			return c.number > 0 && c.schema != nil && c.schema.ID == c.number && c.schema.Digest != ""
		}
	case kindVersion:
		rest, c.subject, _ = strings.Cut(rest, "/")
		c.number = positive(rest)
		into, valid = &c.version, func() bool {
			return c.number > 0 && c.subject != "" && (c.version == nil || c.version.ID > 0)
		}
	case kindSettings:
		c.subject, into, valid = rest, &c.settings, func() bool { return true }
	default:
		return c, fmt.Errorf("%w: unknown key %.100q", coordinator.ErrRecord, key)
	}
	var err error
	if value != nil {
		err = json.Unmarshal(value, into)
	}
	if err == nil && !valid() {
		err = errors.New("a record in the schema registry's log lacks a required field")
	}
	if err != nil {
		return c, fmt.Errorf("%w: key %.100q: %w", coordinator.ErrRecord, key, err)
	}
	return c.ownedBy(ownerIn(value)), nil
}

// positive returns 0 for anything but a positive decimal number.
func positive(text string) int32 {
	n, err := strconv.ParseUint(text, 10, 31)
	if err != nil {
		return 0
	}
	return int32(n)
}

func (s *State) apply(c change) {
	s.account(c)
	switch {
	case c.lastID != nil:
		s.lastID = max(s.lastID, *c.lastID)
	case c.schema != nil:
		s.putSchema(*c.schema)
	case c.version != nil:
		s.putVersion(c.subject, version{c.number, c.version.ID, c.version.Deleted})
	case c.kind == kindVersion:
		s.removeVersion(Key{c.subject, c.number})
	case c.settings != nil:
		s.settings[c.subject] = *c.settings
	default:
		delete(s.settings, c.subject)
	}
}

// snapshot writes the keys that the state had at its beginning, each with its current value.
type snapshot struct {
	state *State
	left  []change // without values
}

func newSnapshot(s *State) *snapshot {
	left := append(make([]change, 0, s.entries()), change{kind: kindLastID})
	for _, id := range slices.Sorted(maps.Keys(s.schemas)) {
		left = append(left, change{kind: kindSchema, number: id})
	}
	for _, subject := range s.Subjects(true) {
		for _, v := range s.subjects[subject] {
			left = append(left, versionChange(Key{subject, v.Number}, nil))
		}
	}
	for _, subject := range slices.Sorted(maps.Keys(s.settings)) {
		left = append(left, settingsChange(subject, Settings{}))
	}
	return &snapshot{s, left}
}

func (p *snapshot) Next(bytesMax int) (records []coordinator.Record) {
	for bytes := 0; bytes < bytesMax && !p.Done(); p.left = p.left[1:] {
		r := p.state.keepOwner(p.state.current(p.left[0])).record()
		records, bytes = append(records, r), bytes+len(r.Key)+len(r.Value)
	}
	return records
}

func (p *snapshot) Done() bool { return len(p.left) == 0 }

// current returns the change that sets the key of c to its value in the state.
func (s *State) current(c change) change {
	switch c.kind {
	case kindSchema:
		return schemaChange(s.schemas[c.number])
	case kindVersion:
		k := Key{c.subject, c.number}
		if v, ok := s.at(k); ok {
			return versionChange(k, &version{ID: v.ID, Deleted: v.Deleted})
		}
		return versionChange(k, nil)
	case kindSettings:
		return settingsChange(c.subject, s.settings[c.subject])
	}
	return lastIDChange(s.lastID)
}
