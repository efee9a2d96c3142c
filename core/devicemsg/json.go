package devicemsg

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// marshal encodes a value that cannot fail to encode, and leaves <, > and & readable.
func marshal(v any) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		panic("BUG: a record does not encode: " + err.Error())
	}
	return bytes.TrimSpace(b.Bytes())
}

// unmarshalStrict rejects unknown fields: a command with a misspelt expiry must not get the default one.
func unmarshalStrict(value []byte, j *commandJSON) error {
	const example = `; a command is one JSON object, such as {"device":"lamp-7","payload":"on"}`
	value = bytes.TrimSpace(bytes.TrimPrefix(value, []byte("\ufeff")))
	if !utf8.Valid(value) || bytes.IndexByte(value, 0) >= 0 {
		return errors.New("the record is not UTF-8 text" + example)
	}
	if !json.Valid(value) || value[0] != '{' {
		return fmt.Errorf("the record %.60q is not a JSON object%s", value, example)
	}
	d := json.NewDecoder(bytes.NewReader(value))
	d.DisallowUnknownFields()
	err := d.Decode(j)
	var mismatch *json.UnmarshalTypeError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &mismatch) && mismatch.Field == "reply":
		return errors.New("reply: must be true or false")
	case errors.As(err, &mismatch) && mismatch.Field == "install":
		return errors.New("install: must be a JSON object with artifact and profile")
	case errors.As(err, &mismatch):
		return fmt.Errorf("%s: must be a JSON string", mismatch.Field)
	}
	return fmt.Errorf("%.80s; the fields of a command are id, device, payload, payload_base64, content_type, topic, "+
		"response_topic, reply, ttl, expires, timeout, sender, install and cancel", strings.TrimPrefix(err.Error(), "json: "))
}

// parseDuration reads a number of seconds, or a string such as "90s" or "2d". It returns 0 for an absent field.
func parseDuration(field string, raw json.RawMessage) (time.Duration, error) {
	if raw == nil || isNull(raw) {
		return 0, nil
	}
	text := strings.Trim(string(raw), `"`)
	d, err := time.ParseDuration(text)
	if err != nil {
		unit := time.Second
		if days, ok := strings.CutSuffix(text, "d"); ok {
			text, unit = days, 24*time.Hour
		}
		if n, err := strconv.ParseFloat(text, 64); err == nil && n > 0 && n*float64(unit) <= float64(TTLMax) {
			d = time.Duration(n * float64(unit))
		}
	}
	if d <= 0 || d > TTLMax {
		return 0, fmt.Errorf(`%s: %.60s: must be a positive duration of at most 7 days, such as "90s", "10m" or "2d"`,
			field, raw)
	}
	return d, nil
}

func formatDuration(d time.Duration) json.RawMessage {
	if d == 0 {
		return nil
	}
	return marshal(d.String())
}
