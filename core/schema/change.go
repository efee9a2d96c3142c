package schema

import (
	"cmp"
	"slices"
)

// Delete deletes versions of a subject. Those that are deleted already are skipped.
type Delete struct {
	Subject   string  `cbor:"1,keyasint"`
	Versions  []int32 `cbor:"2,keyasint"` // ascending
	Permanent bool    `cbor:"3,keyasint"` // only soft-deleted versions can be deleted permanently
	Settings  bool    `cbor:"4,keyasint"` // also delete the subject's settings
}

// PlanDelete returns the command that deletes one version of a subject, or the whole subject if number is 0.
func (s *State) PlanDelete(subject string, number int32, permanent bool) (*Delete, error) {
	if number != 0 {
		return s.planDeleteVersion(subject, number, permanent)
	}
	switch live := s.Has(subject, false); {
	case !s.Has(subject, true):
		return nil, NoSubject(subject)
	case live && permanent:
		return nil, Errorf(SubjectNotSoftDeleted, "Subject '%s' was not deleted first before being permanently deleted",
			subject)
	case !live && !permanent:
		return nil, Errorf(SubjectSoftDeleted, "Subject '%s' was soft deleted.Set permanent=true to delete permanently",
			subject)
	}
	d := &Delete{Subject: subject, Permanent: permanent, Settings: true}
	for _, v := range s.Versions(subject, permanent) {
		d.Versions = append(d.Versions, v.Number)
	}
	return d, nil
}

func (s *State) planDeleteVersion(subject string, number int32, permanent bool) (*Delete, error) {
	v, err := s.Version(subject, number, permanent || number != Latest)
	if err != nil {
		return nil, err
	}
	if v.Deleted && !permanent {
		return nil, Errorf(VersionSoftDeleted, "Subject '%s' Version %d was soft deleted. Set permanent=true to "+
			"delete permanently", subject, v.Number)
	}
	return &Delete{Subject: subject, Versions: []int32{v.Number}, Permanent: permanent}, nil
}

func (m *Machine) delete(d *Delete) error {
	s := m.state
	if err := s.checkWritable(d.Subject); err != nil {
		return err
	}
	var doomed []Version
	for _, number := range slices.Backward(d.Versions) { // a version may reference an earlier one
		if v, ok := s.at(Key{d.Subject, number}); ok && (d.Permanent || !v.Deleted) {
			if err := s.checkDelete(v, d); err != nil {
				return err
			}
			doomed = append(doomed, v)
		}
	}
	for _, v := range doomed {
		if !d.Permanent {
			m.write(versionChange(v.Key(), &version{ID: v.ID, Deleted: true}))
			continue
		}
		m.write(versionChange(v.Key(), nil))
		if len(s.versionOf[v.ID]) == 0 && v.Digest != "" {
			m.write(schemaChange(Schema{ID: v.ID, GUID: v.GUID, Digest: v.Digest}))
		}
	}
	if _, set := s.settings[d.Subject]; set && d.Settings {
		m.write(settingsChange(d.Subject, Settings{}))
	}
	return nil
}

// checkDelete keeps a referenced version. Even a soft-deleted referrer prevents the delete, because records that were
// written with it must stay readable.
func (s *State) checkDelete(v Version, d *Delete) error {
	if d.Permanent && !v.Deleted {
		return Errorf(VersionNotSoftDeleted, "Subject '%s' Version %d was not deleted first before being permanently "+
			"deleted", v.Subject, v.Number)
	}
	for _, id := range s.ReferencedBy(v.Key(), true) {
		for _, referrer := range s.VersionsOf(id, true) {
			if _, too := slices.BinarySearch(d.Versions, referrer.Number); !too || referrer.Subject != d.Subject {
				return Errorf(StillReferenced, "One or more references exist to the schema "+
					"{magic=1,keytype=SCHEMA,subject=%s,version=%d}.", v.Subject, v.Number)
			}
		}
	}
	return nil
}

func (s *State) checkWritable(subject string) error {
	if mode := s.Effective(subject).Mode; mode == ReadOnly || mode == ReadOnlyOverride {
		return Errorf(NotPermitted, "Subject %s is in read-only mode: set the mode READWRITE to change it.",
			cmp.Or(subject, "(global)"))
	}
	return nil
}

// Configure changes the settings of a subject, or the global ones if Subject is empty.
type Configure struct {
	Subject     string   `cbor:"1,keyasint"`
	Set         Settings `cbor:"2,keyasint"` // zero fields stay as they are
	ResetConfig bool     `cbor:"3,keyasint"` // unset Compatibility and Normalize
	ResetMode   bool     `cbor:"4,keyasint"`
	Force       bool     `cbor:"5,keyasint"` // allow the mode Import although there are versions
}

// ChangesMode reports whether the command sets or resets the mode.
func (c *Configure) ChangesMode() bool { return c.ResetMode || c.Set.Mode != "" }

func (m *Machine) configure(c *Configure, owner string) error {
	s := m.state
	if err := s.checkWritable(c.Subject); err != nil && !c.ChangesMode() {
		return err
	}
	if c.Set.Mode == Import && !c.Force && s.Effective(c.Subject).Mode != Import &&
		(s.Has(c.Subject, false) || c.Subject == "" && len(s.Subjects(false)) > 0) {
		return Errorf(NotPermitted, "Cannot import since found existing subjects: delete them, or add force=true.")
	}
	settings, exists := s.settings[c.Subject]
	if err := cmp.Or(s.checkRoom(0), s.checkShare(owner, len(c.Subject))); err != nil && !exists {
		return err
	}
	if c.ResetConfig {
		settings.Compatibility, settings.Normalize = "", nil
	}
	if c.ResetMode {
		settings.Mode = ""
	}
	m.write(settingsChange(c.Subject, c.Set.over(settings)).ownedBy(owner))
	return nil
}
