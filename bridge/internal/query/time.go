package query

import (
	"net/url"
	"time"
)

// ParseTime reads a time as the export does, and returns it in milliseconds. name is for the error.
func ParseTime(name, text string, zone *time.Location, fallback int64) (int64, error) {
	return parseTime(url.Values{name: {text}}, name, zone, fallback)
}
