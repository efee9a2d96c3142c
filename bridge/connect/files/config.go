package files

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"sluice/bridge/connect"
)

// What a row of a Parquet file is.
const (
	Readings = "readings"
	Records  = "records" // with a column for each field of the record's registered schema
)

const (
	// flushIntervalDefault gives 144 files per day and topic, and stays below the lag at which the Prometheus rules
	// of deploy/prometheus raise an alert.
	flushIntervalDefault = 10 * time.Minute
	// flushIntervalMin keeps an idle connector from polling continuously.
	flushIntervalMin = 100 * time.Millisecond
)

// Options configures a sink. It is the section files of a connector, and has either Dir or Location.
type Options struct {
	Name string `yaml:"-"` // of the connector
	// Output directory for hourly files. No other process may write to it.
	Dir string `yaml:"dir"`
	// `csv`, `jsonl` or `parquet`. The default is `csv` with `dir`, and `parquet` with `location`.
	Format string `yaml:"format"`
	// [Optional columns](../data/connect.md#optional-columns) for CSV and Parquet. By default, Parquet files written to
	// `files.location` have those that describe the reading.
	Columns []string `yaml:"columns"`

	// Destination for [files partitioned by date](../data/connect-s3.md), as an alternative to `dir`:
	// `s3://BUCKET/PREFIX` or a directory. All processes that run the connector can share it.
	Location string `yaml:"location"`
	// Applies to Parquet files in `files.location`. `readings` (the default) writes one row per reading. `records`
	// writes one row per Kafka record, with the fields of its schema or JSON object.
	Rows string `yaml:"rows"`
	// Longest time that rows wait in memory before they are written to `files.location`. 0 means 10m; the minimum is
	// 100ms.
	FlushInterval time.Duration `yaml:"flushInterval"`
}

// IsSet implements connect.SinkConfig.
func (o Options) IsSet() bool {
	return o.Dir+o.Format+o.Location+o.Rows != "" || len(o.Columns) > 0 || o.FlushInterval != 0
}

// NewSink implements connect.SinkConfig.
func (o Options) NewSink(connector string) (connect.Sink, error) {
	o.Name = connector
	switch {
	case o.Location != "" && o.Dir != "":
		return nil, errors.New("location: cannot be combined with dir; to write to both, use two connectors")
	case o.Location != "":
		return NewPartitioned(o)
	case strings.HasPrefix(o.Dir, "s3://"):
		return nil, fmt.Errorf("dir: %q is an S3 URL, not a directory: set location instead of dir", o.Dir)
	case o.Rows != "" && o.Rows != Readings:
		return nil, fmt.Errorf("rows: %q: this value requires the location setting instead of the dir setting", o.Rows)
	case o.FlushInterval != 0:
		return nil, errors.New("flushInterval: applies only to connectors that use the location setting instead of dir")
	}
	o.Format = cmp.Or(o.Format, CSV)
	return New(o)
}

// validatePartitioned checks the settings of a PartitionedSink, after the defaults have been applied.
func (o Options) validatePartitioned() error {
	switch {
	case o.FlushInterval < flushIntervalMin:
		return fmt.Errorf("flushInterval: %s: must be at least %s", o.FlushInterval, flushIntervalMin)
	case o.Rows != Readings && o.Rows != Records:
		return fmt.Errorf("rows: %q: must be %s or %s", o.Rows, Readings, Records)
	case o.Rows == Records && o.Format == CSV:
		return fmt.Errorf("rows: %q requires `format` to be %s or %s", Records, Parquet, JSONLines)
	case o.Rows == Records && len(o.Columns) > 0:
		return fmt.Errorf("columns: applies only to connectors whose `rows` setting is %s", Readings)
	}
	return nil
}
