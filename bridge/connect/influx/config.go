package influx

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice/bridge/connect"
)

const measurementDefault = "readings"

// Options configures a sink. It is the section influx of a connector.
type Options struct {
	// Address of the [InfluxDB or VictoriaMetrics](../data/connect-influx.md) server, without `/write`.
	URL string `yaml:"url"`

	// Database of InfluxDB 1.
	Database string `yaml:"database"`
	// Retention policy of InfluxDB 1. If empty, the database's default applies.
	RetentionPolicy string `yaml:"retentionPolicy"`
	// Organization of InfluxDB 2.
	Org string `yaml:"org"`
	// Bucket of InfluxDB 2.
	Bucket string `yaml:"bucket"`

	// User for basic authentication.
	User string `yaml:"user"`
	// File that contains the user's password.
	PasswordFile string `yaml:"passwordFile"`
	// File that contains an API token of InfluxDB 2. If `bucket` is not set, the token is sent as a bearer token.
	TokenFile string `yaml:"tokenFile"`

	// Measurement of the points. The default is `readings`.
	Measurement string `yaml:"measurement"`
	// Optional fields, from those listed for `postgres.columns`.
	Columns []string `yaml:"columns"`
	// Labels that become tags, or `*` for all. Readings that differ only in another label overwrite each other.
	// With `unit` or `*`, the tag `unit` also has inferred units.
	Tags []string `yaml:"tags"`
	// Add the record's offset, in nanoseconds, to readings that have their arrival time. Otherwise those of a series
	// that arrive within one millisecond overwrite each other.
	UniqueTimes bool `yaml:"uniqueTimes"`
	// [Retention period](../data/connect-influx.md#retention-partial-writes-and-errors) of the VictoriaMetrics server;
	// the sink rejects older readings. Needed only if the server's `/metrics` does not report the period.
	Retention time.Duration `yaml:"retention"`
}

// IsSet implements connect.SinkConfig.
func (o Options) IsSet() bool {
	return o.URL+o.Database+o.RetentionPolicy+o.Org+o.Bucket+o.User+o.PasswordFile+o.TokenFile+o.Measurement != "" ||
		len(o.Columns)+len(o.Tags) > 0 || o.Retention != 0 || o.UniqueTimes
}

// NewSink implements connect.SinkConfig.
func (o Options) NewSink(string) (connect.Sink, error) { return New(o) }

// measurementName matches the names that need no escaping and that no server reserves.
var measurementName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[\pL\pN][\pL\pN_.:-]{0,199}$`)
})

func (o Options) validate() error {
	switch {
	case o.Bucket != "" && o.Database+o.RetentionPolicy != "":
		return errors.New("bucket: cannot be combined with database or retentionPolicy: " +
			"use org and bucket for InfluxDB 2, and database for InfluxDB 1")
	case (o.Bucket == "") != (o.Org == ""):
		return errors.New("bucket: InfluxDB 2 requires both org and bucket")
	case o.RetentionPolicy != "" && o.Database == "":
		return errors.New("retentionPolicy: requires database")
	case (o.User == "") != (o.PasswordFile == ""):
		return errors.New("user: set both user and passwordFile, or neither")
	case o.User != "" && o.TokenFile != "":
		return errors.New("tokenFile: cannot be combined with user")
	case slices.Contains(o.Tags, ""):
		return errors.New(`tags: a name is empty: list the names of labels, or "*" for all`)
	case o.Retention < 0:
		return fmt.Errorf("retention: %s: must not be negative", o.Retention)
	case !measurementName().MatchString(o.Measurement):
		return fmt.Errorf("measurement: %q: must start with a letter or digit, and consist of at most 200 "+
			"letters, digits, underscores, periods, colons and hyphens", o.Measurement)
	}
	return nil
}

// server parses the URL. The errors omit it, because it may contain a password.
func (o Options) server() (*url.URL, error) {
	u, err := url.Parse(o.URL)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, errors.New("url: must be an http:// or https:// URL with a host")
	}
	if u.RawQuery != "" || strings.HasSuffix(strings.TrimSuffix(u.Path, "/"), "/write") {
		return nil, errors.New("url: must not include /write or a query string. Use a base URL such as " +
			"http://influx:8086. Then set database (InfluxDB 1), or org and bucket (InfluxDB 2)")
	}
	return u, nil
}

// writeURL returns the write endpoint of a server.
func (o Options) writeURL(server *url.URL, precision string) string {
	u, query := server.JoinPath("write"), url.Values{"precision": {precision}}
	if o.Bucket != "" {
		u = server.JoinPath("api/v2/write")
	}
	parameters := map[string]string{"db": o.Database, "rp": o.RetentionPolicy, "org": o.Org, "bucket": o.Bucket}
	for name, value := range parameters {
		if value != "" {
			query.Set(name, value)
		}
	}
	u.RawQuery = query.Encode()
	return u.String()
}
