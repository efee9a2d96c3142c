package postgres

import (
	"cmp"

	"sluice/bridge/connect"
)

// Options configures a sink. It is the section postgres of a connector.
type Options struct {
	Name string `yaml:"-"` // of the connector; identifies its offsets
	// Database URL: `postgres://user@host/database`.
	URL string `yaml:"url"`
	// Table, optionally as `schema.table`. It is created if it does not exist.
	Table string `yaml:"table"`
	// `readings` (the default) writes one row per decoded reading. `records` writes one row per Kafka record.
	Rows string `yaml:"rows"`
	// Optional columns: `type`, `text`, `integer`, `labels`, `quality`, `name`, `lat`, `lon`, `window_count`,
	// `window_min`, `window_max`, `window_sum`, `window_first`, `window_last`.
	Columns []string `yaml:"columns"`
}

// IsSet implements connect.SinkConfig.
func (o Options) IsSet() bool { return o.URL+o.Table+o.Rows != "" || len(o.Columns) > 0 }

// NewSink implements connect.SinkConfig.
func (o Options) NewSink(connector string) (connect.Sink, error) {
	o.Name, o.Rows = connector, cmp.Or(o.Rows, Readings)
	return New(o)
}
