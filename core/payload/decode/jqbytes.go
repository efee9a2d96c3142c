package decode

import (
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strings"

	"github.com/itchyny/gojq"

	"sluice/core/payload"
)

// byteFunctions are the jq functions for binary payloads, which are arrays of bytes. jq's own @base64d returns text,
// and so replaces the bytes that are not UTF-8.
func byteFunctions() []gojq.CompilerOption {
	options := []gojq.CompilerOption{
		textFunction("fromhex", "hexadecimal digits", parseHex), textFunction("frombase64", "Base64", parseBase64),
	}
	for name, read := range map[string]func([]byte) (any, error){
		"uint": readUnsigned, "int": readSigned, "float": readFloat, "bcd": readBCD,
	} {
		options = append(options, numberFunction(name+"be", false, read), numberFunction(name+"le", true, read))
	}
	return options
}

func parseHex(text string) ([]byte, error) {
	isSeparator := func(r rune) bool { return strings.ContainsRune(" :-\r\n", r) }
	return hex.DecodeString(strings.Join(strings.FieldsFunc(strings.TrimPrefix(text, "0x"), isSeparator), ""))
}

// parseBase64 accepts both alphabets, with or without padding.
func parseBase64(text string) ([]byte, error) {
	if text = strings.TrimRight(text, "=\r\n"); strings.ContainsAny(text, "-_") {
		return base64.RawURLEncoding.DecodeString(text)
	}
	return base64.RawStdEncoding.DecodeString(text)
}

func textFunction(name, what string, parse func(string) ([]byte, error)) gojq.CompilerOption {
	return gojq.WithFunction(name, 0, 0, func(v any, _ []any) any {
		text, isText := v.(string)
		data, err := parse(text)
		if !isText || err != nil {
			return fmt.Errorf("%s: %s: must be a string of %s", name, gojq.Preview(v), what)
		}
		if len(data) > payload.FieldsMax {
			return fmt.Errorf("%s: %d bytes: the limit is %d", name, len(data), payload.FieldsMax)
		}
		array := make([]any, len(data))
		for i, b := range data {
			array[i] = int(b)
		}
		return array
	})
}

// numberFunction returns name(offset; size). read gets the most significant byte first.
func numberFunction(name string, littleEndian bool, read func([]byte) (any, error)) gojq.CompilerOption {
	return gojq.WithFunction(name, 2, 2, func(v any, args []any) any {
		data, err := bytesAt(v, args[0], args[1])
		if littleEndian {
			slices.Reverse(data)
		}
		if err == nil {
			v, err = read(data)
		}
		if err != nil {
			return fmt.Errorf("%s(%s; %s): %w", name, gojq.Preview(args[0]), gojq.Preview(args[1]), err)
		}
		return v
	})
}

var errNoBytes = errors.New("the input must be an array of bytes: use fromhex, frombase64 or format: bytes")

func bytesAt(v, offset, size any) (data []byte, _ error) {
	array, isArray := v.([]any)
	from, hasOffset := wholeNumber(offset, payload.FieldsMax)
	count, hasSize := wholeNumber(size, 8)
	switch {
	case !isArray:
		return nil, errNoBytes
	case !hasOffset || !hasSize || count == 0:
		return nil, errors.New("give an offset from 0, and a size of 1 to 8 bytes")
	case from+count > len(array):
		return nil, fmt.Errorf("the input has only %d bytes", len(array))
	}
	for _, element := range array[from : from+count] {
		b, ok := wholeNumber(element, math.MaxUint8)
		if !ok {
			return nil, errNoBytes
		}
		data = append(data, byte(b))
	}
	return data, nil
}

func wholeNumber(v any, limit float64) (int, bool) {
	f := jqNumber(v)
	return int(f), gojq.TypeOf(v) == "number" && f >= 0 && f <= limit && f == math.Trunc(f)
}

func bitsOf(data []byte) (bits uint64) {
	for _, b := range data {
		bits = bits<<8 | uint64(b)
	}
	return bits
}

// jqInteger returns an int if n fits on every CPU.
func jqInteger(n *big.Int) any {
	if n.BitLen() < 32 {
		return int(n.Int64())
	}
	return n
}

func readUnsigned(data []byte) (any, error) { return jqInteger(new(big.Int).SetBytes(data)), nil }

func readSigned(data []byte) (any, error) {
	unused := 64 - 8*len(data)
	return jqInteger(big.NewInt(int64(bitsOf(data)<<unused) >> unused)), nil
}

func readFloat(data []byte) (any, error) {
	switch len(data) {
	case 4:
		f, _ := payload.Float32(math.Float32frombits(uint32(bitsOf(data)))).Float()
		return f, nil
	case 8:
		return math.Float64frombits(bitsOf(data)), nil
	}
	return nil, errors.New("a floating-point number has 4 or 8 bytes")
}

func readBCD(data []byte) (any, error) {
	digits := hex.EncodeToString(data)
	n, ok := new(big.Int).SetString(digits, 10)
	if !ok {
		return nil, fmt.Errorf("%s is not binary-coded decimal", digits)
	}
	return jqInteger(n), nil
}
