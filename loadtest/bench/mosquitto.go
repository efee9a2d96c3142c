package bench

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"

	"sluice/loadtest/internal/wait"
)

// mosquittoConfig keeps all messages in memory. The default limits would drop messages when the forwarder is 1,000
// behind, and would let it have only 20 that it has not yet written to Kafka.
const mosquittoConfig = `user %s
listener %d 127.0.0.1
allow_anonymous true
persistence false
max_queued_messages 0
max_inflight_messages 0
set_tcp_nodelay true
log_type error
`

// mosquitto is an MQTT broker without a cluster.
type mosquitto struct{}

func (mosquitto) name() string                { return "Mosquitto" }
func (mosquitto) start(context.Context) error { return nil }
func (mosquitto) cluster() target             { return target{} }
func (mosquitto) stop()                       {}

func (mosquitto) program() (string, error) {
	for _, name := range []string{"mosquitto", "/usr/sbin/mosquitto"} {
		if path, err := exec.LookPath(name); err == nil {
			return path, nil
		}
	}
	return "", errors.New("mosquitto not found: install the package mosquitto")
}

func (m mosquitto) version(ctx context.Context) (string, error) {
	program, err := m.program()
	if err != nil {
		return "", err
	}
	out, _ := exec.CommandContext(ctx, program, "-h").Output() // its exit code is 3
	_, version, _ := strings.Cut(strings.SplitN(string(out), "\n", 2)[0], "version ")
	if version == "" {
		return "", fmt.Errorf("%s -h prints no version", program)
	}
	return version, nil
}

func (m mosquitto) open(ctx context.Context, t *target, _ row, _ string) error {
	program, programErr := m.program()
	port, portErr := freePorts(0)
	self, userErr := user.Current() // a process that changes its user no longer ends with its parent
	if err := errors.Join(programErr, portErr, userErr); err != nil {
		return err
	}
	config := filepath.Join(t.others.Data, "mosquitto.conf")
	err := os.WriteFile(config, fmt.Appendf(nil, mosquittoConfig, self.Username, port), 0o644)
	if err != nil {
		return fmt.Errorf("write Mosquitto's configuration: %w", err)
	}
	t.mqtt = loopback(port)
	if t.broker, err = t.others.Add(ctx, "mosquitto", "", program, "-c", config); err != nil {
		return err
	}
	for wait.Sleep(ctx, pollInterval) {
		if conn, err := net.Dial("tcp", t.mqtt); err == nil {
			return conn.Close()
		}
	}
	return fmt.Errorf("start Mosquitto: %w: %s", context.Cause(ctx), t.broker.LogTail())
}
