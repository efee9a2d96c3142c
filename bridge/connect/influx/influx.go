// Package influx writes readings in InfluxDB line protocol to InfluxDB 1, InfluxDB 2 and VictoriaMetrics.
//
// Delivery is at least once. A point depends only on its reading and always has the reading's time, so InfluxDB
// overwrites a repeated point with itself. A record of which the server does not store every reading is rejected; its
// other readings are stored. A reading that overwrites a different one is stored too, and reported.
package influx

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/answer"
	"sluice/bridge/connect"
	"sluice/core/payload"
	"sluice/core/secret"
)

const (
	// bodyBytesMax is the size of a request. Common proxies accept a megabyte.
	bodyBytesMax = 900 << 10
	// responseBytesMax is enough for an error that quotes the rejected lines.
	responseBytesMax = 4 * bodyBytesMax
	// discoverEvery is how soon a changed retention period of VictoriaMetrics applies.
	discoverEvery = time.Minute
)

// Sink is a measurement on a server.
type Sink struct {
	o       Options
	columns connect.Columns
	server  *url.URL
	tags    tags
	recent  recent
	client  http.Client

	limits     limits
	discovered time.Time
}

// New applies the defaults and validates the options. It opens no connection.
func New(o Options) (*Sink, error) {
	o.Measurement = cmp.Or(o.Measurement, measurementDefault)
	server, badURL := o.server()
	columns, badColumns := connect.ParseColumns(o.Columns)
	if err := cmp.Or(badURL, badColumns, o.validate()); err != nil {
		return nil, err
	}
	s := &Sink{o: o, columns: columns, server: server, tags: o.Tags}
	// After a redirect the client would send a GET without the points.
	s.client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return s, nil
}

// Open finds out which times the server stores.
func (s *Sink) Open(ctx context.Context) error {
	l, err := s.discover(ctx)
	if err == nil {
		s.limits, s.discovered = l, time.Now()
	}
	return err
}

// Close closes idle connections.
func (s *Sink) Close() { s.client.CloseIdleConnections() }

// Columns implements connect.ReadingSink.
func (s *Sink) Columns() (connect.Columns, bool) { return s.columns, true }

// Convert implements connect.Sink.
func (s *Sink) Convert(r *kgo.Record) (any, error) {
	found, err := s.columns.Decode(r)
	return s.ConvertReadings(r, found), err
}

// ConvertReadings implements connect.ReadingSink.
func (s *Sink) ConvertReadings(_ *kgo.Record, readings []payload.Reading) any {
	points := make([]point, 0, len(readings))
	for i := range readings {
		if line := appendLine(nil, s.o.Measurement, s.tags, s.columns, &readings[i]); len(line) > 0 {
			points = append(points, point{time: readings[i].Time, nanos: readings[i].Nanos, line: line})
		}
	}
	return points
}

// Share implements connect.Sharer.
func (s *Sink) Share(rows []connect.Row) int {
	size := 0
	for i, r := range rows {
		for _, p := range r.Value.([]point) {
			size += len(p.line) + nanosDigits
		}
		if size > bodyBytesMax && i > 0 {
			return i
		}
	}
	return len(rows)
}

// Write implements connect.Sink.
func (s *Sink) Write(ctx context.Context, rows []connect.Row) error {
	if s.limits.victoria && time.Since(s.discovered) > discoverEvery {
		if err := s.Open(ctx); err != nil {
			return err
		}
	}
	var points []point
	rejected, now := connect.Rejections{}, time.Now()
	for i, r := range rows {
		for _, p := range r.Value.([]point) {
			if err := s.limits.check(p.time, now); err != nil {
				rejected[i] = err
			} else {
				p.row = i
				points = append(points, p)
			}
		}
	}
	if len(rejected) > 0 { // the connector writes the other rows next, and VictoriaMetrics would store them twice
		points = slices.DeleteFunc(points, func(p point) bool { return rejected[p.row] == nil })
	}
	if err := s.send(ctx, points, rejected); err != nil || len(rejected) == 0 {
		return err
	}
	return rejected
}

// send writes points. Only a single record with very many readings needs more than one request.
func (s *Sink) send(ctx context.Context, points []point, rejected connect.Rejections) (refusal error) {
	precision := "ms"
	if slices.ContainsFunc(points, func(p point) bool { return p.nanos != 0 }) {
		precision = "ns"
	}
	for len(points) > 0 {
		var lines []byte
		n := 0
		for ; n < len(points) && (n == 0 || len(lines)+len(points[n].line)+nanosDigits <= bodyBytesMax); n++ {
			if lines = append(lines, points[n].line...); precision == "ns" {
				lines = fmt.Appendf(lines[:len(lines)-1], "%0*d\n", nanosDigits, points[n].nanos)
			}
		}
		resp, body, err := s.request(ctx, http.MethodPost, s.o.writeURL(s.server, precision), lines, responseBytesMax)
		if err == nil {
			err = evaluate(resp, body, points[:n], rejected)
		}
		if _, refused := errors.AsType[connect.Refusal](err); refused {
			refusal = err
		} else if err != nil {
			return err
		}
		points = points[n:]
	}
	return refusal
}

// request returns the response, whose body is closed, and up to limit bytes of that body.
func (s *Sink) request(
	ctx context.Context, method, address string, lines []byte, limit int64,
) (*http.Response, []byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, address, bytes.NewReader(lines))
	if err != nil {
		return nil, nil, fmt.Errorf("create the request: %w", answer.WithoutURL(err))
	}
	req.Header.Set("Content-Type", "text/plain; charset=utf-8")
	req.Header.Set("User-Agent", "sluice")
	if err := s.authenticate(req); err != nil {
		return nil, nil, err
	}
	resp, err := s.client.Do(req)
	if err != nil {
		return nil, nil, fmt.Errorf("send the request: %w", answer.WithoutURL(err))
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(io.LimitReader(resp.Body, limit))
	if err != nil {
		return nil, nil, fmt.Errorf("read the response: %w", err)
	}
	return resp, body, nil
}

func (s *Sink) authenticate(req *http.Request) error {
	file := cmp.Or(s.o.PasswordFile, s.o.TokenFile)
	if file == "" {
		return nil
	}
	value, err := secret.ReadFile(file)
	if err != nil {
		return fmt.Errorf("read the password or token: %w", err)
	}
	switch token := string(payload.Trim([]byte(value))); {
	case s.o.User != "":
		req.SetBasicAuth(s.o.User, value)
	case s.o.Bucket != "":
		req.Header.Set("Authorization", "Token "+token)
	default:
		req.Header.Set("Authorization", "Bearer "+token)
	}
	return nil
}
