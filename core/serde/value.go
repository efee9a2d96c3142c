package serde

import (
	"errors"
	"fmt"
	"math/big"
	"strings"
	"time"
)

// TypeNodesMax limits a Type. A few named types that use each other twice expand to a huge tree.
const TypeNodesMax = 10_000

// Kind is the kind of a Type. The comments give the Go type of its values. Any value can also be nil.
type Kind uint8

// The kinds of types.
const (
	Any       Kind = iota // any of the others, or json.Number: unions, recursion, and JSON without a type
	Bool                  // bool
	Int32                 // int32
	Int64                 // int64
	Uint64                // uint64
	Float32               // float32
	Float64               // float64
	String                // string, which is valid UTF-8
	Bytes                 // []byte
	Timestamp             // time.Time
	Date                  // Days
	Decimal               // Scaled
	Record                // Object with one member per field, in their order, and then undeclared JSON properties
	List                  // []any
	Map                   // Object

	// The form Plain has none of these.

	LocalTimestamp // LocalTime
	TimeOfDay      // Clock
	Duration       // time.Duration
	UUID           // string of 36 characters
	Enum           // string
	JSONText       // string, which is valid JSON
)

// Type describes the values of a schema independently of its language. It is a finite tree.
type Type struct {
	Kind             Kind
	Fields           []Field // of a Record
	Elem             *Type   // of a List or Map
	Precision, Scale int     // of a Decimal; with a Precision of 0, each value has its own scale

	// The form Plain has none of these.

	Name    string   // the full name of an Avro record or a Protobuf message
	Aliases []string // earlier names of the Avro field that has this type
}

// Field is a field of a record.
type Field struct {
	Name string
	Type *Type
	// Number is that of a Protobuf field, except in the form Plain.
	Number int32
}

// Value is a decoded key or value. All values of one schema, or of one Protobuf message, have the same Type pointer.
type Value struct {
	Type *Type
	Data any
}

// Object is a record, map or JSON object with its members in order.
type Object []Member

// Member is a member of an Object.
type Member struct {
	Name  string
	Value any
}

// Get returns the value of a member.
func (o Object) Get(name string) (value any, ok bool) {
	for i := range o {
		if o[i].Name == name {
			return o[i].Value, true
		}
	}
	return nil, false
}

// Days is a date, in days since 1970.
type Days int32

// Time returns the start of the day in UTC.
func (d Days) Time() time.Time { return time.Unix(int64(d)*24*60*60, 0).UTC() }

// Scaled is the decimal number Unscaled / 10^Scale.
type Scaled struct {
	Unscaled *big.Int
	Scale    int
}

func (s Scaled) String() string {
	digits, negative := strings.CutPrefix(s.Unscaled.String(), "-")
	if s.Scale > 0 {
		digits = strings.Repeat("0", max(0, s.Scale+1-len(digits))) + digits
		digits = digits[:len(digits)-s.Scale] + "." + digits[len(digits)-s.Scale:]
	}
	if negative {
		return "-" + digits
	}
	return digits
}

// Limits of a decoded value. Nulls and absent fields take no bytes in a record, and names and symbols come from the
// schema, so a value can be far larger than its record.
const (
	valueBytesBase    = 1 << 20
	valueBytesPerByte = 1024
	valueBytesMax     = 64 << 20
	// memberBytes is roughly the memory of a member or list element without its text.
	memberBytes = 32
)

// Errors of values that exceed a limit.
var (
	ErrTooDeep  = errors.New("the schema or value is nested more than 200 levels deep")
	ErrTooLarge = errors.New("the decoded value is too large: the limit is 1 MiB plus 1024 times the size of " +
		"the record, and at most 64 MiB")
)

// Budget is the memory that the rest of a value may take.
type Budget int

// NewBudget returns the budget for decoding a record of the given size.
func NewBudget(size int) Budget {
	return Budget(min(valueBytesBase+valueBytesPerByte*int64(size), valueBytesMax))
}

// Spend accounts for members or list elements, and for bytes of text.
func (b *Budget) Spend(members, text int) error {
	if *b -= Budget(members*memberBytes + text); *b < 0 {
		*b = -1
		return ErrTooLarge
	}
	return nil
}

// FieldError is an error in a field of a value.
type FieldError struct {
	Path string
	Err  error
}

func (e *FieldError) Error() string { return fmt.Sprintf("field %q: %v", e.Path, e.Err) }
func (e *FieldError) Unwrap() error { return e.Err }

// InField returns err as an error of the named field, or of a field inside it.
func InField(name string, err error) error {
	if errors.Is(err, ErrTooDeep) || errors.Is(err, ErrTooLarge) {
		return err
	}
	var inner *FieldError
	if errors.As(err, &inner) {
		return &FieldError{Abbreviate(name) + "." + inner.Path, inner.Err}
	}
	return &FieldError{Abbreviate(name), err}
}
