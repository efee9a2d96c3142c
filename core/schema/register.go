package schema

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// Register adds a version to a subject, unless the subject has the schema already.
type Register struct {
	Subject string `cbor:"1,keyasint"`
	// Schema has its digests. Its ID and GUID are set only for an import.
	Schema  Schema `cbor:"2,keyasint"`
	Version int32  `cbor:"3,keyasint"` // 0 for the next one
	Checked Basis  `cbor:"4,keyasint"`
}

// Basis is the part of the state that the sender's parsing and compatibility check depend on. The machine does neither
// itself, and accepts a registration only if its basis is still current.
type Basis struct {
	Compatibility Compatibility `cbor:"1,keyasint"`
	Predecessors  []int32       `cbor:"2,keyasint"` // ids
	Referenced    []int32       `cbor:"3,keyasint"` // ids, in the order of the references
}

// Basis returns the basis of a new version of a subject.
func (s *State) Basis(subject string, references []Reference) (Basis, error) {
	b := Basis{Compatibility: s.Effective(subject).Compatibility}
	for _, v := range s.Predecessors(subject) {
		b.Predecessors = append(b.Predecessors, v.ID)
	}
	for _, r := range references {
		v, err := s.Referenced(r)
		if err != nil {
			return b, err
		}
		b.Referenced = append(b.Referenced, v.ID)
	}
	return b, nil
}

func (b Basis) equal(other Basis) bool {
	return b.Compatibility == other.Compatibility && slices.Equal(b.Predecessors, other.Predecessors) &&
		slices.Equal(b.Referenced, other.Referenced)
}

// Existing returns the version that already satisfies a registration.
func (s *State) Existing(r *Register) (Version, bool) {
	for _, v := range slices.Backward(s.subjects[r.Subject]) {
		if !v.Deleted && s.schemas[v.ID].Digest == r.Schema.Digest && cmp.Or(r.Schema.ID, v.ID) == v.ID &&
			cmp.Or(r.Version, v.Number) == v.Number {
			return s.expand(r.Subject, v), true
		}
	}
	return Version{}, false
}

// CheckMode rejects a registration that the subject's mode does not allow.
func (s *State) CheckMode(r *Register) error {
	switch importing := s.Effective(r.Subject).Mode == Import; {
	case importing && r.Schema.ID == 0:
		return Errorf(NotPermitted, "Subject %s is not in read-write mode: in mode IMPORT, a schema needs an id.",
			r.Subject)
	case !importing && r.Schema.ID != 0:
		return Errorf(NotPermitted, "Subject %s is not in import mode: omit the id, or set the mode IMPORT.", r.Subject)
	}
	return s.checkWritable(r.Subject)
}

func (m *Machine) register(now time.Time, r *Register, owner string) (Result, error) {
	s := m.state
	if v, ok := s.Existing(r); ok {
		return Result{ID: v.ID, Version: v.Number, GUID: v.GUID}, nil
	}
	if err := s.CheckMode(r); err != nil {
		return Result{}, err
	}
	if basis, err := s.Basis(r.Subject, r.Schema.References); err != nil || !basis.equal(r.Checked) {
		return Result{Stale: err == nil}, err
	}
	number, err := s.numberFor(r)
	if err != nil {
		return Result{}, err
	}
	schema, err := m.identify(now, r.Schema)
	if err != nil {
		return Result{}, err
	}
	stored := s.schemas[schema.ID]
	if err := s.checkRoom(schema.size() - stored.size()); err != nil {
		return Result{}, err
	}
	if err := s.checkShare(owner, schema.size()-stored.size()+len(r.Subject)); err != nil {
		return Result{}, err
	}
	if m.lostLog && s.lastID == 0 { // also for an import, which may lack the newest of the lost ids
		m.write(lastIDChange(skipIDs(0, now)))
	}
	if stored.Text == "" {
		m.write(schemaChange(schema).ownedBy(owner))
	}
	m.write(versionChange(Key{r.Subject, number}, &version{ID: schema.ID}).ownedBy(owner))
	return Result{ID: schema.ID, Version: number, GUID: schema.GUID}, nil
}

// numberFor returns the number of the new version. As in Confluent's registry, soft-deleted versions keep theirs.
func (s *State) numberFor(r *Register) (int32, error) {
	for _, reference := range r.Schema.References {
		if v, _ := s.at(reference.Key()); v.Deleted && r.Schema.ID == 0 {
			return 0, s.deletedReference(reference, v)
		}
	}
	latest, _ := s.Version(r.Subject, Latest, true) // 0 if there is none
	switch taken, exists := s.at(Key{r.Subject, r.Version}); {
	case r.Schema.ID != 0 && exists && taken.ID != r.Schema.ID:
		return 0, Errorf(NotPermitted, "Version %d of subject '%s' already has the schema with id %d.", r.Version,
			r.Subject, taken.ID)
	case r.Schema.ID != 0 && r.Version != 0:
		return r.Version, nil
	case latest.Number == math.MaxInt32:
		return 0, Errorf(NotPermitted, "Subject '%s' has reached the highest version number.", r.Subject)
	case r.Version != 0 && r.Version != latest.Number+1:
		return 0, Errorf(InvalidSchema, "Version is not one more than previous version: the next version of subject "+
			"'%s' is %d.", r.Subject, latest.Number+1)
	}
	return latest.Number + 1, nil
}

// identify gives a schema its id and GUID.
func (m *Machine) identify(now time.Time, schema Schema) (Schema, error) {
	s := m.state
	if schema.ID = cmp.Or(schema.ID, s.byDigest[schema.Digest]); schema.ID == 0 {
		last := s.lastID
		if last == 0 && m.lostLog {
			last = skipIDs(0, now)
		}
		if last == math.MaxInt32 {
			return schema, Errorf(NotPermitted,
				"The schema registry has no id left for a new schema: it has reached the maximum id, %d.", last)
		}
		schema.ID = last + 1
	}
	derived, _ := ParseGUID(schema.Digest)
	schema.GUID = cmp.Or(s.schemas[schema.ID].GUID, schema.GUID, FormatGUID(derived))
	return schema, s.checkIdentity(schema)
}

// checkIdentity rejects a schema whose id or GUID names another schema, or once did.
func (s *State) checkIdentity(schema Schema) error {
	if other, ok := s.schemas[schema.ID]; ok && other.Digest != schema.Digest {
		return Errorf(NotPermitted, "Overwrite new schema with id %d is not permitted: the id belongs to another "+
			"schema, and is not reused even after a permanent delete.", schema.ID)
	}
	if id, ok := s.byGUID[schema.GUID]; ok && s.schemas[id].Digest != schema.Digest {
		return Errorf(NotPermitted, "The GUID %s belongs to another schema, with id %d.", schema.GUID, id)
	}
	return nil
}

func (s *State) checkRoom(bytes int) error {
	if s.bytes+bytes > BytesMax || s.entries() >= EntriesMax {
		return Errorf(TooLarge, "The schema registry is full: %d of %d bytes and %d of %d entries "+
			"(ids, versions and subject settings) are used. Permanently delete unused subjects.",
			s.bytes, BytesMax, s.entries(), EntriesMax)
	}
	return nil
}
