package serde

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// ParseJSON returns a document as nil, bool, json.Number, string, []any and Object. Of members with the same name,
// the last value applies.
func ParseJSON(data []byte) (any, error) {
	if !json.Valid(data) {
		err := json.Unmarshal(data, new(json.RawMessage))
		var syntax *json.SyntaxError
		if errors.As(err, &syntax) {
			before := data[:min(syntax.Offset, int64(len(data)))]
			return nil, fmt.Errorf("invalid JSON at line %d, column %d: %w", 1+bytes.Count(before, []byte("\n")),
				len(before)-1-bytes.LastIndexByte(before, '\n'), err)
		}
		return nil, fmt.Errorf("invalid JSON: %w", err)
	}
	p := jsonParser{string(data), NewBudget(len(data))}
	return p.value(0)
}

// jsonParser parses text that is known to be valid.
type jsonParser struct {
	rest   string
	budget Budget
}

// next skips white space and separators, and returns the next byte.
func (p *jsonParser) next() byte {
	for p.rest[0] <= ' ' || p.rest[0] == ',' || p.rest[0] == ':' {
		p.rest = p.rest[1:]
	}
	return p.rest[0]
}

func (p *jsonParser) value(depth int) (any, error) {
	if err := p.budget.Spend(1, 0); err != nil {
		return nil, err
	}
	switch c := p.next(); {
	case c == '"':
		return p.text(), nil
	case (c == '{' || c == '[') && depth >= DepthMax:
		return nil, ErrTooDeep
	case c == '{':
		return p.object(depth + 1)
	case c == '[':
		return p.array(depth + 1)
	}
	token := p.rest
	if end := strings.IndexAny(token, ",]} \t\r\n"); end >= 0 {
		token = token[:end]
	}
	switch p.rest = p.rest[len(token):]; token {
	case "null":
		return nil, nil
	case "true", "false":
		return token == "true", nil
	}
	return json.Number(token), nil
}

func (p *jsonParser) array(depth int) (any, error) {
	list := []any{}
	for p.rest = p.rest[1:]; p.next() != ']'; {
		v, err := p.value(depth)
		if err != nil {
			return nil, err
		}
		list = append(list, v)
	}
	p.rest = p.rest[1:]
	return list, nil
}

func (p *jsonParser) object(depth int) (any, error) {
	object, positions := Object{}, map[string]int{}
	for p.rest = p.rest[1:]; p.next() != '}'; {
		name := p.text()
		v, err := p.value(depth)
		if err != nil {
			return nil, err
		}
		if i, repeated := positions[name]; repeated {
			object[i].Value = v
		} else {
			positions[name], object = len(object), append(object, Member{name, v})
		}
	}
	p.rest = p.rest[1:]
	return object, nil
}

