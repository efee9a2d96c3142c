package connect

import (
	"cmp"
	"errors"
	"fmt"
	"time"
)

// SinkConfig is the section of a connector's YAML that configures one kind of sink. Each sink's package implements it
// on a struct with YAML tags.
type SinkConfig interface {
	// IsSet reports whether the section is in use. `sluice config print` writes unused sections with empty values.
	IsSet() bool
	// NewSink applies the defaults, validates the settings and creates the sink without opening it. An error begins
	// with the name of the invalid setting.
	NewSink(connector string) (Sink, error)
}

// SourceConfig is the section of a connector's YAML that configures a source. The scheme of the URL selects the kind.
type SourceConfig struct {
	Table Table `yaml:",inline"`
	// Poll interval, at least 2 seconds. 0 means 5 seconds. A row is copied to the topic only after two consecutive
	// polls have found it.
	Every time.Duration `yaml:"every"`
	// `json` (the default) writes each row as a JSON object. `avro` registers the schema of the rows with
	// `schemaRegistry`, and writes Avro.
	Format string `yaml:"format"`
}

const (
	pollIntervalDefault = 5 * time.Second
	// pollIntervalMin exceeds a second because many tables store whole seconds: more rows can get the newest time
	// until that second is over.
	// Limit: Shortest poll interval of a source.
	pollIntervalMin = 2 * time.Second
)

// Interval returns the poll interval.
func (c SourceConfig) Interval() time.Duration { return cmp.Or(c.Every, pollIntervalDefault) }

// Validate checks all settings except the URL, which the source checks. An error begins with the setting's name.
func (c SourceConfig) Validate() error {
	switch {
	case c.Table.Table == "":
		return errors.New("table: a table name is required")
	case c.Table.Column == "":
		return errors.New("column: an incrementing column is required, such as an id or a timestamp")
	case c.Format != "" && c.Format != "json" && c.Format != "avro":
		return fmt.Errorf("format: %q: must be json or avro", c.Format)
	case c.Interval() < pollIntervalMin:
		return fmt.Errorf("every: %s: the poll interval must be at least %s", c.Every, pollIntervalMin)
	}
	return nil
}
