package schema

import (
	"cmp"
	"slices"
	"strings"
)

// Compatibility says which earlier versions a new version is checked against, and in which direction.
type Compatibility string

// The compatibility levels.
const (
	None               Compatibility = "NONE"
	Backward           Compatibility = "BACKWARD"
	BackwardTransitive Compatibility = "BACKWARD_TRANSITIVE"
	Forward            Compatibility = "FORWARD"
	ForwardTransitive  Compatibility = "FORWARD_TRANSITIVE"
	Full               Compatibility = "FULL"
	FullTransitive     Compatibility = "FULL_TRANSITIVE"
)

// ParseCompatibility returns the level of a name in any case.
func ParseCompatibility(name string) (Compatibility, error) {
	c := Compatibility(strings.ToUpper(name))
	if c != None && !slices.Contains([]Compatibility{Backward, Forward, Full}, c.direction()) {
		return "", Errorf(InvalidCompatibility, "Invalid compatibility level. Valid values are none, backward, "+
			"forward, full, backward_transitive, forward_transitive, and full_transitive")
	}
	return c, nil
}

func (c Compatibility) direction() Compatibility {
	return Compatibility(strings.TrimSuffix(string(c), "_TRANSITIVE"))
}

// Transitive reports whether the level checks all versions, and not only the latest.
func (c Compatibility) Transitive() bool { return c != c.direction() }

// Directions reports whether a new schema must read old data (backward), and an old schema new data (forward).
func (c Compatibility) Directions() (backward, forward bool) {
	d := c.direction()
	return d == Backward || d == Full, d == Forward || d == Full
}

// Mode says which changes are allowed.
type Mode string

// The modes.
const (
	ReadWrite        Mode = "READWRITE"
	ReadOnly         Mode = "READONLY"
	ReadOnlyOverride Mode = "READONLY_OVERRIDE" // as the global mode, it overrides the modes of subjects
	Import           Mode = "IMPORT"            // registrations bring their ids, and are not checked for compatibility
)

// ParseMode returns the mode of a name in any case.
func ParseMode(name string) (Mode, error) {
	m := Mode(strings.ToUpper(name))
	if !slices.Contains([]Mode{ReadWrite, ReadOnly, ReadOnlyOverride, Import}, m) {
		return "", Errorf(InvalidMode,
			"Invalid mode. Valid values are READWRITE, READONLY, READONLY_OVERRIDE and IMPORT.")
	}
	return m, nil
}

// Settings are those of a subject or of the whole registry. A zero field is not set.
type Settings struct {
	Compatibility Compatibility `json:"compatibility,omitempty"`
	Normalize     *bool         `json:"normalize,omitempty"`
	Mode          Mode          `json:"mode,omitempty"`
}

// over returns s, with the fields that it does not set taken from base.
func (s Settings) over(base Settings) Settings {
	return Settings{
		cmp.Or(s.Compatibility, base.Compatibility), cmp.Or(s.Normalize, base.Normalize), cmp.Or(s.Mode, base.Mode),
	}
}

// Settings returns the settings that are set on a subject, or globally for "".
func (s *State) Settings(subject string) Settings { return s.settings[subject] }

// Effective returns the settings that apply to a subject: its own, then the global ones, then the defaults.
func (s *State) Effective(subject string) Settings {
	global := s.settings[""].over(Settings{Compatibility: Backward, Mode: ReadWrite})
	effective := s.settings[subject].over(global)
	if global.Mode == ReadOnlyOverride {
		effective.Mode = ReadOnlyOverride
	}
	return effective
}
