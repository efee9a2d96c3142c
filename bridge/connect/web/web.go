// Package web sends records to a service by HTTP, as JSON.
//
// A record can be sent twice, when a response is lost or a process dies. Its topic, partition, offset and time identify
// it; the offset alone does not, because a recreated or restored topic reuses offsets.
package web

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/answer"
	"sluice/bridge/connect"
	"sluice/bridge/health"
	"sluice/bridge/internal/redact"
)

const (
	// bodyBytesMax is when the next request begins. Common servers take a megabyte.
	// Limit: Size of a body at which the HTTP sink begins the next request.
	bodyBytesMax = 900 << 10
	// bodyLimitFor is how long a lower limit that the service has shown applies. It may be raised in the meantime.
	bodyLimitFor = time.Hour
	// answerMax is what is read of an answer.
	answerMax = 1000
)

// Sink is a service.
type Sink struct {
	o      Options
	client http.Client

	bodyLimit      int // applies until bodyLimitUntil
	bodyLimitUntil time.Time
}

// New connects nowhere yet.
func New(o Options) (*Sink, error) {
	if u, err := url.Parse(o.URL); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, errors.New("url: must be an http:// or https:// URL with a host")
	}
	o.Headers = maps.Clone(o.Headers)
	return &Sink{o: o, client: http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}}, nil
}

// Open has nothing to do: each request is on its own.
func (s *Sink) Open(context.Context) error { return nil }

// Close ends idle connections.
func (s *Sink) Close() { s.client.CloseIdleConnections() }

// Convert shows a record as JSON.
func (s *Sink) Convert(r *kgo.Record) (any, error) {
	text, err := json.Marshal(connect.MessageOf(r))
	if err != nil {
		return nil, fmt.Errorf("encode as JSON: %w", err)
	}
	return text, nil
}

// Share is how many of the rows go into one request.
func (s *Sink) Share(rows []connect.Row) int {
	size, limit := len("["), bodyBytesMax
	if time.Now().Before(s.bodyLimitUntil) {
		limit = s.bodyLimit
	}
	for i, r := range rows {
		if size += len(r.Value.([]byte)) + 1; size > limit && i > 0 {
			return i
		}
	}
	return len(rows)
}

// Write sends the rows as lists, each in a request.
func (s *Sink) Write(ctx context.Context, rows []connect.Row) error {
	for len(rows) > 0 {
		n := s.Share(rows)
		body := []byte{'['}
		for _, r := range rows[:n] {
			body = append(append(body, r.Value.([]byte)...), ',')
		}
		body[len(body)-1] = ']'
		if err := s.send(ctx, body, n); err != nil {
			return err
		}
		rows = rows[n:]
	}
	return nil
}

func (s *Sink) send(ctx context.Context, body []byte, rows int) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.o.URL, bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("create the request: %w", answer.WithoutURL(err))
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "sluice")
	for name, value := range s.o.Headers {
		req.Header.Set(name, value)
	}
	if s.o.TokenFile != "" {
		token, err := os.ReadFile(s.o.TokenFile)
		if err != nil {
			return fmt.Errorf("read the service's token: %w", err)
		}
		req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	}
	resp, err := s.client.Do(req)
	if err != nil {
		return fmt.Errorf("send the request: %w", answer.WithoutURL(err))
	}
	defer resp.Body.Close()
	said, _ := io.ReadAll(io.LimitReader(resp.Body, answerMax))          // it only explains the status
	if resp.StatusCode == http.StatusRequestEntityTooLarge && rows > 1 { // a single record says nothing about the others
		s.bodyLimit, s.bodyLimitUntil = len(body)/2, time.Now().Add(bodyLimitFor)
	}
	return classify(resp, redact.Response(said, s.o.URL, s.o.Headers, ""))
}

// classify returns the error of a response, or nil.
func classify(resp *http.Response, body []byte) error {
	final, err := answer.Judge(resp.StatusCode, body)
	after := answer.RetryAfter(resp.Header, time.Now())
	switch status := resp.StatusCode; {
	case err == nil:
		return nil
	case status == http.StatusUnauthorized || status == http.StatusForbidden:
		err = health.Deny(err)
	case status == http.StatusUnsupportedMediaType: // all requests have the same type, so no record is at fault
		err = fmt.Errorf("%w: the service must accept application/json", err)
	case final && after == 0:
		return connect.Refusal{Err: err}
	}
	if after > 0 || resp.StatusCode == http.StatusTooManyRequests {
		return connect.Throttled{Err: err, After: after}
	}
	return err
}
