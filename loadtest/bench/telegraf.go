package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

const (
	stackName       = "Mosquitto, Telegraf and Kafka"
	telegrafVersion = "1.37.2"
	// telegrafPlugins selects Telegraf's custom build, which is far smaller than the one with all plugins.
	telegrafPlugins = "custom,inputs.mqtt_consumer,outputs.kafka,parsers.value,parsers.json," +
		"serializers.json,serializers.template"
)

// telegrafConfig forwards payloads unchanged, with the MQTT topic as the key, as a gateway does. With a persistent
// session, Telegraf acknowledges a message only after Kafka has. Its manual advises max_undelivered_messages to be
// chosen together with metric_batch_size; here the next batches fill while one is written. The default flush_interval
// of 10 s would be all of the latency at low rates.
const telegrafConfig = `[agent]
  metric_batch_size = 5000
  metric_buffer_limit = 100000
  flush_interval = "10ms"
  omit_hostname = true
  quiet = true
  skip_processors_after_aggregators = true

[[inputs.mqtt_consumer]]
  servers = ["tcp://%s"]
  topics = ["city/#"]
  qos = 1
  persistent_session = true
  client_id = "telegraf"
  max_undelivered_messages = 20000
  data_format = "value"
  data_type = "string"

[[outputs.kafka]]
  brokers = ["%s"]
  topic = "%s"
  routing_tag = "topic"
  required_acks = -1
  data_format = "template"
  template = '{{.Field "value"}}'
`

// telegrafStack is what users would run in place of Sluice: Mosquitto, Telegraf as the forwarder, and Kafka.
type telegrafStack struct {
	*apacheKafka
	telegraf string // the program
}

func (*telegrafStack) name() string { return stackName }

func (s *telegrafStack) start(ctx context.Context) (err error) {
	if s.telegraf, err = installTelegraf(ctx); err != nil {
		return err
	}
	return s.apacheKafka.start(ctx)
}

func (s *telegrafStack) version(ctx context.Context) (string, error) {
	broker, brokerErr := mosquitto{}.version(ctx)
	cluster, clusterErr := s.apacheKafka.version(ctx)
	return fmt.Sprintf("(%s, %s and %s)", broker, telegrafVersion, cluster), errors.Join(brokerErr, clusterErr)
}

func (s *telegrafStack) open(ctx context.Context, t *target, needs part, topic string) error {
	if needs&brokerPart == 0 {
		return nil
	}
	if err := (mosquitto{}).open(ctx, t, needs, topic); err != nil {
		return err
	}
	config := filepath.Join(t.others.Data, "telegraf.conf")
	text := fmt.Sprintf(telegrafConfig, t.mqtt, strings.Join(t.brokers, `", "`), topic)
	err := os.WriteFile(config, []byte(text), 0o644)
	if err != nil {
		return fmt.Errorf("write Telegraf's configuration: %w", err)
	}
	t.forwarder, err = t.others.Add(ctx, "telegraf", "", s.telegraf, "--config", config)
	return err
}

// installTelegraf builds Telegraf from its Go module, once, and returns the path of the program.
func installTelegraf(ctx context.Context) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("install Telegraf: %w", err)
	}
	dir := filepath.Join(cache, "sluice-bench", "telegraf-"+telegrafVersion)
	program := filepath.Join(dir, "telegraf")
	if _, err := os.Stat(program); err == nil {
		return program, nil
	}
	cmd := exec.CommandContext(ctx, "go", "install", "-tags", telegrafPlugins,
		"github.com/influxdata/telegraf/cmd/telegraf@v"+telegrafVersion)
	cmd.Env = append(os.Environ(), "GOBIN="+dir)
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("install Telegraf: %w: %s", err, out[max(0, len(out)-lastWords):])
	}
	return program, nil
}
