package schema

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// State is the content of the registry. It changes only by records (record.go), in a Machine as in a Replica. It is not
// safe for concurrent use.
type State struct {
	schemas  map[int32]Schema     // without Text after a permanent delete, which keeps the id taken
	subjects map[string][]version // sorted by number
	settings map[string]Settings  // by subject; "" is global
	lastID   int32                // no id up to this one is assigned again

	byDigest  map[string]int32 // the lowest id; an import can give a schema several
	byGUID    map[string]int32
	versionOf index[int32, Key] // the versions that have a schema
	referrers index[Key, int32] // the schemas that reference a version
	versions  int
	bytes     int

	charges map[recordKey]charge // of the records that have an owner
	used    map[string]usage     // by owner
}

type version struct {
	Number  int32 `json:"-"`
	ID      int32 `json:"id"`
	Deleted bool  `json:"deleted,omitempty"`
}

// index maps a key to a set of values.
type index[K, V comparable] map[K]map[V]struct{}

func (x index[K, V]) add(k K, v V) {
	if x[k] == nil {
		x[k] = map[V]struct{}{}
	}
	x[k][v] = struct{}{}
}

func (x index[K, V]) remove(k K, v V) {
	if delete(x[k], v); len(x[k]) == 0 {
		delete(x, k)
	}
}

// NewState returns an empty registry.
func NewState() *State {
	return &State{
		schemas: map[int32]Schema{}, subjects: map[string][]version{}, settings: map[string]Settings{},
		byDigest: map[string]int32{}, byGUID: map[string]int32{},
		versionOf: index[int32, Key]{}, referrers: index[Key, int32]{},
		charges: map[recordKey]charge{}, used: map[string]usage{},
	}
}

// Stats count the content of the registry. Soft-deleted versions are included.
type Stats struct {
	Subjects int `json:"subjects"`
	Versions int `json:"versions"`
	Schemas  int `json:"schemas"`
	Bytes    int `json:"bytes"`
}

// Stats returns the current counts.
func (s *State) Stats() Stats { return Stats{len(s.subjects), s.versions, len(s.versionOf), s.bytes} }

// entries is the number of records that describe the state.
func (s *State) entries() int { return len(s.schemas) + s.versions + len(s.settings) + 1 }

// Subjects returns the sorted names of the subjects. With deleted, it includes those with only soft-deleted versions.
func (s *State) Subjects(deleted bool) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.subjects)), func(name string) bool {
		return !s.Has(name, deleted)
	})
}

// Has reports whether a subject has a version.
func (s *State) Has(subject string, deleted bool) bool {
	return slices.ContainsFunc(s.subjects[subject], func(v version) bool { return deleted || !v.Deleted })
}

// Versions returns the versions of a subject in ascending order.
func (s *State) Versions(subject string, deleted bool) (list []Version) {
	for _, v := range s.subjects[subject] {
		if deleted || !v.Deleted {
			list = append(list, s.expand(subject, v))
		}
	}
	return list
}

func (s *State) expand(subject string, v version) Version {
	schema := s.schemas[v.ID]
	schema.ID = v.ID // the schema's record is missing if a part of the log was lost
	return Version{subject, v.Number, v.Deleted, schema}
}

func (s *State) search(k Key) (int, bool) {
	return slices.BinarySearchFunc(s.subjects[k.Subject], k.Version, func(v version, number int32) int {
		return cmp.Compare(v.Number, number)
	})
}

// at returns a version, even if it is soft-deleted.
func (s *State) at(k Key) (Version, bool) {
	i, ok := s.search(k)
	if !ok {
		return Version{}, false
	}
	return s.expand(k.Subject, s.subjects[k.Subject][i]), true
}

// Version returns one version of a subject. The number may be Latest.
func (s *State) Version(subject string, number int32, deleted bool) (Version, error) {
	if number == Latest {
		for _, v := range slices.Backward(s.subjects[subject]) {
			if deleted || !v.Deleted {
				return s.expand(subject, v), nil
			}
		}
	}
	if v, ok := s.at(Key{subject, number}); ok && (deleted || !v.Deleted) {
		return v, nil
	}
	if !s.Has(subject, deleted) {
		return Version{}, NoSubject(subject)
	}
	return Version{}, Errorf(VersionNotFound, "Version %d not found.", number)
}

// Referenced returns the version that a reference names, which may be soft-deleted.
func (s *State) Referenced(r Reference) (Version, error) {
	v, ok := s.at(r.Key())
	if !ok {
		return Version{}, missingReference(r)
	}
	return v, nil
}

func missingReference(r Reference) *Error {
	return Errorf(InvalidSchema, "Invalid schema: the reference %q names version %d of subject '%s', which does not "+
		"exist. Register it first.", r.Name, r.Version, r.Subject)
}

func (s *State) deletedReference(r Reference, deleted Version) *Error {
	fix := "Register that schema again, and reference the new version."
	if v, ok := s.Find(r.Subject, deleted.Digest, "", false); ok {
		fix = fmt.Sprintf("Change the reference to version %d, which has the same schema.", v.Number)
	}
	return Errorf(InvalidSchema, "Invalid schema: the reference %q names version %d of subject '%s', which is "+
		"soft-deleted. %s", r.Name, r.Version, r.Subject, fix)
}

