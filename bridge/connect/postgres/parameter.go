package postgres

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math/big"
	"strconv"
	"strings"
	"time"

	"sluice/bridge/internal/columntype"
	"sluice/core/serde"
)

// parameter returns the text of a value for a column of the given type, or nil for NULL. The value's own type is nil
// without a schema.
func parameter(column string, t *serde.Type, v any) ([]byte, error) {
	if v == nil {
		return nil, nil
	}
	if element, ok := strings.CutSuffix(column, "[]"); ok {
		return arrayParameter(element, t, v)
	}
	text, isText := v.(string)
	switch {
	case column == "json" || column == "jsonb":
		if isText && (t == nil || t.Kind != serde.Any) && json.Valid([]byte(text)) { // a JSON column of another database
			return []byte(text), nil
		}
		return serde.AppendJSON(nil, v), nil
	case column == "bytea" && isText && t == nil:
		data, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			return nil, fmt.Errorf("a bytea column needs base64, got %s", serde.Describe(v))
		}
		return scalarText(data), nil
	case column == "smallint" || column == "integer" || column == "bigint":
		if i, ok := serde.Integer(v); ok { // such as 5.0
			return strconv.AppendInt(nil, i, 10), nil
		}
	case column == "date" || column == "interval" || strings.HasPrefix(column, "time"):
		switch v := v.(type) {
		case json.Number, int32, int64, uint64, float32, float64: // the server would read 200101 as a date
			return nil, fmt.Errorf("the number %v has no unit of time for a column of type %s: "+
				"declare its type in the schema, or send text", v, column)
		case serde.LocalTime: // the result must not depend on the session's zone
			return scalarText(v.Time), nil
		case string:
			if strings.HasPrefix(column, "time") {
				return timeText(column, v)
			}
		}
	}
	return scalarText(v), nil
}

// checkScale rejects a declared decimal that the server would round. Other numbers may be approximations already.
func (c *column) checkScale(v any) error {
	if c.modifier < 0 || !strings.HasPrefix(c.typ, "numeric") {
		return nil
	}
	switch v := v.(type) {
	case []any:
		for _, item := range v {
			if err := c.checkScale(item); err != nil {
				return err
			}
		}
	case serde.Scaled:
		scale := int((c.modifier - 4) << 21 >> 21) // the modifier is 4 plus a number that ends with 11 signed bits
		digits := v.Unscaled.String()
		if zeros := len(digits) - len(strings.TrimRight(digits, "0")); v.Unscaled.Sign() != 0 && v.Scale-zeros > scale {
			return fmt.Errorf("column %s has the scale %d, and would round %s: change its type",
				c.name, scale, serde.Abbreviate(v.String()))
		}
	}
	return nil
}

func scalarText(v any) []byte {
	switch v := v.(type) {
	case string:
		return append([]byte{}, v...)
	case []byte:
		return hex.AppendEncode([]byte(`\x`), v)
	case time.Duration:
		return []byte(serde.Scaled{Unscaled: big.NewInt(v.Microseconds()), Scale: 6}.String() + " seconds")
	case serde.Days:
		if v == columntype.InfiniteDate || v == -columntype.InfiniteDate {
			return infinity(v < 0)
		}
	case time.Time:
		if !v.Before(columntype.InfiniteTime) || !v.After(columntype.MinusInfiniteTime) {
			return infinity(v.Year() < 0)
		}
		return v.UTC().AppendFormat(nil, "2006-01-02T15:04:05.999999Z") // the server would round, maybe into the next day
	}
	return bytes.Trim(serde.AppendJSON(nil, v), `"`)
}

func infinity(negative bool) []byte {
	if negative {
		return []byte("-infinity")
	}
	return []byte("infinity")
}

var arrayEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// arrayParameter returns an array literal for a list, or for the text of a JSON array.
func arrayParameter(column string, t *serde.Type, v any) ([]byte, error) {
	var element *serde.Type
	if text, ok := v.(string); ok && strings.HasPrefix(text, "[") && json.Valid([]byte(text)) {
		var err error
		if v, err = serde.ParseJSON([]byte(text)); err != nil {
			return nil, err
		}
	} else if t != nil {
		element = t.Elem
	}
	list, ok := v.([]any)
	if !ok {
		return scalarText(v), nil
	}
	literal := []byte("{")
	for i, item := range list {
		if i > 0 {
			literal = append(literal, ',')
		}
		_, nested := item.([]any)
		nested = nested && column != "json" && column != "jsonb"
		convert := parameter
		if nested {
			convert = arrayParameter
		}
		switch text, err := convert(column, element, item); {
		case err != nil:
			return nil, err
		case text == nil:
			literal = append(literal, "NULL"...)
		case nested:
			literal = append(literal, text...)
		default:
			literal = fmt.Appendf(literal, `"%s"`, arrayEscaper.Replace(string(text)))
		}
	}
	return append(literal, '}'), nil
}
