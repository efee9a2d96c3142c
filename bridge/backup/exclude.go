package backup

import (
	"fmt"
	"slices"
	"strings"

	"sluice/core/systopic"
)

// The parts of a cluster that Exclusions.Parts can name.
const (
	partSettings  = "settings"
	partACLs      = "acls"
	partQuotas    = "quotas"
	partUsers     = "users"
	partPasswords = "passwords"
	partSchemas   = "schemas"
	partHistory   = "history"
	partHidden    = "hidden" // topics and groups that the backup's user may not describe
)

var parts = []string{partSettings, partACLs, partQuotas, partUsers, partPasswords, partSchemas, partHidden,
	partHistory}

// Exclusions are what a backup omits deliberately. A name that ends in * is a prefix.
type Exclusions struct {
	Topics []string `json:"topics,omitempty"`
	Groups []string `json:"groups,omitempty"`
	Parts  []string `json:"parts,omitempty"`
}

// Validate rejects unknown parts, and patterns that can match nothing.
func (e Exclusions) Validate() error {
	for _, part := range e.Parts {
		if !slices.Contains(parts, part) {
			return fmt.Errorf("cannot exclude %q: use one of %s", part, strings.Join(parts, ", "))
		}
	}
	for _, pattern := range e.Topics {
		if pattern == "" || strings.ContainsAny(strings.TrimSuffix(pattern, "*"), "*?[ ") {
			return fmt.Errorf("cannot exclude the topics %q: use a name, or a prefix followed by *", pattern)
		}
	}
	return nil
}

// String lists the exclusions. It is empty if there are none.
func (e Exclusions) String() string {
	list := slices.Clone(e.Parts)
	for _, name := range e.Topics {
		list = append(list, "topic "+name)
	}
	for _, name := range e.Groups {
		list = append(list, "group "+name)
	}
	return strings.Join(list, ", ")
}

func (e Exclusions) part(name string) bool  { return slices.Contains(e.Parts, name) }
func (e Exclusions) group(name string) bool { return matches(e.Groups, name) }

// topic also excludes the state of replicated gateways. An old copy would forward messages and run commands again.
func (e Exclusions) topic(name string) bool { return matches(e.Topics, name) || systopic.IsState(name) }

func matches(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		prefix, ok := strings.CutSuffix(pattern, "*")
		return pattern == name || ok && strings.HasPrefix(name, prefix)
	})
}
