package ingest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"sluice/core/payload/timestamp"
)

// jsonTime reads the time at a path of a JSON payload as milliseconds since 1970. Texts without a zone are in zone.
func jsonTime(payload []byte, path string, zone *time.Location, arrival time.Time) (int64, error) {
	raw, ok, err := find(payload, path)
	if err != nil {
		return 0, err
	}
	text := strings.TrimSpace(string(raw))
	quoted := strings.HasPrefix(text, `"`)
	if quoted {
		if err := json.Unmarshal(raw, &text); err != nil {
			return 0, fmt.Errorf("field %q cannot be read: %w", path, err)
		}
		text = strings.TrimSpace(text)
	}
	if !ok || text == "" || !quoted && text == "null" {
		return 0, fmt.Errorf("the payload has no field %q", path)
	}
	t, err := timestamp.Parse(text, zone, arrival)
	if err != nil {
		return 0, fmt.Errorf("field %q: %w", path, err)
	}
	return t.UnixMilli(), nil
}

// find returns the value at a path: names of fields and positions in lists, with points between them. A name may have points itself.
func find(value []byte, path string) (raw json.RawMessage, ok bool, err error) {
	value = bytes.TrimSpace(value)
	if len(value) > 0 && value[0] == '[' {
		return findInList(value, path)
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(value, &fields); err != nil {
		return nil, false, fmt.Errorf("the payload is not a JSON object: %w", err)
	}
	if raw, ok := fields[path]; ok {
		return raw, true, nil
	}
	for at, c := range path {
		if inner, ok := fields[path[:at]]; c == '.' && ok && isTree(inner) {
			if raw, ok, err := find(inner, path[at+1:]); ok || err != nil {
				return raw, ok, err
			}
		}
	}
	return nil, false, nil
}

func findInList(value []byte, path string) (raw json.RawMessage, ok bool, err error) {
	position, rest, more := strings.Cut(path, ".")
	n, err := strconv.Atoi(position)
	if err != nil {
		return nil, false, errors.New("the payload is not a JSON object, but a list: the path needs a position in it, from 0 on")
	}
	var list []json.RawMessage
	if err := json.Unmarshal(value, &list); err != nil {
		return nil, false, fmt.Errorf("the payload is not JSON: %w", err)
	}
	if n < 0 || n >= len(list) {
		return nil, false, nil
	}
	if !more {
		return list[n], true, nil
	}
	if !isTree(list[n]) {
		return nil, false, nil
	}
	return find(list[n], rest)
}

func isTree(raw json.RawMessage) bool { return len(raw) > 0 && (raw[0] == '{' || raw[0] == '[') }
