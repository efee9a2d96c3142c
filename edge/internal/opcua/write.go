package opcua

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"math/big"
	"reflect"
	"slices"

	"github.com/gopcua/opcua/ua"

	"sluice/core/devicemsg"
	"sluice/core/payload"
	"sluice/edge/command"
)

// command writes one point. It runs on a goroutine of the command queue.
func (d *device) command(ctx context.Context, c devicemsg.Command) ([]byte, error) {
	err := d.write(ctx, c.Payload)
	d.update(func(s *Status) {
		if err == nil {
			s.Writes++
		} else {
			s.FailedWrites++
		}
	})
	return nil, err
}

// withState wraps the error that selects a command's state, and keeps its text out of the reason.
func withState(reason, state error) error { return fmt.Errorf("%w%.0w", reason, state) }

var errNotSent = withState(errors.New("the command was not sent: it expired, or the gateway stopped"),
	command.ErrRefused)

func (d *device) write(ctx context.Context, body []byte) error {
	p, v, err := d.checkWrite(body)
	if err != nil {
		return withState(err, command.ErrRefused)
	}
	select { // commands that waited while the gateway was down arrive before it has connected
	case <-d.attempted:
	case <-ctx.Done():
		return errNotSent
	}
	s := d.session.Load()
	if s == nil {
		return errors.New("nothing was written: the gateway is not connected to the OPC UA server")
	}
	kind, err := s.typeOf(ctx, p)
	if ctx.Err() != nil {
		return errNotSent
	}
	if err != nil {
		return fmt.Errorf("nothing was written: read the type of point %q: %w", p.name, err)
	}
	variant, err := convert(v, kind)
	if err != nil {
		return withState(fmt.Errorf("point %q: %w", p.name, err), command.ErrRefused)
	}
	r, err := call[*ua.WriteResponse](ctx, s.channel, &ua.WriteRequest{NodesToWrite: []*ua.WriteValue{{
		NodeID: s.node(p), AttributeID: ua.AttributeIDValue, // many servers reject a value with timestamps
		Value: &ua.DataValue{EncodingMask: ua.DataValueValue, Value: variant},
	}}})
	if err = checkCount(err, func() int { return len(r.Results) }, 1); err == nil && r.Results[0]>>30 != 0 {
		err = status(r.Results[0])
	}
	if code, responded := rejected(err); responded && isBad(code) && !inconclusive(code) {
		return fmt.Errorf("the server rejected the write: %w", err)
	}
	if err != nil {
		return withState(fmt.Errorf("%w; the server may have applied the write", err), command.ErrNoAnswer)
	}
	return nil
}

// inconclusive reports whether a server may have passed the write on to a device that did not confirm it.
func inconclusive(code ua.StatusCode) bool {
	return slices.Contains([]ua.StatusCode{
		ua.StatusBadTimeout, ua.StatusBadRequestTimeout, ua.StatusBadCommunicationError, ua.StatusBadNoCommunication,
		ua.StatusBadRequestInterrupted,
	}, code&^0xFFFF)
}

// checkWrite returns the point and the value of a command's payload, if the settings allow the write.
func (d *device) checkWrite(body []byte) (p *point, v payload.Value, err error) {
	if !d.config.Writes {
		return nil, v, errors.New("writes are disabled: set writes: true on the server in the gateway's configuration")
	}
	name, v, ok := parseWrite(body)
	if !ok {
		return nil, v, errors.New(`the payload must be a JSON object with one point and a number, boolean or text, ` +
			`such as {"setpoint":21.5}`)
	}
	list := d.list.Load()
	if list == nil {
		return nil, v, errNoList
	}
	points := list.points
	i := slices.IndexFunc(points, func(p point) bool { return p.name == name })
	if i < 0 {
		return nil, v, fmt.Errorf("the point list has no point %q", payload.Abbreviate(name))
	}
	if p = &points[i]; !p.writable {
		return nil, v, fmt.Errorf("point %q is not marked writable in the point list", name)
	}
	if v, err = p.allow(v); err != nil {
		return nil, v, fmt.Errorf("point %q: %w", name, err)
	}
	return p, v, nil
}

// allow checks the bounds, and replaces a state by its number.
func (p *point) allow(v payload.Value) (payload.Value, error) {
	v, err := p.states.Number(v)
	if err != nil {
		return v, err
	}
	hasMin, hasMax := p.min.Kind() != payload.None, p.max.Kind() != payload.None
	switch {
	case v.Kind() == payload.Text && (hasMin || hasMax):
		return v, errors.New("it has min or max, so the value must be a number")
	case hasMin && compare(v, p.min) < 0:
		return v, fmt.Errorf("%s is below the minimum %s", v, p.min)
	case hasMax && compare(v, p.max) > 0:
		return v, fmt.Errorf("%s is above the maximum %s", v, p.max)
	}
	return v, nil
}

