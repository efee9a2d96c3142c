package bench

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"sluice/loadtest/internal/wait"
)

const (
	natsName, natsVersion = "NATS", "2.15.2"
	// natsConnectWithin bounds one attempt to connect. The servers do not respond until they have elected leaders.
	natsConnectWithin = 2 * time.Second
)

// natsConfig stores each MQTT message with QoS 1 on three servers. All else is the default.
const natsConfig = `server_name: n%d
listen: %s
jetstream { store_dir: %q, sync_interval: %s }
mqtt { listen: %s, stream_replicas: 3 }
cluster { name: bench, listen: %s, routes: ["nats://%s", "nats://%s", "nats://%s"] }
`

// nats is three NATS servers with JetStream. Each run has new ones, as it has a new topic in the other systems.
type nats struct {
	syncs   bool
	program string
}

func (n *nats) name() string {
	if n.syncs {
		return natsName + withFsync
	}
	return natsName
}

func (*nats) version(context.Context) (string, error) { return natsVersion, nil }
func (*nats) cluster() target                         { return target{} }
func (*nats) stop()                                   {}

func (n *nats) start(ctx context.Context) (err error) {
	n.program, err = install(ctx, "nats-server", "github.com/nats-io/nats-server/v2", natsVersion, "")
	return err
}

func (n *nats) open(ctx context.Context, t *target, _ row, _ string) error {
	const clients, routes, devices = 0, 10, 20
	base, err := freePorts(0, 1, 2, 10, 11, 12, 20, 21, 22)
	if err != nil {
		return err
	}
	at := func(offset int) string { return loopback(base + offset) }
	syncInterval := "2m"
	if n.syncs {
		syncInterval = "always"
	}
	for i := range nodeCount {
		name := fmt.Sprint("nats-", i+1)
		dir := filepath.Join(t.others.Data, name)
		text := fmt.Appendf(nil, natsConfig, i+1, at(clients+i), dir, syncInterval, at(devices+i), at(routes+i),
			at(routes), at(routes+1), at(routes+2))
		if err := os.WriteFile(dir+".conf", text, 0o644); err != nil {
			return fmt.Errorf("write the configuration of NATS: %w", err)
		}
		if t.broker, err = t.others.Add(ctx, name, "", n.program, "-c", dir+".conf"); err != nil {
			return err
		}
	}
	t.mqtt, t.survivors = at(devices+2), []string{at(devices), at(devices + 1)}
	for wait.Sleep(ctx, pollInterval) { // the first session creates the streams
		attempt, cancel := context.WithTimeout(ctx, natsConnectWithin)
		_, err = connect(attempt, t.mqtt, 0)
		if cancel(); err == nil {
			return nil
		}
	}
	return fmt.Errorf("start NATS: %w: %s", context.Cause(ctx), t.broker.LogTail())
}
