package http

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/valyala/fasthttp"

	"sluice/core/payload"
	"sluice/edge/device"
	"sluice/edge/ingest"
	"sluice/edge/rejected"
)

const (
	ingestPath = "/v1/ingest/"
	// topicBytesMax is MQTT's bound of a topic.
	// Limit: Size of the topic of an HTTP message.
	topicBytesMax = 65535
	// anonymousClient is the header mqtt.client of who does not say who he is.
	anonymousClient = payload.AnonymousHTTP
)

// refusal is an answer that is not 200.
type refusal struct {
	code        int
	text, hint  string
	wwwAuth     bool
	retryAfter  time.Duration
	allowMethod string
}

func (r *refusal) Error() string { return r.text }

func refuse(code int, text, hint string) *refusal {
	return &refusal{code: code, text: text, hint: hint}
}

// ingest takes one message, or with ?batch=1 many.
func (s *Server) ingest(ctx *fasthttp.RequestCtx) {
	s.metrics.requests.Inc()
	begin := time.Now()
	n, err := s.take(ctx)
	if err != nil {
		s.refuse(ctx, err)
		return
	}
	s.metrics.seconds.UpdateDuration(begin)
	ctx.SetContentType("application/json")
	fmt.Fprintf(ctx, "{\"accepted\":%d}\n", n)
}

func (s *Server) refuse(ctx *fasthttp.RequestCtx, err error) {
	s.metrics.refused.Inc()
	var r *refusal
	if !errors.As(err, &r) {
		failFor(ctx, err)
		return
	}
	who := string(ctx.Request.Header.Peek("X-Client-Id"))
	if who == "" {
		who = device.Shown(credentials(ctx).Name)
	}
	s.refusals.Add(rejected.Device{Kind: "request", Client: who, Address: ctx.RemoteAddr().String(), Reason: r.text})
	if r.wwwAuth {
		ctx.Response.Header.Set("WWW-Authenticate", `Basic realm="sluice"`)
	}
	if r.retryAfter > 0 {
		ctx.Response.Header.Set("Retry-After", strconv.Itoa(int((r.retryAfter+time.Second-1)/time.Second)))
	}
	if r.allowMethod != "" {
		ctx.Response.Header.Set("Allow", r.allowMethod)
	}
	fail(ctx, r.code, r.text, r.hint)
}

func (s *Server) tooLarge() *refusal {
	return refuse(fasthttp.StatusRequestEntityTooLarge, fmt.Sprintf("the body is larger than %d bytes", s.config.MaxBodyBytes), "send smaller batches, or raise http.maxBodyBytes")
}

func (s *Server) take(ctx *fasthttp.RequestCtx) (int, error) {
	topic, client, login, err := s.admit(ctx)
	if err != nil {
		return 0, err
	}
	inputs, err := s.inputs(ctx, sent(topic, client, login))
	if err != nil {
		return 0, err
	}
	if err := s.limit(login, inputs); err != nil {
		return 0, err
	}
	return s.store(ctx, inputs)
}

// admit checks all that stands in the head.
func (s *Server) admit(ctx *fasthttp.RequestCtx) (topic, client string, login *device.Login, err error) {
	if !ctx.IsPost() {
		hint := "use POST"
		if strings.EqualFold(string(ctx.Method()), "POST") {
			hint = "use POST, in capitals"
		}
		return "", "", nil, &refusal{code: fasthttp.StatusMethodNotAllowed, text: string(ctx.Method()) + " is not allowed here", hint: hint, allowMethod: "POST"}
	}
	if topic, err = topicOf(ctx); err != nil {
		return "", "", nil, err
	}
	if client, login, err = s.mayPublish(ctx, topic); err != nil {
		return "", "", nil, err
	}
	if ctx.Request.Header.ContentLength() > s.config.MaxBodyBytes {
		return "", "", nil, s.tooLarge()
	}
	return topic, client, login, nil
}

// expect answers Expect: 100-continue, so that a client does not send a body in vain.
func (s *Server) expect(ctx *fasthttp.RequestCtx) int {
	if isCommands(ctx) && ctx.IsPost() {
		return fasthttp.StatusContinue
	}
	if !strings.HasPrefix(string(ctx.Path()), ingestPath) && !isWrite(ctx) {
		s.handle(ctx)
		return ctx.Response.StatusCode()
	}
	if _, _, _, err := s.admit(ctx); err != nil {
		s.refuse(ctx, err)
		return ctx.Response.StatusCode()
	}
	return fasthttp.StatusContinue
}