// Find returns the latest version of a subject whose schema has the digest. Failing that, it returns the latest one
// that has normalDigest, unless that is empty.
func (s *State) Find(subject, digest, normalDigest string, deleted bool) (found Version, ok bool) {
	for _, v := range slices.Backward(s.subjects[subject]) {
		switch schema := s.schemas[v.ID]; {
		case v.Deleted && !deleted:
		case schema.Digest == digest:
			return s.expand(subject, v), true
		case !ok && normalDigest != "" && schema.NormalDigest == normalDigest:
			found, ok = s.expand(subject, v), true
		}
	}
	return found, ok
}

// Closest returns the schema with the highest rank above 0, or the zero Schema. The subject's schemas come before all
// others, and of equal ones the oldest applies.
func (s *State) Closest(subject string, rank func(Schema) int) (found Schema) {
	best := 0
	consider := func(schema Schema) {
		if r := rank(schema); r > best || r == best && schema.ID < found.ID {
			found, best = schema, r
		}
	}
	for _, v := range s.subjects[subject] {
		if !v.Deleted {
			consider(s.schemas[v.ID])
		}
	}
	if best == 0 {
		for _, schema := range s.schemas {
			consider(schema)
		}
	}
	return found
}

// Schema returns the schema with an id, if any version has it, even a soft-deleted one.
func (s *State) Schema(id int32) (Schema, bool) {
	schema := s.schemas[id]
	return schema, schema.Text != "" && len(s.versionOf[id]) > 0
}

// IDOf returns the id of the schema with a GUID, or 0.
func (s *State) IDOf(guid [16]byte) int32 { return s.byGUID[FormatGUID(guid)] }

// VersionsOf returns the versions that have a schema, sorted by subject and number.
func (s *State) VersionsOf(id int32, deleted bool) (list []Version) {
	for _, k := range slices.SortedFunc(maps.Keys(s.versionOf[id]), compareKeys) {
		if v, _ := s.at(k); deleted || !v.Deleted {
			list = append(list, v)
		}
	}
	return list
}

// Registered reports whether a version that is not deleted has the schema, in a subject that matches.
func (s *State) Registered(id int32, match func(subject string) bool) bool {
	for k := range s.versionOf[id] {
		if match(k.Subject) {
			if v, _ := s.at(k); !v.Deleted {
				return true
			}
		}
	}
	return false
}

// ReferencedBy returns the sorted ids of the schemas that reference a version. With deleted, it includes those that
// only soft-deleted versions have.
func (s *State) ReferencedBy(k Key, deleted bool) []int32 {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.referrers[k])), func(id int32) bool {
		return len(s.VersionsOf(id, deleted)) == 0
	})
}

// Predecessors returns the versions that a new version of a subject must be compatible with, the latest first.
func (s *State) Predecessors(subject string) []Version {
	switch settings := s.Effective(subject); {
	case settings.Compatibility == None || settings.Mode == Import:
	case settings.Compatibility.Transitive():
		all := s.Versions(subject, false)
		slices.Reverse(all)
		return all
	default:
		if latest, err := s.Version(subject, Latest, false); err == nil {
			return []Version{latest}
		}
	}
	return nil
}

func (s *State) putSchema(schema Schema) {
	old := s.schemas[schema.ID]
	for _, r := range old.References {
		s.referrers.remove(r.Key(), old.ID)
	}
	for _, r := range schema.References {
		s.referrers.add(r.Key(), schema.ID)
	}
	s.schemas[schema.ID] = schema
	s.bytes += schema.size() - old.size()
	s.lastID = max(s.lastID, schema.ID)
	keepLowest(s.byDigest, schema.Digest, schema.ID)
	keepLowest(s.byGUID, schema.GUID, schema.ID)
}

// keepLowest gives the same result in whichever order the records are replayed.
func keepLowest(ids map[string]int32, key string, id int32) { ids[key] = min(cmp.Or(ids[key], id), id) }

func (s Schema) size() int {
	n := len(s.Text)
	for _, r := range s.References {
		n += len(r.Name) + len(r.Subject)
	}
	return n
}

func (s *State) putVersion(subject string, v version) {
	k := Key{subject, v.Number}
	s.removeVersion(k)
	i, _ := s.search(k)
	s.subjects[subject] = slices.Insert(s.subjects[subject], i, v)
	s.versionOf.add(v.ID, k)
	s.versions++
}

func (s *State) removeVersion(k Key) {
	i, ok := s.search(k)
	if !ok {
		return
	}
	s.versionOf.remove(s.subjects[k.Subject][i].ID, k)
	s.versions--
	if s.subjects[k.Subject] = slices.Delete(s.subjects[k.Subject], i, i+1); len(s.subjects[k.Subject]) == 0 {
		delete(s.subjects, k.Subject)
	}
}
