package http

import (
	"errors"
	"net"

	"github.com/valyala/fasthttp"

	"sluice/edge/device"
)

// enrolPath is where a new device gets its certificate, and a known one the next.
const enrolPath = "/v1/enrol"

// requestBytesMax bounds a request for a certificate: one with an RSA key of 8192 bits has 3 KiB.
const requestBytesMax = 16 << 10

// enrol answers a request for a certificate (PKCS #10) with the certificate and that of the authority, in PEM form. Who asks shows a claim token, or is a device that is known.
func (s *Server) enrol(ctx *fasthttp.RequestCtx) {
	chain, err := s.certify(ctx)
	if err != nil {
		s.refuse(ctx, err)
		return
	}
	ctx.SetStatusCode(fasthttp.StatusCreated)
	ctx.SetContentType("application/pem-certificate-chain")
	ctx.SetBody(chain)
}

func (s *Server) certify(ctx *fasthttp.RequestCtx) ([]byte, error) {
	if !ctx.IsPost() {
		return nil, &refusal{code: fasthttp.StatusMethodNotAllowed, text: string(ctx.Method()) + " is not allowed here", hint: "use POST", allowMethod: "POST"}
	}
	if !private(ctx) {
		return nil, refuse(fasthttp.StatusForbidden, "enrolment requires HTTPS, "+
			"because the token would be sent in plain text", "use https:// and the address in http.tlsListen")
	}
	if ctx.Request.Header.ContentLength() > requestBytesMax {
		return nil, refuse(fasthttp.StatusRequestEntityTooLarge, "the certificate signing request is too large",
			"send a PKCS #10 request, as created by `openssl req -new`")
	}
	body, err := s.body(ctx)
	if err != nil {
		return nil, err
	}
	g := credentials(ctx)
	var chain []byte
	if g.token != "" && !device.IsToken(g.token) {
		chain, _, err = s.devices.Enrol(g.token, body)
	} else {
		var login *device.Login
		if login, err = s.logIn(g); err != nil {
			return nil, err
		}
		if !login.Named() {
			return nil, &refusal{code: fasthttp.StatusUnauthorized, text: "a claim token is missing",
				hint:    "send the header Authorization: Bearer TOKEN, with a token from `sluice edge device enrol`",
				wwwAuth: true}
		}
		chain, err = s.devices.Renew(login, body)
	}
	return chain, refuseEnrol(err)
}

// private says whether nobody between the device and the gateway can read what they say.
func private(ctx *fasthttp.RequestCtx) bool {
	host, ok := ctx.RemoteAddr().(*net.TCPAddr)
	return secured(ctx) != nil || ok && host.IP.IsLoopback()
}

func refuseEnrol(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, device.ErrClaim):
		return &refusal{code: fasthttp.StatusUnauthorized, text: err.Error(),
			hint: "create a new token with `sluice edge device enrol`", wwwAuth: true}
	case errors.Is(err, device.ErrRevoked):
		return refuse(fasthttp.StatusForbidden, err.Error(), "ask the gateway's administrator to add the device again")
	case errors.Is(err, device.ErrTaken):
		return refuse(fasthttp.StatusConflict, err.Error(),
			"use the device's own, unique name as the common name of the certificate signing request. "+
				"If the device has lost its key, run `sluice edge device remove` and enrol it again")
	case errors.Is(err, device.ErrRequest):
		return refuse(fasthttp.StatusBadRequest, err.Error(),
			"send a PKCS #10 request, as created by `openssl req -new`, with the device's name as the common name")
	}
	return refuse(fasthttp.StatusServiceUnavailable, err.Error(), "check the gateway's disk and clock")
}
