package gateway

import (
	"context"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/client"
)

// sourceClients connects Kafka sources to the cluster of the uplink.
type sourceClients struct {
	uplink Uplink
	line   *line // set before the gateway runs
	logger *slog.Logger
}

func (s *sourceClients) connect(ctx context.Context, options ...kgo.Opt) (*kgo.Client, error) {
	select {
	case <-s.line.released: // a remote configuration on trial may lead to another cluster
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	connection, err := s.uplink.Options(s.logger)
	if err != nil {
		return nil, err
	}
	return client.New(s.uplink.Core, "sluice-gateway", connection, append(options, kgo.DisableClientMetrics())...)
}
