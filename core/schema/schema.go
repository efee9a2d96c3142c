// Package schema is the state of the schema registry: schemas with their ids, subjects with their versions, and the
// settings of both.
//
// A [Machine] is the pure state machine that assigns ids. It runs on package coordinator, and its records are in
// __schema_registry. A [Replica] follows those records, so that every node can serve reads. A committed id never names
// another schema. The package treats a schema as opaque text: package registry parses it and checks compatibility.
package schema

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	// BytesMax limits the text of all schemas together, because every node that serves them holds them in memory.
	// Limit: Size of all schemas together.
	BytesMax = 256 << 20
	// EntriesMax limits the number of ids, versions and subjects together, for the same reason.
	// Limit: Schema ids, versions and subjects together.
	EntriesMax = 1_000_000
	// SubjectBytesMax leaves room for a topic name of 249 bytes and a fully qualified record name.
	// Limit: Size of a subject's name.
	SubjectBytesMax = 1024
)

// Latest selects the highest version of a subject.
const Latest = -1

// Reference is an import of another schema, by the name that the importing schema uses for it.
type Reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// Key returns the referenced version.
func (r Reference) Key() Key { return Key{r.Subject, r.Version} }

// Key identifies a version of a subject.
type Key struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

func compareKeys(a, b Key) int {
	return cmp.Or(strings.Compare(a.Subject, b.Subject), cmp.Compare(a.Version, b.Version))
}

// Schema is a registered schema. It is immutable.
type Schema struct {
	ID         int32       `json:"id"`
	GUID       string      `json:"guid"`
	Type       string      `json:"schemaType,omitempty"`
	Text       string      `json:"schema,omitempty"`
	References []Reference `json:"references,omitempty"`
	// Digest is the schema's identity, and NormalDigest that of its normalized form. See [State.Digest].
	Digest       string `json:"digest"`
	NormalDigest string `json:"normalDigest,omitempty"`
}

// Version is a version of a subject, with its schema.
type Version struct {
	Subject string
	Number  int32
	Deleted bool // soft-deleted
	Schema
}

// Key returns the version's subject and number.
func (v Version) Key() Key { return Key{v.Subject, v.Number} }

// Digest returns the identity of a schema. It covers the digests of the referenced schemas, because a subject's version
// number can name another schema after a permanent delete.
func (s *State) Digest(schemaType, text string, references []Reference) (string, error) {
	h := sha256.New()
	add := func(field string) { _, _ = fmt.Fprintf(h, "%d:%s", len(field), field) }
	add(schemaType)
	add(text)
	for _, r := range references {
		target, err := s.Referenced(r)
		if err != nil {
			return "", err
		}
		add(r.Name)
		add(r.Subject)
		add(fmt.Sprint(r.Version))
		add(target.Digest)
	}
	return hex.EncodeToString(h.Sum(nil)), nil
}

// FormatGUID returns the text form of a GUID.
func FormatGUID(g [16]byte) string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", g[:4], g[4:6], g[6:8], g[8:10], g[10:])
}

// ParseGUID returns the first 16 bytes of a hexadecimal text, ignoring hyphens.
func ParseGUID(text string) (guid [16]byte, ok bool) {
	raw, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	return guid, err == nil && copy(guid[:], raw) == len(guid)
}

// CheckSubject rejects a name that a subject cannot have.
func CheckSubject(name string) error {
	var reason string
	switch {
	case name == "" || len(name) > SubjectBytesMax:
		reason = fmt.Sprintf("the name must be 1 to %d bytes long", SubjectBytesMax)
	case !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl):
		reason = "the name must be UTF-8 text without control characters"
	case name == "." || name == ".." || name == "__GLOBAL" || name == "__EMPTY":
		reason = "the name is reserved"
	case strings.HasPrefix(name, ":."):
		reason = "schema contexts are not supported, so it must not begin with \":.\""
	default:
		return nil
	}
	return Errorf(InvalidSubject, "The specified subject %.100q is not valid: %s.", name, reason)
}
