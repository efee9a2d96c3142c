package opcua

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gopcua/opcua/id"
	"github.com/gopcua/opcua/ua"
)

const (
	// nestingMax ends a definition that contains itself.
	// Limit: Levels of an OPC UA structure, including the supertypes of its members.
	nestingMax = 16
	// typesMax limits the requests for a server that generates data types without end.
	typesMax = 10_000
)

// layout is how the values of a data type are encoded.
type layout struct {
	builtIn ua.TypeID // or else it is a structure
	kind    ua.StructureType
	fields  []field
	err     error // why it cannot be decoded
}

type field struct {
	name            string
	layout          *layout
	array, optional bool
}

// layouts is what a session has read of its server's data types. Only the collecting goroutine uses it.
type layouts struct {
	byType, byEncoding map[string]*layout
}

// learnPoints reads the definitions of the points' structures. It must precede their values, because the library
// discards the body of a structure whose encoding is not registered.
func (c *session) learnPoints(ctx context.Context, points []point) error {
	types := map[string]*ua.NodeID{}
	err := c.read(ctx, len(points),
		func(i int) *ua.ReadValueID { return attributeOf(c.node(&points[i]), ua.AttributeIDDataType) },
		func(_ int, v *ua.DataValue, _ time.Time) error {
			if dataType, ok := v.Value.Value().(*ua.NodeID); ok && dataType.Namespace() != 0 {
				types[dataType.String()] = dataType
			}
			return nil
		})
	for _, dataType := range types {
		if err == nil {
			_, err = c.layoutOf(ctx, dataType, 0)
		}
	}
	if _, refused := rejected(err); refused { // structures then have no value, and the other points are not affected
		return nil
	}
	return err
}

// layoutOf returns an error only if a request fails.
func (c *session) layoutOf(ctx context.Context, dataType *ua.NodeID, depth int) (*layout, error) {
	if c.byType == nil {
		c.byType, c.byEncoding = map[string]*layout{}, map[string]*layout{}
	}
	switch n, standard := dataType.IntID(), dataType.Namespace() == 0; {
	case standard && n >= id.Boolean && n <= id.DiagnosticInfo:
		return &layout{builtIn: ua.TypeID(n)}, nil
	case standard && n >= id.Number && n <= id.UInteger:
		return &layout{builtIn: ua.TypeIDVariant}, nil
	case standard && n == id.Enumeration:
		return &layout{builtIn: ua.TypeIDInt32}, nil
	case c.byType[dataType.String()] != nil:
		return c.byType[dataType.String()], nil
	case depth > nestingMax || len(c.byType) >= typesMax:
		return &layout{err: fmt.Errorf("the server has over %d data types, or %d levels", typesMax, nestingMax)}, nil
	}
	l := &layout{}
	c.byType[dataType.String()] = l
	var definition *ua.StructureDefinition
	err := c.read(ctx, 1, func(int) *ua.ReadValueID { return attributeOf(dataType, ua.AttributeIDDataTypeDefinition) },
		func(_ int, v *ua.DataValue, _ time.Time) error {
			if object, ok := v.Value.Value().(*ua.ExtensionObject); ok {
				definition, _ = object.Value.(*ua.StructureDefinition)
			}
			return nil
		})
	switch {
	case err == nil && definition != nil:
		err = c.define(ctx, l, definition, depth)
	case err == nil:
		err = c.inherit(ctx, l, dataType, depth)
	}
	l.err = errors.Join(l.err, err)
	return l, err
}

func (c *session) define(ctx context.Context, l *layout, d *ua.StructureDefinition, depth int) error {
	l.kind = d.StructureType
	if l.kind > ua.StructureTypeUnion {
		l.err = errors.New("structures with subtyped values are not supported")
	}
	for _, f := range d.Fields {
		inner, err := c.layoutOf(ctx, f.DataType, depth+1)
		if err != nil {
			return err
		}
		if f.ValueRank > 1 {
			inner = &layout{err: errors.New("members with several dimensions are not supported")}
		}
		l.fields = append(l.fields, field{f.Name, inner, f.ValueRank == 1, f.IsOptional})
	}
	if encoding := d.DefaultEncodingID; encoding.Namespace() != 0 { // the library has the standard's own
		ua.RegisterExtensionObject(encoding, new(body))
		c.byEncoding[encoding.String()] = l
	}
	return nil
}

// inherit gives a type that is no structure, such as an enumeration, the encoding of its supertype.
func (c *session) inherit(ctx context.Context, l *layout, dataType *ua.NodeID, depth int) error {
	r, err := call[*ua.BrowseResponse](ctx, c.channel, &ua.BrowseRequest{
		View: &ua.ViewDescription{ViewID: ua.NewTwoByteNodeID(0)},
		NodesToBrowse: []*ua.BrowseDescription{{
			NodeID: dataType, BrowseDirection: ua.BrowseDirectionInverse,
			ReferenceTypeID: ua.NewNumericNodeID(0, id.HasSubtype),
		}},
	})
	if err != nil {
		return err
	}
	if len(r.Results) == 1 && len(r.Results[0].References) == 1 {
		parent, err := c.layoutOf(ctx, r.Results[0].References[0].NodeID.NodeID, depth+1)
		if err != nil {
			return err
		}
		l.builtIn = parent.builtIn
	}
	if l.builtIn == ua.TypeIDNull || l.builtIn == ua.TypeIDExtensionObject {
		l.err = errors.New("the server has no DataTypeDefinition of a member")
	}
	return nil
}
