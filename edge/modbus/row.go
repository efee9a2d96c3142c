package modbus

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"sluice/core/payload"
	"sluice/edge/internal/cell"
)

var tables = map[string]table{
	"coil": coils, "discrete": discreteInputs, "discreteinput": discreteInputs, "holding": holdingRegisters,
	"holdingregister": holdingRegisters, "input": inputRegisters, "inputregister": inputRegisters,
	"0x": coils, "1x": discreteInputs, "3x": inputRegisters, "4x": holdingRegisters,
}

// types gives the kind and the number of registers of each type.
var types = map[string]struct {
	kind  kind
	count int
}{
	"bool": {boolean, 1}, "uint16": {unsigned, 1}, "int16": {signed, 1}, "uint32": {unsigned, 2}, "int32": {signed, 2},
	"uint64": {unsigned, 4}, "int64": {signed, 4}, "float32": {float, 2}, "float64": {float, 4}, "string": {text, 0},
	// Vendors' names that leave no doubt about the size.
	"u16": {unsigned, 1}, "u32": {unsigned, 2}, "u64": {unsigned, 4}, "s16": {signed, 1}, "s32": {signed, 2},
	"s64": {signed, 4}, "i16": {signed, 1}, "i32": {signed, 2}, "i64": {signed, 4}, "f32": {float, 2}, "f64": {float, 4},
	"real": {float, 2}, "lreal": {float, 4},
	"bcd16": {bcd, 1}, "bcd32": {bcd, 2}, "bcd64": {bcd, 4}, "sunssf": {exponent, 1},
}

// parser reads the cells of a row. It keeps the first error.
type parser struct {
	row
	err error
}

func (r *parser) has(field string) bool { return r.cells[field] != "" }

func (r *parser) fail(field, format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf("%s: %q: %s", field, payload.Abbreviate(r.cells[field]), fmt.Sprintf(format, args...))
	}
}

// forbid rejects fields that would have no effect.
func (r *parser) forbid(reason string, fields ...string) {
	for _, field := range fields {
		if r.has(field) {
			r.fail(field, "%s", reason)
		}
	}
}

// check keeps the error of a field, if there is one.
func (r *parser) check(field string, err error) {
	if err != nil {
		r.fail(field, "%v", err)
	}
}

func (r *parser) value(field string) payload.Value {
	v, err := cell.Number(r.cells[field], r.semicolons)
	if field == "scale" && errors.Is(err, cell.ErrNotNumber) {
		r.fail(field, "must be a number, or the name of a point of type sunssf")
	}
	r.check(field, err)
	return v
}

func (r *parser) number(field string, otherwise float64) float64 {
	if !r.has(field) {
		return otherwise
	}
	f, _ := r.value(field).Float()
	return f
}

// integer returns a required whole number, or low after an error.
func (r *parser) integer(field string, low, high int) int {
	f := r.number(field, math.NaN())
	if f != math.Trunc(f) || f < float64(low) || f > float64(high) {
		r.fail(field, "must be a whole number from %d to %d", low, high)
		return low
	}
	return int(f)
}

func (r *parser) flag(field string) bool {
	set, err := cell.Flag(r.cells[field])
	r.check(field, err)
	return set
}

// point validates the row.
func (row row) point(defaultOrder string) (*point, error) {
	r := &parser{row: row}
	p := &point{name: payload.CleanText(r.cells["name"]), unit: payload.CleanText(r.cells["unit"])}
	p.table = tables[strings.TrimSuffix(letters(r.cells["table"]), "s")]
	switch {
	case p.name == "" || len(p.name) > payload.NameBytesMax:
		r.fail("name", "must be 1 to %d bytes long", payload.NameBytesMax)
	case len(p.unit) > payload.UnitBytesMax:
		r.fail("unit", "must be at most %d bytes long", payload.UnitBytesMax)
	case p.table == 0:
		r.fail("table", "must be holding, input, coil or discrete; "+
			`register 40001 in the device's manual is address 0 in the table "holding"`)
	}
	r.readType(p)
	p.address = r.integer("address", 0, 1<<16-p.count)
	if !p.table.bits() {
		var err error
		p.order, err = parseOrder(cmp.Or(r.cells["order"], defaultOrder))
		p.order.swapWords, r.err = p.order.swapWords && p.kind != text, cmp.Or(r.err, err)
	}
	r.readConversion(p)
	r.readStates(p)
	r.readInterval(p)
	r.readWriting(p)
	return p, r.err
}

