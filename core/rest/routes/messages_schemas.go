package routes

import (
	"context"
	"errors"

	"sluice/core/payload/framed"
	"sluice/core/rest/api"
	"sluice/core/schema"
	"sluice/core/schema/registry"
	"sluice/core/serde"
)

// schemaSource implements framed.Source with the node's registry and one caller's permissions.
type schemaSource struct {
	node Node
	call *api.Call
}

func (s schemaSource) ByID(ctx context.Context, id serde.ID) (serde.Definition, error) {
	who, err := s.node.caller(s.call)
	switch {
	case err != nil:
		return serde.Definition{}, err
	case id.Number == 0:
		return definitionOf(s.node.Schemas.SchemaByGUID(ctx, who, id.String()))
	}
	return definitionOf(s.node.Schemas.Schema(ctx, who, id.Number))
}

func (s schemaSource) ByReference(ctx context.Context, ref serde.Reference) (serde.Definition, error) {
	who, err := s.node.caller(s.call)
	if err != nil {
		return serde.Definition{}, err
	}
	v, err := s.node.Schemas.Version(ctx, who, ref.Subject, int32(ref.Version), true)
	return definitionOf(v.Schema, err)
}

func definitionOf(s schema.Schema, err error) (serde.Definition, error) {
	if rejected, ok := errors.AsType[*schema.Error](err); ok {
		switch rejected.Code {
		case schema.Forbidden:
			err = framed.ErrDenied
		case schema.SubjectNotFound, schema.VersionNotFound, schema.SchemaNotFound:
			err = framed.ErrNotFound
		}
	}
	return registry.Definition(s), err
}
