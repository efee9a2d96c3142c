package payload

import (
	"context"
	"errors"
)

var (
	// ErrSchemaUnavailable means that the registry could not be asked for a schema. The record must be read again
	// later; it is not undecodable.
	ErrSchemaUnavailable = errors.New("the schema registry is unavailable")
	// ErrSchemaUnknown means that the registry does not give out a schema with the id. The record may be binary data
	// that only happens to begin like one with a schema id.
	ErrSchemaUnknown = errors.New("the schema is unknown")
)

// Schemas decodes records that name a schema of a registry. Package framed implements it. Programs that do not create
// one link no schema language.
type Schemas interface {
	// Framed reports whether the message's value names a schema.
	Framed(m *Message) bool
	// Load fetches the schemas of a framed message unless they are cached. An error wraps ErrSchemaUnavailable.
	Load(ctx context.Context, m *Message) error
	// Unframe replaces the value, and a key that names a schema too, with JSON or, for a string, with its text. It
	// returns the name of the value's format. It uses only the schemas that Load has fetched.
	Unframe(m *Message) (format string, err error)
}
