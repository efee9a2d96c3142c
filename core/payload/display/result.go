package display

import (
	"encoding/json"
	"fmt"
	"strings"

	"sluice/core/payload/canonical"
	"sluice/core/payload/decode"
)

// Result is the JSON form of a decode.Result.
type Result struct {
	Format   string            `json:"format,omitempty"`
	Mapping  string            `json:"mapping,omitempty"`
	Readings []json.RawMessage `json:"readings"` // in the canonical format
	Warnings []string          `json:"warnings,omitempty"`
	Ignored  bool              `json:"ignored,omitempty"`
	Error    string            `json:"error,omitempty"`
}

// ResultOf converts the result of decoding.
func ResultOf(r *decode.Result) Result {
	out := Result{Format: r.Format, Mapping: r.Mapping, Readings: []json.RawMessage{}, Ignored: r.Ignored}
	for i := range r.Readings {
		out.Readings = append(out.Readings, canonical.Append(nil, &r.Readings[i]))
	}
	for i := range r.Faults {
		out.Readings, out.Ignored = append(out.Readings, canonical.Append(nil, &r.Faults[i])), false
	}
	for _, w := range r.Warnings {
		if r.Err == nil || !strings.HasPrefix(r.Err.Error(), w) {
			out.Warnings = append(out.Warnings, w)
		}
	}
	if more := r.Skipped - len(r.Warnings); more > 0 {
		out.Warnings = append(out.Warnings, fmt.Sprintf("%d more", more))
	}
	if r.Err != nil {
		out.Error = r.Err.Error()
	}
	return out
}
