package rest

import (
	"bufio"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/valyala/fasthttp"
)

type statusOnly struct{ ServiceHandler }

func (statusOnly) Fail(ctx *fasthttp.RequestCtx, status int, _ string) { ctx.SetStatusCode(status) }

func TestServiceEndsAnUnusedConnectionWithATimeout(t *testing.T) {
	s := &Service{handler: statusOnly{}}
	server := newHTTPServer(s.serve)
	server.ErrorHandler, server.ReadTimeout = s.rejectMalformed, time.Millisecond
	client, accepted := net.Pipe()
	go func() { _ = server.ServeConn(accepted) }() // it returns the timeout
	response, err := http.ReadResponse(bufio.NewReader(client), nil)
	if err != nil || response.StatusCode != http.StatusRequestTimeout {
		t.Fatalf("got %v, %v; want the status 408", response, err)
	}
}