// parseWrite reads {"name": value} token by token, because a map would hide a name that appears twice.
func parseWrite(body []byte) (name string, v payload.Value, ok bool) {
	d := json.NewDecoder(bytes.NewReader(body))
	d.UseNumber()
	var tokens [5]json.Token
	var err error
	for i := 0; i < len(tokens) && err == nil; i++ {
		tokens[i], err = d.Token()
	}
	if tokens[0] != json.Delim('{') || tokens[3] != json.Delim('}') || !errors.Is(err, io.EOF) {
		return "", v, false
	}
	name, _ = tokens[1].(string)
	switch value := tokens[2].(type) {
	case bool:
		return name, payload.Bool(value), true
	case string:
		return name, payload.String(value), true
	case json.Number:
		v, ok = payload.ParseNumber(string(value))
		f, _ := v.Float()
		return name, v, ok && !math.IsInf(f, 0)
	}
	return name, v, false
}

// typeOf returns the built-in type that a point's node takes, or TypeIDNull for an array. For a derived type, such as
// an enumeration, it is that of the current value.
func (c *session) typeOf(ctx context.Context, p *point) (ua.TypeID, error) {
	r, err := call[*ua.ReadResponse](ctx, c.channel, &ua.ReadRequest{
		TimestampsToReturn: ua.TimestampsToReturnNeither,
		NodesToRead:        []*ua.ReadValueID{attributeOf(c.node(p), ua.AttributeIDDataType), valueOf(c.node(p))},
	})
	if err := checkCount(err, func() int { return len(r.Results) }, 2); err != nil {
		return 0, err
	}
	declared, current := r.Results[0], r.Results[1].Value
	switch node, _ := declared.Value.Value().(*ua.NodeID); {
	case isBad(declared.Status):
		return 0, status(declared.Status)
	case current.Has(ua.VariantArrayValues):
		return ua.TypeIDNull, nil
	case builtInType(node) != ua.TypeIDNull:
		return builtInType(node), nil
	}
	return current.Type(), nil
}

// builtInType returns TypeIDNull unless a data type is exactly Boolean, String or one of the types of numbers.
func builtInType(dataType *ua.NodeID) ua.TypeID {
	if dataType == nil || dataType.Namespace() != 0 || dataType.IntID() > uint32(ua.TypeIDString) {
		return ua.TypeIDNull
	}
	return ua.TypeID(dataType.IntID())
}

// convert returns v in exactly the given type, as servers require. It never rounds to an integer or wraps around.
func convert(v payload.Value, kind ua.TypeID) (*ua.Variant, error) {
	zeros := [...]any{
		nil, false, int8(0), uint8(0), int16(0), uint16(0), int32(0), uint32(0), int64(0), uint64(0),
		float32(0), 0.0, "",
	}
	if kind == ua.TypeIDNull || int(kind) >= len(zeros) {
		return nil, errors.New("only a single number, boolean or string can be written")
	}
	out := reflect.New(reflect.TypeOf(zeros[kind])).Elem()
	f, _ := v.Float()
	n, accuracy := exact(v).Int(nil)
	number := v.Kind() == payload.Number || v.Kind() == payload.Integer
	switch whole := number && accuracy == big.Exact; {
	case kind == ua.TypeIDString && v.Kind() == payload.Text:
		out.SetString(v.String())
	case kind == ua.TypeIDBoolean && v.Kind() != payload.Text && (f == 0 || f == 1):
		out.SetBool(f == 1)
	case out.CanFloat() && number && !out.OverflowFloat(f):
		out.SetFloat(f)
	case out.CanInt() && whole && n.IsInt64() && !out.OverflowInt(n.Int64()):
		out.SetInt(n.Int64())
	case out.CanUint() && whole && n.IsUint64() && !out.OverflowUint(n.Uint64()):
		out.SetUint(n.Uint64())
	default:
		return nil, fmt.Errorf("%q does not fit its type %s", payload.Abbreviate(v.String()), typeName(kind))
	}
	return ua.NewVariant(out.Interface())
}

func typeName(kind ua.TypeID) string {
	if names := [...]string{
		"", "Boolean", "SByte", "Byte", "Int16", "UInt16", "Int32", "UInt32", "Int64", "UInt64", "Float", "Double",
		"String", "DateTime", ua.TypeIDStatusCode: "StatusCode", ua.TypeIDLocalizedText: "LocalizedText",
	}; int(kind) < len(names) {
		return names[kind]
	}
	return ""
}
