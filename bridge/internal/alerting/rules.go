package alerting

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"time"

	"go.yaml.in/yaml/v3"

	"sluice/bridge/internal/documents"
	"sluice/bridge/stream"
	"sluice/core/inventory"
	"sluice/core/payload/decode"
)

const (
	// rulesMax is the same as for a file.
	// Limit: Alert rules that are edited on the dashboard.
	rulesMax = 1000
	// definitionBytesMax has room for the longest selector and both texts.
	definitionBytesMax = 32 << 10
)

// storedRule is the value of a document whose id is the rule's name.
type storedRule struct {
	// Definition has the settings of a rule in a file. It is decoded later, so that a rule from a newer release is
	// suspended instead of missing, which would resolve its alerts.
	Definition json.RawMessage `json:"definition"`
	Paused     bool            `json:"paused,omitempty"`
	Scope      []string        `json:"scope,omitempty"` // of its first author
}

type parsedRule struct {
	documents.Document[storedRule]
	rule stream.Rule
	err  error
}

var lineNumber = regexp.MustCompile(`(?m)^(yaml: )?line \d+: `)

// parseRule returns a checked rule, whose Stored has only its scope.
func parseRule(value storedRule) (stream.Rule, error) {
	var settings map[string]any
	if json.Unmarshal(value.Definition, &settings) != nil || settings == nil {
		return stream.Rule{}, errors.New("definition: must be an object with the settings of a rule")
	}
	var rule stream.Rule
	text, err := yaml.Marshal(settings)
	if err == nil {
		_, err = decode.YAML(text, &rule, nil)
	}
	if err == nil {
		err = stream.CheckRules([]stream.Rule{rule})
	}
	for _, selector := range value.Scope {
		_, invalid := inventory.ParseSelector(selector)
		err = cmp.Or(err, invalid)
	}
	if err != nil {
		return stream.Rule{}, withoutLines(err)
	}
	rule.Stored = &stream.Stored{Scope: value.Scope}
	return rule, nil
}

// withoutLines removes line numbers, which refer to no text that the user has seen.
func withoutLines(err error) error { return errors.New(lineNumber.ReplaceAllString(err.Error(), "")) }

func parseDocument(d documents.Document[storedRule]) parsedRule {
	p := parsedRule{Document: d}
	if p.rule, p.err = parseRule(d.Value); p.err != nil {
		p.rule.Stored = &stream.Stored{Suspended: true}
	}
	p.rule.Name, p.rule.Stored.Edited = d.ID, d.Edited
	return p
}

// SetFiles replaces the rules from files.
func (s *Service) SetFiles(rules []stream.Rule) {
	s.mu.Lock()
	s.files = slices.Clone(rules)
	s.mu.Unlock()
	s.apply()
}

// Refresh makes one attempt to apply the latest documents. The store reports a failure.
func (s *Service) Refresh(ctx context.Context) {
	_ = s.o.Documents.Refresh(ctx)
	s.apply()
}

// Run applies the edits of stored rules until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	for {
		changed := s.o.Documents.Changed()
		for _, d := range s.apply() {
			d.Value.Paused = true // for the bridges without the file, and for the next start
			_, err := s.stored.Put(ctx, "bridge", d.ID, d.Version, d.Value)
			s.o.Logger.Warn("pausing a stored rule, because a rule from a file has its name", "rule", d.ID, "error", err)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// apply gives the stream both kinds of rules. Of two rules with one name, the one that is being evaluated continues, so
// that no alert resolves or fires again. It returns the stored rules that have lost in this way.
func (s *Service) apply() (displaced []documents.Document[storedRule]) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.parsed == nil && s.o.Documents.Ready() != nil {
		s.o.Stream.SetRules(s.files)
		return nil
	}
	var stored []stream.Rule
	parsed, files := map[string]parsedRule{}, slices.Clone(s.files)
	for _, d := range s.stored.All() {
		p, known := s.parsed[d.ID]
		if !known || p.Version != d.Version || !p.Edited.Equal(d.Edited) {
			p = parseDocument(d)
		}
		parsed[d.ID] = p
		twin := slices.IndexFunc(files, func(r stream.Rule) bool { return r.Name == d.ID })
		switch {
		case d.Value.Paused:
		case twin >= 0 && s.running[d.ID]:
			displaced = append(displaced, d)
		case twin >= 0:
			files = slices.Delete(files, twin, twin+1)
			fallthrough
		default:
			stored = append(stored, p.rule)
		}
	}
	s.parsed, s.running = parsed, map[string]bool{}
	for _, r := range files {
		s.running[r.Name] = true
	}
	s.o.Stream.SetRules(files)
	s.o.Stream.SetStoredRules(stored)
	return displaced
}

// Problem returns why some rules are not evaluated.
func (s *Service) Problem() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []error
	for _, name := range slices.Sorted(maps.Keys(s.parsed)) {
		if p := s.parsed[name]; p.err != nil && !p.Value.Paused {
			all = append(all, fmt.Errorf("the stored rule %q is not evaluated: upgrade this bridge, or correct the rule "+
				"on the dashboard: %w", name, p.err))
		}
	}
	for _, r := range s.files {
		if s.heldLocked(r.Name) {
			all = append(all, fmt.Errorf("the rule %q from a file is not evaluated, because a rule on the dashboard has "+
				"its name: rename it, or delete the other", r.Name))
		}
	}
	return errors.Join(all...)
}

func recipientsOf(r *stream.Rule) []string { return slices.Concat(r.Notify, r.EscalateTo) }

// Recipients returns the names of the rules that name each recipient, including the paused ones.
func (s *Service) Recipients() map[string][]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	rules, users := slices.Clone(s.files), map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(s.parsed)) {
		rules = append(rules, s.parsed[name].rule)
	}
	for i := range rules {
		for _, name := range recipientsOf(&rules[i]) {
			users[name] = append(users[name], rules[i].Name)
		}
	}
	return users
}

// heldLocked reports whether a rule from a file has lost its name to a stored rule.
func (s *Service) heldLocked(name string) bool { return s.parsed != nil && !s.running[name] }

// isFileRule reports whether a rule from a file, on this bridge or another, is known to use a name.
func (s *Service) isFileRule(name string) bool {
	named := func(r stream.Rule) bool { return r.Name == name && r.Stored == nil }
	return slices.ContainsFunc(s.o.Stream.Rules(), named) ||
		len(s.o.Stream.Book().Find(time.Now(), func(a *stream.Alert) bool {
			return a.State == stream.Firing && a.Rule == name && !a.Stored
		})) > 0
}