func (p *jsonParser) text() string {
	end := 1
	for ; p.rest[end] != '"'; end++ {
		if p.rest[end] == '\\' {
			end++
		}
	}
	quoted := p.rest[:end+1]
	if p.rest = p.rest[end+1:]; !strings.Contains(quoted, `\`) && utf8.ValidString(quoted) {
		return quoted[1:end]
	}
	var text string
	_ = json.Unmarshal([]byte(quoted), &text) // the document is valid
	return text
}

// AppendJSON appends a decoded value or a parsed document as compact JSON. Bytes become base64, times RFC 3339, and
// numbers that JSON lacks the strings "NaN", "Infinity" and "-Infinity".
func AppendJSON(dst []byte, value any) []byte {
	switch v := value.(type) {
	case nil:
		return append(dst, "null"...)
	case string:
		return appendString(dst, v)
	case []byte:
		return append(base64.StdEncoding.AppendEncode(append(dst, '"'), v), '"')
	case float32:
		return appendFloat(dst, float64(v), 32)
	case float64:
		return appendFloat(dst, v, 64)
	case time.Time:
		return append(v.AppendFormat(append(dst, '"'), time.RFC3339Nano), '"')
	case Days:
		return append(v.Time().AppendFormat(append(dst, '"'), time.DateOnly), '"')
	case LocalTime:
		return appendString(dst, v.String())
	case Clock:
		return appendString(dst, v.String())
	case time.Duration:
		return appendString(dst, seconds(v))
	case []any:
		dst = append(dst, '[')
		for i, element := range v {
			dst = AppendJSON(appendComma(dst, i), element)
		}
		return append(dst, ']')
	case Object:
		dst = append(dst, '{')
		for i, m := range v {
			dst = AppendJSON(append(appendString(appendComma(dst, i), m.Name), ':'), m.Value)
		}
		return append(dst, '}')
	}
	return fmt.Append(dst, value) // a boolean, an integer, json.Number or Scaled
}

func appendComma(dst []byte, position int) []byte {
	if position > 0 {
		return append(dst, ',')
	}
	return dst
}

func appendFloat(dst []byte, f float64, bits int) []byte {
	switch abs := math.Abs(f); {
	case math.IsNaN(f):
		return append(dst, `"NaN"`...)
	case math.IsInf(f, 1):
		return append(dst, `"Infinity"`...)
	case math.IsInf(f, -1):
		return append(dst, `"-Infinity"`...)
	case abs != 0 && (abs < 1e-6 || abs >= 1e21):
		return strconv.AppendFloat(dst, f, 'e', -1, bits)
	}
	return strconv.AppendFloat(dst, f, 'f', -1, bits)
}

// appendString escapes only what JSON requires, as Confluent's registry does.
func appendString(dst []byte, s string) []byte {
	dst = append(dst, '"')
	for _, r := range s {
		if r >= ' ' && r != '"' && r != '\\' {
			dst = utf8.AppendRune(dst, r)
		} else if i := strings.IndexRune("\"\\\b\f\n\r\t", r); i >= 0 {
			dst = append(dst, '\\', `"\bfnrt`[i])
		} else {
			dst = fmt.Appendf(dst, `\u%04X`, r)
		}
	}
	return append(dst, '"')
}

// Sorted returns a copy of a document in which the members of all objects are sorted by name.
func Sorted(document any) any {
	switch v := document.(type) {
	case []any:
		list := make([]any, len(v))
		for i := range v {
			list[i] = Sorted(v[i])
		}
		return list
	case Object:
		object := make(Object, len(v))
		for i, m := range v {
			object[i] = Member{m.Name, Sorted(m.Value)}
		}
		slices.SortFunc(object, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
		return object
	}
	return document
}

// Exact returns the exact value of a number. It returns nil for one with more than 1,100 characters or an exponent
// beyond 1,000, which would take long to compute with.
func Exact(n json.Number) *big.Rat {
	const charactersMax, exponentMax = 1100, 1000
	if i := strings.IndexAny(string(n), "eE"); i >= 0 {
		if exponent, err := strconv.Atoi(string(n[i+1:])); err != nil || exponent > exponentMax || exponent < -exponentMax {
			return nil
		}
	}
	if len(n) > charactersMax || !json.Valid([]byte(n)) {
		return nil
	}
	exact, _ := new(big.Rat).SetString(string(n))
	return exact
}

// Integer returns a number that is a whole number of 64 bits, such as 5, 5.0 or 5e3.
func Integer(value any) (int64, bool) {
	n, ok := value.(json.Number)
	if !ok {
		return 0, false
	}
	if i, err := n.Int64(); err == nil {
		return i, true
	}
	if exact := Exact(n); exact != nil && exact.IsInt() && exact.Num().IsInt64() {
		return exact.Num().Int64(), true
	}
	return 0, false
}

// Describe returns a part of a document for use in a message.
func Describe(value any) string {
	switch v := value.(type) {
	case Object:
		return "an object"
	case []any:
		return "an array"
	case string:
		return strconv.Quote(Abbreviate(v))
	case json.Number:
		return Abbreviate(string(v))
	}
	return string(AppendJSON(nil, value))
}
