package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"sluice/core/schema"
	"sluice/core/serde"
	"sluice/core/serde/language"
)

// messagesMax limits the incompatibilities that one response lists.
const messagesMax = 100

// Draft is a schema as a client sent it.
type Draft struct {
	Type       string // "" is Avro
	Text       string
	References []schema.Reference // a version may be schema.Latest
	Normalize  bool               // the subject's setting can also turn it on

	imported bool // it keeps its spelling
}

// prepared is a draft in the form in which it is stored.
type prepared struct {
	parsed       serde.Schema
	schema       schema.Schema // without id and GUID
	normalized   bool
	basis        schema.Basis
	predecessors []schema.Version
}

// prepare parses a draft as a new version of a subject. It does not bring the replica up to date.
func (r *Registry) prepare(ctx context.Context, who Caller, subject string, d Draft) (p prepared, err error) {
	if err := checkDraft(d); err != nil {
		return p, err
	}
	p.schema = schema.Schema{Type: cmp.Or(d.Type, serde.Avro), Text: d.Text, References: slices.Clone(d.References)}
	err = r.cluster.Read(func(s *schema.State) (err error) {
		if err := r.pinReferences(s, who, p.schema.References); err != nil {
			return err
		}
		normalize := s.Effective(subject).Normalize
		if p.normalized = d.Normalize || normalize != nil && *normalize; p.normalized {
			p.schema.References = sortedByName(p.schema.References)
		}
		p.predecessors = s.Predecessors(subject)
		p.basis, err = s.Basis(subject, p.schema.References)
		return err
	})
	if err != nil {
		return p, err
	}
	if p.parsed, err = r.parse(ctx, p.schema); err != nil {
		return p, err
	}
	if !d.imported {
		if err := r.respell(ctx, subject, &p); err != nil {
			return p, err
		}
	}
	normal := p.parsed.Normalized()
	if p.schema.Text = p.parsed.Text(); p.normalized {
		p.schema.Text = normal
	}
	if err := checkDraft(Draft{Text: p.schema.Text}); err != nil { // a printed descriptor is longer than its base64
		return p, err
	}
	err = r.cluster.Read(func(s *schema.State) (err error) {
		if p.schema.Digest, err = s.Digest(p.schema.Type, p.schema.Text, p.schema.References); err == nil {
			p.schema.NormalDigest, err = s.Digest(p.schema.Type, normal, sortedByName(p.schema.References))
		}
		return err
	})
	return p, err
}

func checkDraft(d Draft) error {
	switch {
	case strings.TrimSpace(d.Text) == "":
		return schema.Errorf(schema.InvalidSchema, "Empty schema")
	case len(d.Text) > serde.TextBytesMax:
		return schema.Errorf(schema.TooLarge, "The schema has %d bytes, more than the limit of %d: split it into "+
			"referenced schemas.", len(d.Text), serde.TextBytesMax)
	case !utf8.ValidString(d.Text):
		return schema.Errorf(schema.InvalidSchema, "Invalid schema: it is not UTF-8 text.")
	case len(d.References) > serde.ReferencesMax:
		return schema.Errorf(schema.InvalidSchema, "Invalid schema: it has %d references, more than the limit of %d.",
			len(d.References), serde.ReferencesMax)
	}
	for _, r := range d.References {
		if r.Name == "" || len(r.Name) > schema.SubjectBytesMax {
			return schema.Errorf(schema.InvalidSchema, "Invalid schema: the name of a reference must have 1 to %d "+
				"bytes.", schema.SubjectBytesMax)
		}
	}
	return nil
}

func sortedByName(references []schema.Reference) []schema.Reference {
	return slices.SortedStableFunc(slices.Values(references), func(a, b schema.Reference) int {
		return strings.Compare(a.Name, b.Name)
	})
}

// pinReferences replaces schema.Latest by a number. The caller must be allowed to read what it references, because it
// could read that through the new schema.
func (r *Registry) pinReferences(s *schema.State, who Caller, references []schema.Reference) error {
	for i := range references {
		reference := &references[i]
		if err := r.authorizeVersion(s, who, reference.Key()); err != nil {
			return err
		}
		if v, err := s.Version(reference.Subject, reference.Version, false); err == nil {
			reference.Version = v.Number
		}
	}
	return nil
}

// Definition converts a schema for the packages that parse it.
func Definition(s schema.Schema) serde.Definition {
	d := serde.Definition{Type: s.Type, Text: s.Text}
	for _, r := range s.References {
		d.References = append(d.References, serde.Reference{Name: r.Name, Subject: r.Subject, Version: int(r.Version)})
	}
	return d
}

func (r *Registry) referenced(reference serde.Reference) (d serde.Definition, err error) {
	err = r.cluster.Read(func(s *schema.State) error {
		v, err := s.Referenced(
			schema.Reference{Name: reference.Name, Subject: reference.Subject, Version: int32(reference.Version)})
		d = Definition(v.Schema)
		return err
	})
	return d, err
}

