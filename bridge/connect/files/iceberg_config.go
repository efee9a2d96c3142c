package files

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"sluice/bridge/connect"
	"sluice/core/objstore"
)

const (
	// tableFlushDefault is shorter than flushIntervalDefault, because small files are merged.
	tableFlushDefault = 5 * time.Minute
	// snapshotRetentionDefault outlasts most queries. Merges rewrite each row, so a long one multiplies the space.
	snapshotRetentionDefault = time.Hour
)

// TableOptions configures a sink that writes each topic to an Iceberg table. It is the section iceberg of a connector.
type TableOptions struct {
	// Destination for the [Iceberg tables](../data/connect-iceberg.md), one per topic: `s3://BUCKET/PREFIX` or a
	// directory. All processes that run the connector share it.
	Location string `yaml:"location"`
	// `readings` (the default) writes one row per reading. `records` writes one row per Kafka record, with the fields of
	// its schema or JSON object.
	Rows string `yaml:"rows"`
	// [Optional columns](../data/connect.md#optional-columns) of readings. The default is all of them.
	Columns []string `yaml:"columns"`
	// Longest time that rows wait in memory before they are committed. 0 means 5m; the minimum is 100ms.
	FlushInterval time.Duration `yaml:"flushInterval"`
	// How long the files of a replaced snapshot are kept for running queries. 0 means 1h.
	SnapshotRetention time.Duration `yaml:"snapshotRetention"`
}

// IsSet implements connect.SinkConfig.
func (o TableOptions) IsSet() bool {
	return o.Location+o.Rows != "" || len(o.Columns) > 0 || o.FlushInterval != 0 || o.SnapshotRetention != 0
}

// NewSink implements connect.SinkConfig.
func (o TableOptions) NewSink(string) (connect.Sink, error) {
	o.Rows, o.FlushInterval = cmp.Or(o.Rows, Readings), cmp.Or(o.FlushInterval, tableFlushDefault)
	o.SnapshotRetention = cmp.Or(o.SnapshotRetention, snapshotRetentionDefault)
	columns, err := connect.ParseTableColumns(o.Columns)
	shared := Options{Rows: o.Rows, Columns: o.Columns, FlushInterval: o.FlushInterval}
	switch err = cmp.Or(err, shared.validatePartitioned()); {
	case err != nil:
		return nil, err
	case o.Location == "":
		return nil, errors.New("location: a destination is required, such as s3://BUCKET/PREFIX")
	case o.SnapshotRetention < 0:
		return nil, fmt.Errorf("snapshotRetention: %s: must not be negative", o.SnapshotRetention)
	case len(columns) == 0:
		columns = connect.TableColumns()
	}
	if err := objstore.CheckLocation(o.Location); err != nil {
		return nil, fmt.Errorf("location: %w", err)
	}
	return &tableSink{o: o, env: os.Getenv, log: slog.Default(), columns: columns, readings: readingsLayout(columns),
		records: recordLayouts{portable: true}}, nil
}
