package produce

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	client "sluice/bridge/registry"
	"sluice/cmd/internal/cli"
	"sluice/cmd/internal/cli/registry"
	"sluice/core/hint"
	"sluice/core/payload/framed"
	"sluice/core/serde"
)

// encoder encodes keys or values with a registered schema.
type encoder struct {
	name    string // the schema as the flag gives it; "": none
	message string

	id     int32
	schema serde.Schema
}

func (o *produce) addSchemaFlags(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&o.values.name, "schema", "",
		"serialize JSON input values with this schema from the registry: a schema id, SUBJECT[:VERSION], "+
			"or \"latest\" for the latest version of the subject TOPIC-value")
	f.StringVar(&o.keys.name, "key-schema", "",
		"serialize JSON input keys with this schema from the registry: a schema id, SUBJECT[:VERSION], "+
			"or \"latest\" for the latest version of the subject TOPIC-key")
	f.StringVar(&o.values.message, "message", "",
		"Protobuf message type of the values (default: the first message type in the schema)")
	f.StringVar(&o.keys.message, "key-message", "",
		"Protobuf message type of the keys (default: the first message type in the schema)")
	registry.AddFlag(c)
}

func (o *produce) openSchemas(c *cobra.Command, topic string) error {
	if o.values.message != "" && o.values.name == "" || o.keys.message != "" && o.keys.name == "" {
		return cli.Usagef(c, "--message requires --schema, and --key-message requires --key-schema")
	}
	if o.values.name == "" && o.keys.name == "" {
		return nil
	}
	server, err := registry.NewClient(c, &o.Connection)
	if err != nil {
		return err
	}
	if err := o.values.open(c, server, topic+"-value"); err != nil {
		return err
	}
	return o.keys.open(c, server, topic+"-key")
}

func (e *encoder) open(c *cobra.Command, server *sr.Client, subject string) (err error) {
	if e.name == "" {
		return nil
	}
	if id, err := strconv.ParseInt(e.name, 10, 32); err == nil && id > 0 {
		e.id = int32(id)
	} else if e.id, err = e.lookup(c, server, subject); err != nil {
		return err
	}
	e.schema, err = framed.New(client.New(server)).Schema(c.Context(), serde.ID{Number: e.id})
	switch {
	case errors.Is(err, framed.ErrNotFound):
		return hint.With(fmt.Errorf("schema %d is not in the registry", e.id), "`sluice schema list` shows the ids")
	case errors.Is(err, framed.ErrDenied):
		return fmt.Errorf("read schema %d: %w", e.id, framed.ErrDenied)
	}
	return registry.Explain(err)
}

func (e *encoder) lookup(c *cobra.Command, server *sr.Client, subject string) (int32, error) {
	version := -1
	if e.name != "latest" {
		subject = strings.TrimSuffix(e.name, ":latest")
	}
	if colon := strings.LastIndexByte(subject, ':'); colon > 0 {
		if n, err := strconv.Atoi(subject[colon+1:]); err == nil {
			subject, version = subject[:colon], n
		}
	}
	found, err := server.SchemaByVersion(c.Context(), subject, version)
	if rejected, ok := errors.AsType[*sr.ResponseError](err); ok && rejected.ErrorCode == sr.ErrSubjectNotFound.Code {
		return 0, hint.With(fmt.Errorf("subject %s has no schema", subject), "register one with `sluice schema register`")
	}
	return int32(found.ID), registry.Explain(err)
}

// encode leaves null as it is. Text that is not JSON of the schema is tried as a string, so a key needs no quotes.
func (e *encoder) encode(text []byte) ([]byte, error) {
	if e.schema == nil || text == nil {
		return text, nil
	}
	if text = bytes.TrimPrefix(text, []byte(ByteOrderMark)); !utf8.Valid(text) {
		return nil, errors.New("the input is not UTF-8 text: encoding with a schema requires JSON")
	}
	encoded, err := e.schema.Encode(e.message, text)
	if start := bytes.TrimSpace(text); err != nil && (len(start) == 0 || start[0] != '{' && start[0] != '[') {
		if quoted, failed := e.schema.Encode(e.message, serde.AppendJSON(nil, string(text))); failed == nil {
			encoded, err = quoted, nil
		}
	}
	if err != nil {
		return nil, fmt.Errorf("the input does not match schema %d: %w", e.id, err)
	}
	return serde.Frame(e.id, encoded), nil
}

// encoding returns a function that encodes a record and passes it on.
func (o *produce) encoding(next func(*kgo.Record, inputPosition) error) func(*kgo.Record, inputPosition) error {
	if cmp.Or(o.values.name, o.keys.name) == "" {
		return next
	}
	return func(r *kgo.Record, at inputPosition) (err error) {
		if r.Key, err = o.keys.encode(r.Key); err != nil {
			return fmt.Errorf("%v: encode the key: %w", at, err)
		}
		if r.Value, err = o.values.encode(r.Value); err != nil && at.blank {
			return nil // a blank line is a record only if the schema is that of a string
		} else if err != nil {
			return fmt.Errorf("%v: encode the value: %w", at, err)
		}
		// A line of `consume -o json` has the headers that named the schemas of the original.
		r.Headers = slices.DeleteFunc(r.Headers, func(h kgo.RecordHeader) bool {
			return h.Key == serde.KeyHeader && o.keys.schema != nil || h.Key == serde.ValueHeader && o.values.schema != nil
		})
		return next(r, at)
	}
}
