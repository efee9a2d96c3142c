package documents

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// Decode reads the body of an edit. It rejects unknown fields, so that a typing error in a file is not ignored. Its
// errors quote no value.
func Decode(body []byte, into any) error {
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	err := d.Decode(into)
	wrong, isWrongType := errors.AsType[*json.UnmarshalTypeError](err)
	switch {
	case err == nil:
		return nil
	case isWrongType:
		kind, _, _ := strings.Cut(wrong.Value, " ")
		return fmt.Errorf("%w request: the field %q has the wrong type, %s", ErrInvalid, wrong.Field, kind)
	case strings.HasPrefix(err.Error(), "json: unknown field"):
		return fmt.Errorf("%w request: %s", ErrInvalid, strings.TrimPrefix(err.Error(), "json: "))
	}
	return fmt.Errorf("%w request: the body is not JSON", ErrInvalid)
}

type dryRunKey struct{}

// DryRun returns a context in which Put and Delete make all their checks, but write nothing.
func DryRun(ctx context.Context) context.Context { return context.WithValue(ctx, dryRunKey{}, true) }

func isDryRun(ctx context.Context) bool { return ctx.Value(dryRunKey{}) != nil }
