package serde

import (
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestUnframe(t *testing.T) {
	const guid = "000102030405060708090a0b0c0d0e0f"
	for _, c := range []struct{ header, data, want string }{
		{"", "0000000102aa", "258 aa"},
		{"", "0000000007", "7 "},
		{"", "00000001", ""},
		{"", "0000000000aa", ""},
		{"", "0080000000aa", ""},
		{"", "01" + guid + "aa", ""},
		{"0000000007", "00aa", "7 00aa"},
		{"01" + guid, "aa", "00010203-0405-0607-0809-0a0b0c0d0e0f aa"},
		{"01" + guid + "0202", "aa", "00010203-0405-0607-0809-0a0b0c0d0e0f 0202aa"},
		{"0102", "0000000007", ""},
	} {
		header, _ := hex.DecodeString(c.header)
		data, _ := hex.DecodeString(c.data)
		got := ""
		if id, rest, ok := Unframe(header, data); ok {
			got = fmt.Sprintf("%s %x", id, rest)
		}
		if got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
	if _, _, ok := Unframe(Frame(7, nil), nil); ok {
		t.Error("a tombstone is framed")
	}
}

func TestResolve(t *testing.T) {
	missing := errors.New("missing")
	refer := func(subjects ...string) (d Definition) {
		for _, s := range subjects {
			d.References = append(d.References, Reference{s, s, 1})
		}
		return d
	}
	lookup := func(r Reference) (Definition, error) {
		if n, err := strconv.Atoi(r.Subject); err == nil && n > 1 {
			return refer(strconv.Itoa(n-1), strconv.Itoa(n-1)), nil
		}
		d, ok := map[string]Definition{"1": {}, "loop": refer("loop"), "json": {Type: JSON}}[r.Subject]
		if strings.HasPrefix(r.Subject, "big") {
			d.Text = strings.Repeat(" ", TextBytesMax)
		} else if !ok {
			return d, missing
		}
		return d, nil
	}
	if found, err := Resolve(refer("3", "1"), lookup); fmt.Sprint(found, err) != "[{1  true} {2  false} {3  true}] <nil>" {
		t.Error(found, err)
	}
	if _, err := Resolve(refer("32"), lookup); err != nil {
		t.Error(err)
	}
	if _, err := Resolve(refer("other"), lookup); !errors.Is(err, missing) {
		t.Error(err)
	}
	for subjects, want := range map[string]string{
		"33":    "the schema has a chain of more than 32 references",
		"20 33": "the schema has a chain of more than 32 references",
		"loop":  `version 1 of subject "loop" references itself`,
		"json":  `reference "json" is a schema of type JSON, but must be of type AVRO`,
		"big1 big2 big3 big4 big5 big6 big7 big8 big9": "the schema and its references have more than 8388608 bytes",
		strings.Repeat("1 ", 1001):                     "the schema has more than 1000 references, including indirect ones",
	} {
		if _, err := Resolve(refer(strings.Fields(subjects)...), lookup); fmt.Sprint(err) != want {
			t.Errorf("%.20s: %v", subjects, err)
		}
	}
}

func TestJSON(t *testing.T) {
	document, err := ParseJSON([]byte(` {"b": 1, "a": [1.50, true, null, "\u00e9\/\u0001<"], "b": {}} `))
	if got := string(AppendJSON(nil, document)); err != nil || got != `{"b":{},"a":[1.50,true,null,"é/\u0001<"]}` {
		t.Error(got, err)
	}
	values := []any{float32(21.3), 1e21, math.Inf(-1), []byte{0xff}, time.UnixMilli(1500).UTC(), Days(-1),
		Scaled{big.NewInt(-5), 3}, uint64(math.MaxUint64)}
	const want = `[21.3,1e+21,"-Infinity","/w==","1970-01-01T00:00:01.5Z","1969-12-31",-0.005,18446744073709551615]`
	if got := string(AppendJSON(nil, values)); got != want {
		t.Error(got)
	}
	if _, err := ParseJSON([]byte("{\n  \"a\" 1}")); !strings.HasPrefix(err.Error(), "invalid JSON at line 2, column 7") {
		t.Error(err)
	}
	if _, err := ParseJSON([]byte(strings.Repeat("[", 201) + strings.Repeat("]", 201))); !errors.Is(err, ErrTooDeep) {
		t.Error(err)
	}
	if Exact("1e999999999") != nil {
		t.Error("a huge exponent is expanded")
	}
}

// The pair b is compatible only if a is. When a fails inside a trial, b must not stay compatible.
func TestComparisonForgetsAssumptions(t *testing.T) {
	c := NewComparison(Backward, ".")
	var a, b func()
	a = func() { c.Visit("a", "a", func() { b(); c.Report("CODE", "{reader} differs") }) }
	b = func() { c.Visit("b", "b", func() { c.At("next", a) }) }
	if c.Try(a) {
		t.Error("a is compatible")
	}
	if b(); fmt.Sprint(c.Problems()) != "[CODE at next: the new schema differs]" {
		t.Error(c.Problems())
	}
}
