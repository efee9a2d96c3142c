package influx

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"time"

	"sluice/bridge/connect"
)

const (
	day = 24 * time.Hour
	// timeMax is the limit of InfluxDB in both directions, in milliseconds. It stores nanoseconds in 64 bits.
	timeMax = math.MaxInt64 / int64(time.Millisecond)
	// victoriaAheadMax is how far in the future VictoriaMetrics accepts a sample.
	victoriaAheadMax = 2 * day
	// clockMargin covers the duration of a request and a small difference between the clocks, so that a reading at the
	// edge of the accepted range is not dropped unnoticed.
	clockMargin = time.Minute
	// metricsBytesMax is far above the size of a server's /metrics, which is below a megabyte.
	metricsBytesMax = 16 << 20
)

// limits are the times that a server stores. VictoriaMetrics drops other samples and still reports success, so the sink
// must not send them.
type limits struct {
	retention time.Duration // 0: unknown or unlimited
	victoria  bool
}

// check returns the reason why the server would not store a point.
func (l limits) check(millis int64, now time.Time) error {
	switch at := time.UnixMilli(millis).UTC(); {
	case l.retention > 0 && at.Before(now.Add(-l.retention+clockMargin)):
		return fmt.Errorf("%w: the reading's time is %s, and the retention period is %g days", connect.ErrExpired,
			at.Format(time.RFC3339), l.retention.Hours()/24)
	case millis >= timeMax || millis < -timeMax,
		l.victoria && (millis <= 0 || at.After(now.Add(victoriaAheadMax-clockMargin))):
		return fmt.Errorf("the server cannot store a reading with the time %s: correct the device's clock",
			at.Format(time.RFC3339))
	}
	return nil
}

// retentionFlag matches the setting -retentionPeriod in the metrics of VictoriaMetrics.
var retentionFlag = regexp.MustCompile(`(?m)^flag\{name="retentionPeriod", ?value="([0-9.]+)([a-zA-Z]?)"`)

var retentionUnits = map[string]time.Duration{
	"": 31 * day, "M": 31 * day, "h": time.Hour, "d": day, "w": 7 * day, "y": 365 * day,
}

// parseRetention returns the retention period in the metrics of VictoriaMetrics, or 0.
func parseRetention(metrics []byte) time.Duration {
	found := retentionFlag.FindSubmatch(metrics)
	if found == nil {
		return 0
	}
	const longest = 200 * 365 * day                      // a time.Duration overflows at 292 years
	count, _ := strconv.ParseFloat(string(found[1]), 64) // 0 if invalid
	return time.Duration(min(count*float64(retentionUnits[string(found[2])]), float64(longest)))
}

// discover finds the limits of the server. VictoriaMetrics also accepts the settings for InfluxDB, so they do not show
// which server it is.
func (s *Sink) discover(ctx context.Context) (limits, error) {
	l := limits{retention: s.o.Retention, victoria: s.limits.victoria || s.o.Database+s.o.Bucket == ""}
	resp, body, err := s.request(ctx, http.MethodGet, s.server.JoinPath("metrics").String(), nil, metricsBytesMax)
	if err != nil {
		return l, err
	}
	if resp.StatusCode >= http.StatusInternalServerError || resp.StatusCode == http.StatusTooManyRequests {
		return l, fmt.Errorf("read /metrics: %w", failure(resp, body)) // it must not pass for a server without limits
	}
	if retention := parseRetention(body); retention > 0 {
		if l.victoria = true; l.retention == 0 || retention < l.retention {
			l.retention = retention
		}
	}
	if l.victoria && l.retention == 0 {
		if isDenial(resp) {
			return l, fmt.Errorf("read the retention period from the server's /metrics "+
				"(alternatively, set retention in the connector's configuration): %w", failure(resp, body))
		}
		return l, errors.New("the server does not report a retention period in /metrics. For VictoriaMetrics, set " +
			"retention in the connector's configuration. For InfluxDB 1, set database. For InfluxDB 2, set org and bucket")
	}
	isText := func(c connect.Column) bool { return c.Type == connect.TextColumn || c.Type == connect.JSONColumn }
	if i := slices.IndexFunc(s.columns, isText); l.victoria && i >= 0 {
		return l, fmt.Errorf("VictoriaMetrics cannot store text: remove %s from the columns setting", s.columns[i].Name)
	}
	return l, nil
}