// compute runs work that can take long for a large schema. A panic fails only the request, and not the node.
func (r *Registry) compute(ctx context.Context, work func()) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = schema.Errorf(schema.Internal, "Checking the schema failed: %v. Report this bug with the schema.", cause)
		}
	}()
	if ctx.Err() == nil {
		select {
		case r.parsing <- struct{}{}:
			defer func() { <-r.parsing }()
			work()
			return nil
		case <-ctx.Done():
		}
	}
	return schema.Errorf(schema.Unavailable, "The node did not finish checking the schema in time. Try again.")
}

func (r *Registry) parse(ctx context.Context, s schema.Schema) (parsed serde.Schema, err error) {
	if busy := r.compute(ctx, func() { parsed, err = language.Parse(Definition(s), r.referenced) }); busy != nil {
		return nil, busy
	}
	if _, ours := errors.AsType[*schema.Error](err); err == nil || ours {
		return parsed, err
	}
	if s.ID != 0 {
		return nil, schema.Errorf(schema.InvalidSchema, "Invalid schema: the registered schema %d cannot be parsed: %v",
			s.ID, err)
	}
	return nil, schema.Errorf(schema.InvalidSchema, "Invalid schema: %v", err)
}

// Format returns the text of a schema in one of the formats of serde.Schema; "" is the stored text.
func (r *Registry) Format(ctx context.Context, s schema.Schema, format string) (string, error) {
	if format == "" {
		return s.Text, nil
	}
	parsed, err := r.parse(ctx, s)
	if err != nil {
		return "", err
	}
	var text string
	err = r.compute(ctx, func() { text = parsed.Format(format) })
	return text, err
}

// incompatibilities returns the problems with the first of the versions that has any.
func (r *Registry) incompatibilities(ctx context.Context, newer serde.Schema, level schema.Compatibility,
	versions []schema.Version) (messages []string, err error) {
	if level == schema.None {
		return nil, nil
	}
	backward, forward := level.Directions()
	for _, v := range versions {
		older, err := r.parse(ctx, v.Schema)
		if err == nil {
			err = r.compute(ctx, func() { messages = serde.Compare(newer, older, backward, forward) })
		}
		if err != nil {
			return nil, err
		}
		if more := len(messages) - messagesMax; more > 0 {
			messages = append(messages[:messagesMax], fmt.Sprintf("and %d more", more))
		}
		if len(messages) > 0 {
			return append(messages, fmt.Sprintf("{oldSchemaVersion: %d}", v.Number),
				fmt.Sprintf("{compatibility: '%s'}", level)), nil
		}
	}
	return nil, nil
}

// Lookup returns the version of a subject that has a schema, or else one that has an equivalent schema.
func (r *Registry) Lookup(ctx context.Context, who Caller, subject string, d Draft,
	deleted bool) (v schema.Version, err error) {
	if _, err := r.Versions(ctx, who, subject, deleted); err != nil {
		return v, err
	}
	p, err := r.prepare(ctx, who, subject, d)
	if err != nil {
		return v, err
	}
	err = r.cluster.Read(func(s *schema.State) error {
		var ok bool
		if v, ok = s.Find(subject, p.schema.Digest, p.schema.NormalDigest, deleted); !ok {
			return schema.Errorf(schema.SchemaNotFound, "Schema not found")
		}
		return nil
	})
	return v, err
}

// Check returns why a schema is incompatible with a version of a subject, at the subject's compatibility level. With
// the number 0, it checks the versions that a registration would.
func (r *Registry) Check(ctx context.Context, who Caller, subject string, number int32, d Draft) ([]string, error) {
	if err := r.authorize(who.onSubject(describe, subject), actionRead, subject); err != nil {
		return nil, err
	}
	var against []schema.Version
	err := r.read(ctx, func(s *schema.State) error {
		v, err := s.Version(subject, number, false)
		if err == nil {
			against = []schema.Version{v}
		} else if number > 0 { // as in Confluent's registry, any schema can be the first of a subject
			return schema.Errorf(schema.VersionNotFound, "Version %d not found.", number)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	p, err := r.prepare(ctx, who, subject, d)
	if err != nil {
		return nil, err
	}
	if number == 0 {
		against = p.predecessors
	}
	return r.incompatibilities(ctx, p.parsed, p.basis.Compatibility, against)
}

// Compare returns why a registered schema could not follow a version at a compatibility level.
func (r *Registry) Compare(ctx context.Context, newer schema.Schema, older schema.Version,
	level schema.Compatibility) ([]string, error) {
	parsed, err := r.parse(ctx, newer)
	if err != nil {
		return nil, err
	}
	return r.incompatibilities(ctx, parsed, level, []schema.Version{older})
}