func (r *parser) readType(p *point) {
	name := letters(r.cells["type"])
	if name == "" && (p.table.bits() || r.has("bit") && !r.has("bits")) {
		name = "bool"
	}
	t, known := types[cmp.Or(name, "uint16")]
	p.kind, p.count = t.kind, max(1, t.count)
	switch {
	case !known:
		r.fail("type", "must be bool, int16, uint16, int32, uint32, int64, uint64, float32, float64, "+
			"bcd16, bcd32, bcd64, sunssf or string")
	case p.table.bits() && p.kind != boolean:
		r.fail("type", "must be bool for a coil or discrete input")
	case p.table.bits():
		r.forbid("does not apply to a coil or discrete input", "bit", "bits", "length", "noValue")
	case p.kind == text:
		p.count = r.integer("length", 1, registersMax)
		r.forbid("does not apply to a string", "bit", "bits", "noValue")
	case r.has("length") && r.number("length", 0) != float64(p.count):
		r.fail("length", "must be %d, the number of registers that the type %s occupies",
			p.count, cmp.Or(name, "uint16"))
	case p.kind == float:
		r.forbid("does not apply to a floating-point number", "bit", "bits")
	case p.kind == exponent:
		r.forbid("does not apply to a scale factor", "bit", "bits", "scale", "offset", "states")
		p.noValue = new(uint64(0x8000))
	case r.has("bits"):
		p.bit = r.integer("bit", 0, 16*p.count-1)
		p.bits = r.integer("bits", 1, 16*p.count-p.bit)
	case r.has("bit"):
		p.kind, p.bit, p.bits = boolean, r.integer("bit", 0, 16*p.count-1), 1
	}
}

func (r *parser) readConversion(p *point) {
	p.scale, p.offset = 1, r.number("offset", 0)
	if name := r.cells["scale"]; r.factors[name] {
		p.factorName = payload.CleanText(name)
		r.forbid("does not apply with a scale factor", "offset")
		p.noValue = notImplemented(p)
	} else {
		p.scale = r.number("scale", 1)
	}
	if p.scale == 0 {
		r.fail("scale", "must not be 0")
	}
	if (p.scaled() || p.factorName != "") && (p.kind == boolean || p.kind == text) {
		r.forbid("applies only to numbers", "scale", "offset")
	}
	if !r.has("noValue") || r.err != nil {
		return
	}
	raw, fits := p.rawOf(r.value("noValue"), 16*p.count)
	if digits, ok := strings.CutPrefix(strings.ToLower(r.cells["noValue"]), "0x"); ok { // the bits themselves
		n, err := strconv.ParseUint(digits, 16, 16*p.count)
		raw, fits = n, err == nil
	}
	if p.noValue = &raw; !fits {
		r.fail("noValue", "does not fit the point's type: give the raw register contents in hexadecimal, "+
			"such as 0xFFFF")
	}
}

// notImplemented returns the value by which a SunSpec device marks a point that it lacks, or nil if there is none.
func notImplemented(p *point) *uint64 {
	switch {
	case p.bits == 0 && p.kind == signed:
		return new(uint64(1) << (p.width() - 1))
	case p.bits == 0 && p.kind == unsigned:
		return new(uint64(1)<<p.width() - 1)
	}
	return nil
}

// readStates reads a list such as 0=stopped;1=running.
func (r *parser) readStates(p *point) {
	if !r.has("states") {
		return
	}
	if p.kind == float || p.kind == text || p.scaled() || p.factorName != "" {
		r.fail("states", "applies only to integers and booleans without a scale or offset")
	}
	var err error
	p.states, err = cell.ParseStates(r.cells["states"])
	r.check("states", err)
}

func (r *parser) readInterval(p *point) {
	if !r.has("interval") {
		return
	}
	p.interval, _ = time.ParseDuration(strings.ReplaceAll(r.cells["interval"], " ", ""))
	if p.interval < intervalMin || p.interval > intervalMax {
		r.fail("interval", "must be a duration from %v to 24h, such as 1s or 15m", intervalMin)
	}
}

func (r *parser) readWriting(p *point) {
	p.writable, p.min, p.max = r.flag("writable"), r.number("min", math.Inf(-1)), r.number("max", math.Inf(1))
	switch {
	case !p.writable:
		r.forbid("applies only to writes: remove the limit, or set writable: true", "min", "max")
	case p.table != coils && p.table != holdingRegisters:
		r.fail("writable", "only coils and holding registers can be written")
	case p.kind == text || p.kind == exponent:
		r.fail("writable", "a point that is a string or a scale factor cannot be written")
	case p.min > p.max:
		r.err = cmp.Or(r.err, errors.New("the point's min is greater than its max"))
	}
}
