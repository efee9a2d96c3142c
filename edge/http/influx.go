package http

import (
	"bytes"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"sluice/core/payload"
	"sluice/core/payload/influx"
	"sluice/core/record"
	"sluice/edge/device"
	"sluice/edge/ingest"
)

const (
	writePathV1 = "/write"
	writePathV2 = "/api/v2/write"
	// influxTopic is followed by the bucket or database in the MQTT topic of a write.
	influxTopic = "influx/"
	// influxVersion is the release whose write API this is: it serves the endpoints of both major versions.
	influxVersion = "1.8.0-sluice"
	// linesBytesMax limits the lines in one record. Its readings stay within what a route that decodes accepts.
	linesBytesMax = 64 << 10
)

func isWrite(ctx *fasthttp.RequestCtx) bool {
	return string(ctx.Path()) == writePathV1 || string(ctx.Path()) == writePathV2
}

// bucketTopic returns the MQTT topic of a write.
func bucketTopic(ctx *fasthttp.RequestCtx) (string, error) {
	parameter := "bucket"
	if string(ctx.Path()) == writePathV1 {
		parameter = "db"
	}
	hint := fmt.Sprintf("for example, %s?%s=plant writes to the MQTT topic %splant",
		ctx.Path(), parameter, influxTopic)
	name := ctx.QueryArgs().Peek(parameter)
	if len(name) == 0 {
		return "", refuse(fasthttp.StatusBadRequest, "the parameter "+parameter+" is required", hint)
	}
	topic := influxTopic + string(name)
	return topic, checkTopic(topic)
}

// write accepts InfluxDB line protocol.
func (s *Server) write(ctx *fasthttp.RequestCtx) {
	s.metrics.requests.Inc()
	begin := time.Now()
	ctx.Response.Header.Set("X-Influxdb-Version", influxVersion)
	if err := s.takeLines(ctx); err != nil {
		s.refuse(ctx, err)
		return
	}
	s.metrics.seconds.UpdateDuration(begin)
	ctx.SetStatusCode(fasthttp.StatusNoContent)
}

// takeLines stores a body that has at least one valid field, and returns an error for its first invalid line. Clients
// discard a batch after a 400, so rejecting the whole body would lose its valid lines.
func (s *Server) takeLines(ctx *fasthttp.RequestCtx) error {
	topic, client, login, err := s.admit(ctx)
	if err != nil {
		return err
	}
	body, err := s.content(ctx)
	if err != nil {
		return err
	}
	precision, err := influx.ParsePrecision(string(ctx.QueryArgs().Peek("precision")))
	if err != nil {
		return refuse(fasthttp.StatusBadRequest, err.Error(), "nothing was stored")
	}
	one := sent(topic, client, login)
	one.Time, one.Headers = time.Now(), []record.Header{{Key: influx.HeaderPrecision, Value: []byte(precision)}}
	inputs := splitLines(one, body, s.linesBytes(login))
	if len(inputs) == 0 { // clients test their credentials with an empty write
		return nil
	}
	invalid := influx.Validate(body, precision)
	if invalid != nil && !hasReadings(inputs) {
		return refuse(fasthttp.StatusBadRequest, "unable to parse "+invalid.Error(), "nothing was stored")
	}
	if err := s.limit(login, inputs); err != nil {
		return err
	}
	if _, err := s.store(ctx, inputs); err != nil || invalid == nil {
		return err
	}
	return refuse(fasthttp.StatusBadRequest, "partial write: unable to parse "+invalid.Error(),
		"the valid lines and fields were stored; do not send them again")
}

// linesBytes returns how many bytes of lines one record may have.
func (s *Server) linesBytes(login *device.Login) int {
	most := min(linesBytesMax, s.door.Sizes().Smallest()/2)
	if login != nil && login.Limits.MessageBytes > 0 {
		return min(most, login.Limits.MessageBytes)
	}
	return most
}

