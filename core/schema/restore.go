package schema

import (
	"math"
	"time"

	"sluice/core/schemabackup"
)

const (
	// restoreGap ids are skipped in any case. Far fewer are assigned between two backups.
	restoreGap = 100_000
	// idEpoch is 2026-01-01 in Unix time, and clockIDMax is 34 years later. A clock beyond that is taken to be wrong,
	// so that half of the ids remain.
	idEpoch    = 1_767_225_600
	clockIDMax = 1 << 30
)

// skipIDs returns an id above all those that a lost registry may have assigned after last. A gap alone would give the
// same ids to two restores of one backup, so the result is also at least the number of seconds since idEpoch.
func skipIDs(last int32, now time.Time) int32 {
	id := int64(last) + restoreGap
	if seconds := now.Unix() - idEpoch; seconds <= clockIDMax {
		id = max(id, seconds)
	}
	return int32(min(id, math.MaxInt32))
}

// Restore merges records of a backup into the registry, whatever its mode. What the registry has is kept. The command
// is rejected if a record gives an id or a version another meaning.
type Restore schemabackup.Request

func (m *Machine) restore(now time.Time, r *Restore) (added []string, err error) {
	var missing []change
	bytes := 0
	for _, record := range r.Records {
		c, err := decode([]byte(record.Key), record.Value)
		if err != nil {
			return nil, Errorf(InvalidSchema, "The backup of the schema registry is invalid: %v", err)
		}
		lacks, err := m.state.lacks(c)
		if err != nil {
			return nil, err
		}
		if lacks {
			missing = append(missing, c)
		}
		if lacks && c.schema != nil {
			bytes += c.schema.size()
		}
	}
	if err := m.state.checkRoom(bytes); err != nil || r.CheckOnly {
		return nil, err
	}
	if r.Begin {
		m.write(lastIDChange(max(m.state.lastID, skipIDs(r.LastID, now))))
	}
	for _, c := range missing {
		m.write(c)
		if c.version != nil {
			added = append(added, c.subject)
		}
	}
	return added, nil
}

// lacks reports whether a record of a backup adds something, and returns an error if it conflicts with the state.
func (s *State) lacks(c change) (bool, error) {
	switch {
	case c.schema != nil:
		if s.checkIdentity(*c.schema) != nil {
			return false, Errorf(NotPermitted, "The schema with id %d differs between the backup and the cluster.",
				c.number)
		}
		stored, ok := s.schemas[c.number]
		return !ok || stored.Text == "" && c.schema.Text != "", nil
	case c.version != nil:
		v, ok := s.at(Key{c.subject, c.number})
		if ok && v.ID != c.version.ID {
			return false, Errorf(NotPermitted, "Version %d of subject '%s' has the id %d in the backup, but %d in "+
				"the cluster.", c.number, c.subject, c.version.ID, v.ID)
		}
		return !ok, nil
	}
	_, set := s.settings[c.subject]
	return c.settings != nil && !set, nil
}