// topicOf is the path after /v1/ingest/, unescaped, checked as MQTT demands.
func topicOf(ctx *fasthttp.RequestCtx) (string, error) {
	if isWrite(ctx) {
		return bucketTopic(ctx)
	}
	raw := string(ctx.URI().PathOriginal())
	at := strings.Index(raw, ingestPath)
	if at < 0 { // as in an absolute or odd path: what fasthttp made of it
		raw, at = string(ctx.Path()), 0
	}
	topic, err := url.PathUnescape(raw[at+len(ingestPath):])
	hint := "for example, POST /v1/ingest/city/north/temperature publishes to the MQTT topic city/north/temperature"
	switch {
	case err != nil:
		return "", refuse(fasthttp.StatusBadRequest, "the topic has invalid percent-encoding: "+err.Error(), hint)
	case topic == "":
		return "", refuse(fasthttp.StatusNotFound, "the path names no topic", hint)
	}
	return topic, checkTopic(topic)
}

func checkTopic(topic string) error {
	switch {
	case len(topic) > topicBytesMax || !utf8.ValidString(topic) || strings.ContainsRune(topic, 0):
		return refuse(fasthttp.StatusBadRequest, "the topic is not a valid MQTT topic",
			"use a topic of at most 65535 bytes of UTF-8 without null characters")
	case strings.ContainsAny(topic, "+#"):
		return refuse(fasthttp.StatusBadRequest, "the topic contains + or #", "wildcards are for subscribing")
	}
	return nil
}

// sent returns a message without its payload and time. login is nil on a gateway that is open to all devices.
func sent(topic, client string, login *device.Login) ingest.Input {
	in := ingest.Input{Client: client, Topic: topic, QoS: 1}
	if login != nil {
		in.User = login.Name
	}
	return in
}

// content returns the body without its content encoding.
func (s *Server) content(ctx *fasthttp.RequestCtx) ([]byte, error) {
	body, err := s.body(ctx)
	if encoding := ctx.Request.Header.ContentEncoding(); err == nil && len(encoding) > 0 {
		return s.inflate(body, string(encoding))
	}
	return body, err
}

// inputs reads the body: one message, or the elements of a batch.
func (s *Server) inputs(ctx *fasthttp.RequestCtx, one ingest.Input) ([]ingest.Input, error) {
	body, err := s.content(ctx)
	if err != nil {
		return nil, err
	}
	contentType := string(ctx.Request.Header.ContentType())
	kind := mediaType(contentType)
	if kind == typeForm && !isForm(body) {
		contentType, kind = "", typeRaw
	}
	one.ContentType, one.Time = contentType, time.Now()
	if !ctx.QueryArgs().GetBool("batch") {
		if err := checkBody(kind, body); err != nil {
			return nil, err
		}
		one.Payload = body
		return []ingest.Input{one}, nil
	}
	payloads, err := s.split(kind, body)
	if err != nil {
		return nil, err
	}
	if kind == typeNDJSON {
		one.ContentType = typeJSON
	}
	inputs := make([]ingest.Input, len(payloads))
	for i, p := range payloads {
		inputs[i] = one
		inputs[i].Payload = p
	}
	return inputs, nil
}

// hasBody says whether something follows the head of a request.
func hasBody(ctx *fasthttp.RequestCtx) bool {
	n := ctx.Request.Header.ContentLength()
	return n > 0 || n == -1 // chunked
}

// body reads the body as it comes: memory grows with what is there, not with what the head announces.
func (s *Server) body(ctx *fasthttp.RequestCtx) ([]byte, error) {
	if !hasBody(ctx) {
		return nil, nil
	}
	most := s.config.MaxBodyBytes
	body, err := io.ReadAll(io.LimitReader(ctx.RequestBodyStream(), int64(most)+1))
	var netErr net.Error
	switch {
	case errors.As(err, &netErr) && netErr.Timeout():
		return nil, refuse(fasthttp.StatusRequestTimeout, "the request took too long to arrive", "send it again")
	case err != nil:
		return nil, refuse(fasthttp.StatusBadRequest, "the body is truncated: "+err.Error(), "send it again")
	case len(body) > most:
		return nil, s.tooLarge()
	case len(body) < ctx.Request.Header.ContentLength():
		return nil, refuse(fasthttp.StatusBadRequest, "the body is truncated", "send it again")
	}
	if !ctx.Request.Header.ConnectionClose() {
		ctx.Response.Header.ResetConnectionClose()
	}
	return body, nil
}

// inflate takes gzip; the bound holds for what comes out.
func (s *Server) inflate(body []byte, encoding string) ([]byte, error) {
	switch strings.ToLower(strings.TrimSpace(encoding)) {
	case "gzip", "x-gzip":
	case "identity":
		return body, nil
	default:
		return nil, refuse(fasthttp.StatusUnsupportedMediaType,
			fmt.Sprintf("content encoding %q is not supported", encoding), "send it uncompressed or with gzip")
	}
	body, err := gunzip(body, s.config.MaxBodyBytes)
	if errors.Is(err, errTooLarge) {
		return nil, refuse(fasthttp.StatusRequestEntityTooLarge, fmt.Sprintf("the decompressed body is larger than "+
			"%d bytes", s.config.MaxBodyBytes), "send smaller batches, or raise http.maxBodyBytes")
	}
	if err != nil {
		return nil, refuse(fasthttp.StatusBadRequest, "the body is not gzip: "+err.Error(),
			"the body must match its Content-Encoding")
	}
	return body, nil
}