// splitLines returns copies of one whose payloads are the lines of body, without blank lines and comments. A payload
// exceeds most bytes only if it is a single line.
func splitLines(one ingest.Input, body []byte, most int) (inputs []ingest.Input) {
	for _, line := range influx.Lines(body) {
		if last := len(inputs) - 1; last >= 0 && len(inputs[last].Payload)+1+len(line) <= most {
			inputs[last].Payload = append(append(inputs[last].Payload, '\n'), line...)
			continue
		}
		one.Payload = bytes.Clone(line)
		inputs = append(inputs, one)
	}
	return inputs
}

func hasReadings(inputs []ingest.Input) bool {
	for i := range inputs {
		var out payload.Batch
		in := payload.Input{Message: payload.Message{Value: inputs[i].Payload}}
		if (influx.Format{}).Decode(&in, &out) == nil && len(out.Readings) > 0 {
			return true
		}
	}
	return false
}

// influxCredentials reads the forms that only InfluxDB clients use, and reports whether the request has one.
func (g *given) influxCredentials(ctx *fasthttp.RequestCtx, header string) bool {
	scheme, token, _ := strings.Cut(header, " ")
	switch token = strings.TrimSpace(token); {
	case header == "":
		g.Name, g.Password = string(ctx.QueryArgs().Peek("u")), bytes.Clone(ctx.QueryArgs().Peek("p"))
	case !strings.EqualFold(scheme, "Token") && !strings.EqualFold(scheme, "Bearer"):
		return false
	case device.IsToken(token):
		g.token, g.Password = token, []byte(token)
	default: // a token without a name is anonymous
		if name, password, ok := strings.Cut(token, ":"); ok {
			g.Name, g.Password = name, []byte(password)
		}
	}
	g.influx = true
	return true
}

// influxError returns the body of an error in the forms of both InfluxDB 1 and 2.
func influxError(status int, text, hint string) map[string]string {
	code, ok := influxCodes[status]
	if !ok {
		code = "unavailable"
	}
	message := text + " (" + hint + ")"
	return map[string]string{"error": message, "code": code, "message": message, "hint": hint}
}

var influxCodes = map[int]string{
	fasthttp.StatusBadRequest:            "invalid",
	fasthttp.StatusUnauthorized:          "unauthorized",
	fasthttp.StatusForbidden:             "forbidden",
	fasthttp.StatusMethodNotAllowed:      "method not allowed",
	fasthttp.StatusRequestEntityTooLarge: "request too large",
	fasthttp.StatusUnsupportedMediaType:  "unsupported media type",
	fasthttp.StatusTooManyRequests:       "too many requests",
}

// ping serves /ping and /health, with which InfluxDB clients check their connection.
func (s *Server) ping(ctx *fasthttp.RequestCtx) {
	ctx.Response.Header.Set("X-Influxdb-Version", influxVersion)
	switch err := s.door.Buffer().Err(); {
	case err != nil:
		failFor(ctx, err)
	case string(ctx.Path()) == "/ping":
		ctx.SetStatusCode(fasthttp.StatusNoContent)
	default:
		answer(ctx, map[string]string{"name": "sluice", "status": "pass", "version": influxVersion})
	}
}

// queryBytesMax limits the body of a query, which is read without authentication.
const queryBytesMax = 4 << 10

// query accepts the CREATE DATABASE that InfluxDB 1 clients send before their first write. It has no effect, because a
// database is only a topic level.
func (s *Server) query(ctx *fasthttp.RequestCtx) {
	statement := string(ctx.QueryArgs().Peek("q"))
	if size := ctx.Request.Header.ContentLength(); statement == "" && size > 0 && size <= queryBytesMax {
		body, _ := s.body(ctx) // an incomplete body has no statement
		form, _ := url.ParseQuery(string(body))
		statement = form.Get("q")
	}
	if !strings.HasPrefix(strings.ToUpper(strings.TrimSpace(statement)), "CREATE DATABASE ") {
		fail(ctx, fasthttp.StatusBadRequest, "a gateway accepts no queries", "read the core's topics instead")
		return
	}
	answer(ctx, map[string]any{"results": []any{map[string]int{"statement_id": 0}}})
}
