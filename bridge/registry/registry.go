// Package registry is the schema registry's client for the bridge, connectors and the commands that decode records.
//
// It distinguishes a missing schema from an unavailable registry, so that consumers wait for the latter.
package registry

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/sr"

	"sluice/bridge/health"
	"sluice/core/payload/framed"
	"sluice/core/serde"
)

// The error codes of the registry's API that say something about one schema or subject.
const (
	codeDenied         = 40301
	codeSubjectMissing = 40401
	codeSchemaMissing  = 40403
)

// Client implements framed.Source. It is safe for concurrent use.
type Client struct {
	servers []*sr.Client
	current atomic.Int32 // the server that responded last
	logger  *slog.Logger // nil until Attach
}

// New returns a client that asks the servers in turn until one responds.
func New(servers ...*sr.Client) *Client { return &Client{servers: servers} }

// call repeats a request on the next server unless the response was a success or a client error.
func (c *Client) call(ctx context.Context, request func(*sr.Client) error) (err error) {
	first := int(c.current.Load())
	for i := range c.servers {
		next := (first + i) % len(c.servers)
		err = request(c.servers[next])
		rejected, _ := errors.AsType[*sr.ResponseError](err)
		if err == nil || ctx.Err() != nil ||
			rejected != nil && rejected.ErrorCode != 0 && rejected.StatusCode < http.StatusInternalServerError {
			c.current.Store(int32(next))
			break
		}
	}
	return explain(err)
}

// ErrUnauthenticated is wrapped by the error for missing or wrong credentials.
var ErrUnauthenticated = errors.New("authentication failed")

func explain(err error) error {
	rejected, ok := errors.AsType[*sr.ResponseError](err)
	switch {
	case !ok:
		return err
	case rejected.ErrorCode == codeDenied:
		return health.Deny(responseError{rejected, framed.ErrDenied})
	case rejected.ErrorCode >= codeSubjectMissing && rejected.ErrorCode <= codeSchemaMissing:
		return responseError{rejected, framed.ErrNotFound}
	case rejected.StatusCode == http.StatusUnauthorized:
		return health.Deny(fmt.Errorf("%s: %w: check the user and password", rejected.URL, ErrUnauthenticated))
	}
	return fmt.Errorf("%s: HTTP status %d: %.1000s", rejected.URL, rejected.StatusCode, strings.TrimSpace(err.Error()))
}

// responseError has the registry's message, and its meaning for a decoder.
type responseError struct {
	error
	meaning error
}

func meaningOf(err error) error {
	response, _ := errors.AsType[responseError](err)
	return response.meaning
}

// definitionOf converts the response to a fetch.
func definitionOf(s sr.Schema, err error) (serde.Definition, error) {
	if meaning := meaningOf(err); meaning != nil {
		return serde.Definition{}, meaning
	} else if err == nil && s.Schema == "" {
		err = errors.New("the response has no schema: check that the URL is that of a schema registry")
	}
	return Definition(s), err
}

// Definition converts a schema of franz-go.
func Definition(s sr.Schema) serde.Definition {
	d := serde.Definition{Type: s.Type.String(), Text: s.Schema}
	for _, ref := range s.References {
		d.References = append(d.References, serde.Reference{Name: ref.Name, Subject: ref.Subject, Version: ref.Version})
	}
	return d
}

// ByID implements framed.Source.
func (c *Client) ByID(ctx context.Context, id serde.ID) (serde.Definition, error) {
	var found sr.SubjectSchema
	err := c.call(ctx, func(server *sr.Client) (err error) {
		if id.Number != 0 {
			found.Schema, err = server.SchemaByID(ctx, int(id.Number))
		} else {
			found, err = server.SchemaByGUID(ctx, id.String())
		}
		return err
	})
	if c.logger != nil && errors.Is(meaningOf(err), framed.ErrDenied) { // the decoder asks again only after a while
		c.logger.Warn("records are not decoded, because access to their schema is denied", "schema", id.String(),
			"error", err)
	}
	return definitionOf(found.Schema, err)
}

// NumberOf returns the numeric id of a schema that is named by its GUID, for framed.Decoder.Numbered.
func (c *Client) NumberOf(ctx context.Context, id serde.ID) (int32, error) {
	var found []sr.ContextID
	err := c.call(ctx, func(server *sr.Client) (err error) {
		found, err = server.SchemaIDsByGUID(ctx, id.String())
		if rejected, ok := errors.AsType[*sr.ResponseError](err); ok && rejected.StatusCode == http.StatusNotFound {
			return nil // also from a registry that lacks this request
		}
		return err
	})
	if meaning := meaningOf(err); meaning != nil {
		return 0, meaning
	} else if err != nil {
		return 0, err
	}
	for _, f := range found {
		if f.Context == "." { // the default context, in which ByID looks
			return int32(f.ID), nil
		}
	}
	return 0, framed.ErrNotFound
}

// ByReference implements framed.Source. It also finds versions that are soft-deleted.
func (c *Client) ByReference(ctx context.Context, ref serde.Reference) (serde.Definition, error) {
	found, err := c.Version(sr.WithParams(ctx, sr.ShowDeleted), ref.Subject, ref.Version)
	return definitionOf(found.Schema, err)
}

// Version returns a version of a subject, or the latest one for -1.
func (c *Client) Version(ctx context.Context, subject string, version int) (found sr.SubjectSchema, err error) {
	err = c.call(ctx, func(server *sr.Client) (err error) {
		found, err = server.SchemaByVersion(ctx, subject, version)
		return err
	})
	return found, err
}

// Register returns the id of a schema without references, and adds it to the subject unless it is there. It looks
// first, so that it also works with a read-only registry.
func (c *Client) Register(ctx context.Context, subject string, d serde.Definition) (int32, error) {
	s := sr.Schema{Schema: d.Text}
	if err := s.Type.UnmarshalText([]byte(d.Type)); err != nil {
		return 0, err
	}
	var found sr.SubjectSchema
	err := c.call(ctx, func(server *sr.Client) (err error) {
		found, err = server.LookupSchema(ctx, subject, s)
		if _, responded := errors.AsType[*sr.ResponseError](err); responded {
			found.ID, err = server.RegisterSchema(ctx, subject, s, -1, -1)
		}
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("register the schema of subject %s: %w", subject, err)
	}
	return int32(found.ID), nil
}