const (
	typeJSON      = "application/json"
	typeNDJSON    = "application/x-ndjson"
	typeSenML     = "application/senml+json"
	typeCBOR      = "application/cbor"
	typeSenMLCBOR = "application/senml+cbor"
	typeRaw       = "application/octet-stream"
	// typeForm is what `curl -d` and many libraries say of any body when they are not told better.
	typeForm = "application/x-www-form-urlencoded"
)

// mediaType is what decides how a body is looked at. Any type is taken; those that are not named here are stored unseen, also the ones with a suffix as
// +json: some of them are streams, or say more than that a body is JSON.
func mediaType(header string) string {
	kind, _, _ := strings.Cut(header, ";")
	switch kind = strings.ToLower(strings.TrimSpace(kind)); kind {
	case typeJSON, typeNDJSON, typeSenML, typeCBOR, typeSenMLCBOR, typeForm:
		return kind
	case "application/ndjson", "application/jsonl":
		return typeNDJSON
	}
	return typeRaw
}

// isForm tells a form, as temperature=21&humidity=40, from a body whose type nobody has set.
func isForm(body []byte) bool {
	name, _, ok := bytes.Cut(body, []byte{'='})
	return ok && len(name) > 0 && !bytes.ContainsAny(name, " \t\r\n{}[]\"<>,:;") && !bytes.ContainsAny(body, " \r\n")
}

// split cuts a batch into its messages, as they came.
func (s *Server) split(kind string, body []byte) ([][]byte, error) {
	var parts []json.RawMessage
	var err error
	trimmed := payload.Trim(body)
	switch {
	case kind == typeCBOR || kind == typeSenMLCBOR:
		return nil, refuse(fasthttp.StatusUnsupportedMediaType, "a batch must be JSON", "send a JSON array or NDJSON")
	case kind != typeNDJSON && len(trimmed) > 0 && trimmed[0] == '[':
		parts, err = elements(trimmed)
	default:
		parts, err = lines(body)
	}
	if err != nil {
		return nil, refuse(fasthttp.StatusBadRequest, "the batch cannot be read: "+err.Error(),
			"send a JSON array, or NDJSON with one JSON value per line; nothing was stored")
	}
	if len(parts) == 0 {
		return nil, refuse(fasthttp.StatusBadRequest, "the batch is empty", "send at least one message")
	}
	if len(parts) > s.config.MaxBatch {
		return nil, refuse(fasthttp.StatusRequestEntityTooLarge, fmt.Sprintf("the batch has %d messages, at most %d are allowed", len(parts), s.config.MaxBatch), "send smaller batches, or raise http.maxBatch")
	}
	out := make([][]byte, len(parts))
	for i, p := range parts {
		out[i] = p
	}
	return out, nil
}

// lines reads one JSON value a line; empty lines do not count.
func lines(body []byte) ([]json.RawMessage, error) {
	var parts []json.RawMessage
	for n := 1; len(body) > 0; n++ {
		var line []byte
		line, body, _ = bytes.Cut(body, []byte{'\n'})
		line = payload.Trim(line)
		if len(line) == 0 {
			continue
		}
		if !isJSON(line) {
			return nil, fmt.Errorf("line %d is not JSON", n)
		}
		parts = append(parts, line)
	}
	return parts, nil
}

// store waits for the disk. A request with a key that was stored already is answered as then; with another body it is another request, as of a device
// that counts from 1 again after each start.
func (s *Server) store(ctx *fasthttp.RequestCtx, inputs []ingest.Input) (int, error) {
	s.seen(inputs)
	wait, cancel := context.WithTimeout(s.stop, s.config.Timeout)
	defer cancel()
	name := ctx.Request.Header.Peek("Idempotency-Key")
	if len(name) == 0 {
		return s.put(wait, inputs, nil)
	}
	key := keyOf(name, inputs)
	before, mine := s.keys.claim(key, keyBefore(name, inputs))
	if !mine {
		s.metrics.repeated.Inc()
		return before.wait(wait)
	}
	n, err := s.put(wait, inputs, noteOf(key, len(inputs), time.Now()))
	s.keys.settle(key, before, n, err)
	return n, err
}

func (s *Server) put(ctx context.Context, inputs []ingest.Input, note []byte) (int, error) {
	t, err := s.door.PutAll(ctx, inputs, note)
	if err != nil {
		return 0, err
	}
	if err := t.Wait(ctx); err != nil {
		return 0, err
	}
	s.metrics.accepted.Add(len(inputs))
	return len(inputs), nil
}

var errTooLarge = errors.New("too large")

func gunzip(packed []byte, most int) ([]byte, error) {
	r, err := newGzipReader(packed)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(io.LimitReader(r, int64(most)+1))
	if err != nil {
		return nil, err
	}
	if len(body) > most {
		return nil, errTooLarge
	}
	return body, nil
}
