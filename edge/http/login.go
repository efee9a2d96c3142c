package http

import (
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/valyala/fasthttp"

	"sluice/edge/device"
	"sluice/edge/ingest"
	"sluice/edge/listener"
	"sluice/edge/rejected"
)

// clientBytesMax bounds what every message carries as a header.
const clientBytesMax = 1024

// given is what a request says of who sends it.
type given struct {
	device.Credentials
	token  string // of the Bearer scheme
	influx bool   // it is in a form of InfluxDB
	unread bool   // the header is of neither scheme
}

// secured is the connection of a request over HTTPS, nil for plain HTTP.
func secured(ctx *fasthttp.RequestCtx) *tls.Conn {
	if c, ok := ctx.Conn().(*conn); ok {
		if t, ok := c.Conn.(*tls.Conn); ok {
			return t
		}
	}
	return nil
}

// credentials reads the Authorization header, and the certificate of the connection.
func credentials(ctx *fasthttp.RequestCtx) (g given) {
	g.Address = rejected.Host(ctx.RemoteAddr().String())
	if t := secured(ctx); t != nil {
		g.Prove(t.ConnectionState())
	}
	header := string(ctx.Request.Header.Peek("Authorization"))
	if isWrite(ctx) && g.influxCredentials(ctx, header) || header == "" {
		return g
	}
	kind, rest, _ := strings.Cut(header, " ")
	if strings.EqualFold(kind, "Bearer") {
		g.token, g.Password = strings.TrimSpace(rest), []byte(strings.TrimSpace(rest))
		return g
	}
	text, err := base64.StdEncoding.DecodeString(rest)
	name, password, ok := strings.Cut(string(text), ":")
	if err != nil || !ok || !strings.EqualFold(kind, "Basic") {
		g.unread = true
		return g
	}
	g.Name, g.Password = name, []byte(password)
	return g
}

// mayPublish finds out who sends, and returns the client id. With the topic "", it only authenticates.
func (s *Server) mayPublish(ctx *fasthttp.RequestCtx, topic string) (client string, login *device.Login, err error) {
	g := credentials(ctx)
	if !s.devices.Open() {
		if login, err = s.logIn(g); err != nil {
			return "", nil, err
		}
		if login.Named() {
			g.Name = login.Name
		}
		if topic != "" && !login.MayPublish(g.Name, topic) {
			return "", nil, refuse(fasthttp.StatusForbidden, fmt.Sprintf("%q may not publish to %q", g.Name, topic), "add the topic to the device's publish filters")
		}
	}
	if c, ok := ctx.Conn().(*conn); ok {
		listener.LoggedIn(c.Conn)
	}
	client = string(ctx.Request.Header.Peek("X-Client-Id"))
	switch {
	case client == "" && g.Name != "" && utf8.ValidString(g.Name):
		client = g.Name
	case client == "":
		client = anonymousClient
	case len(client) > clientBytesMax || !utf8.ValidString(client):
		return "", nil, refuse(fasthttp.StatusBadRequest, "the X-Client-Id header is not a valid client id",
			"use at most 1024 bytes of UTF-8")
	case login != nil && !s.devices.MayUse(login, client):
		return "", nil, refuse(fasthttp.StatusForbidden, fmt.Sprintf("the client id %q is the name of another device",
			client), "omit X-Client-Id, or use a different one")
	}
	return client, login, nil
}

// logIn answers the errors of devices with HTTP's codes.
func (s *Server) logIn(g given) (*device.Login, error) {
	if g.unread || g.token != "" && !s.devices.TakesTokens() {
		return nil, &refusal{code: fasthttp.StatusUnauthorized,
			text: "the Authorization header is not basic authentication",
			hint: "send Authorization: Basic followed by name:password in base64", wwwAuth: true}
	}
	login, err := s.devices.Login(s.stop, s.devices.SplitAtName(g.Credentials))
	switch {
	case err == nil:
		return login, nil
	case errors.Is(err, device.ErrBusy):
		return nil, &refusal{code: fasthttp.StatusServiceUnavailable, text: err.Error(), hint: "send it again", retryAfter: time.Second}
	case errors.Is(err, device.ErrRevoked):
		return nil, refuse(fasthttp.StatusForbidden, err.Error(), "ask the gateway's administrator to add the device again")
	case errors.Is(err, device.ErrCertificate):
		return nil, &refusal{code: fasthttp.StatusUnauthorized, text: err.Error(), wwwAuth: true,
			hint: "use the device's name and password, or a certificate that this gateway accepts"}
	case g.influx && g.token == "":
		return nil, &refusal{
			code: fasthttp.StatusUnauthorized, text: "wrong name or password", wwwAuth: true,
			hint: "use the device's name:password as the InfluxDB token",
		}
	case g.token != "":
		return nil, &refusal{code: fasthttp.StatusUnauthorized, text: device.Detail(err),
			hint: "send a valid token that has not expired", wwwAuth: true}
	}
	return nil, &refusal{code: fasthttp.StatusUnauthorized, text: "wrong name or password",
		hint: "use the device's name and password on this gateway", wwwAuth: true}
}

// limit holds a device to its limits.
func (s *Server) limit(login *device.Login, inputs []ingest.Input) error {
	if login == nil {
		return nil
	}
	bytes := 0
	for i := range inputs {
		size := len(inputs[i].Payload)
		if most := login.Limits.MessageBytes; most > 0 && size > most {
			return refuse(fasthttp.StatusRequestEntityTooLarge, fmt.Sprintf("the message has %d bytes: "+
				"the limit for %q is %d", size, login.Name, most), "send smaller messages, or raise the device's limit")
		}
		bytes += size
	}
	wait := login.Take(len(inputs), bytes)
	if wait == 0 {
		return nil
	}
	s.devices.Limited()
	return &refusal{code: fasthttp.StatusTooManyRequests, text: fmt.Sprintf("%q has exceeded its rate limit",
		login.Name), hint: "send it again later, or raise the device's limits", retryAfter: wait}
}
