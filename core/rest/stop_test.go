package rest

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"testing"

	"github.com/valyala/fasthttp"
)

func TestStopBeforeServing(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for range 50 { // the stop usually precedes the goroutine that serves
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		if err := serveUntil(ctx, &fasthttp.Server{}, l, slog.Default()); err != nil {
			t.Fatal(err)
		}
		if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Fatalf("the listener is not closed: %v", err)
		}
	}
}
