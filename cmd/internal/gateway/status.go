package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"sluice/bridge/fleet"
)

// ErrAttention is returned by the status command when the gateway runs and something needs a person.
var ErrAttention = errors.New("the gateway needs attention")

const (
	// statusTimeout is what a gateway on the same box is given to answer.
	statusTimeout = 10 * time.Second
	// statusBytesMax bounds the answer of whatever listens there.
	statusBytesMax = 4 << 20
)

// Ask reads /status of the gateway that listens there.
func Ask(ctx context.Context, listen string) (fleet.Report, error) {
	address := reachable(listen)
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/status", nil)
	if err != nil {
		return fleet.Report{}, fmt.Errorf("query the gateway at %s: %w", address, err)
	}
	resp, err := directClient().Do(req)
	if err != nil {
		var op *net.OpError
		if errors.As(err, &op) {
			err = op
		}
		return fleet.Report{}, fmt.Errorf("cannot reach a gateway at %s: %w (check that it is running, "+
			"and select it with -c FILE or --http ADDRESS)", address, err)
	}
	defer resp.Body.Close()
	var status struct {
		Gateway *fleet.Report `json:"gateway"`
	}
	err = json.NewDecoder(io.LimitReader(resp.Body, statusBytesMax)).Decode(&status)
	if err != nil || status.Gateway == nil {
		return fleet.Report{}, fmt.Errorf("unexpected response from %s (HTTP %d): "+
			"the server is not a gateway, or runs a different Sluice release", address, resp.StatusCode)
	}
	return *status.Gateway, nil
}

// reachable turns an address to listen on into one to dial on the same box.
func reachable(listen string) string {
	host, port, err := net.SplitHostPort(listen)
	if err != nil {
		return listen
	}
	switch ip := net.ParseIP(host); {
	case host == "":
		host = "localhost"
	case ip != nil && ip.IsUnspecified() && ip.To4() != nil:
		host = "127.0.0.1"
	case ip != nil && ip.IsUnspecified():
		host = "::1"
	}
	return net.JoinHostPort(host, port)
}
