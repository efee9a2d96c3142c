package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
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
// chosen together with metric_batch_size; here the next batches fill while one is written.
const telegrafConfig = `[agent]
  metric_batch_size = %d
  metric_buffer_limit = 100000
  flush_interval = "%s"
  omit_hostname = true
  quiet = true
  skip_processors_after_aggregators = true

[[inputs.mqtt_consumer]]
  servers = ["tcp://%s"]
  topics = ["city/#"]
  qos = 1
  persistent_session = true
  client_id = "telegraf"
  max_undelivered_messages = 50000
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

// telegrafBatches are Telegraf's settings for one workload: large batches for throughput, and small ones for latency.
type telegrafBatches struct {
	size  int
	flush time.Duration
}

// telegrafStack is what users would run in place of Sluice: Mosquitto, Telegraf as the forwarder, and Kafka.
type telegrafStack struct {
	*apacheKafka
	telegraf string // the program
}

func (*telegrafStack) name() string { return stackName }

func (s *telegrafStack) start(ctx context.Context) (err error) {
	const module = "github.com/influxdata/telegraf/cmd/telegraf"
	if s.telegraf, err = install(ctx, "telegraf", module, telegrafVersion, telegrafPlugins); err != nil {
		return err
	}
	return s.apacheKafka.start(ctx)
}

func (s *telegrafStack) version(ctx context.Context) (string, error) {
	broker, brokerErr := mosquitto{}.version(ctx)
	cluster, clusterErr := s.apacheKafka.version(ctx)
	return fmt.Sprintf("(%s, %s and %s)", broker, telegrafVersion, cluster), errors.Join(brokerErr, clusterErr)
}

func (s *telegrafStack) open(ctx context.Context, t *target, x row, topic string) error {
	if x.needs&brokerPart == 0 {
		return nil
	}
	if err := (mosquitto{}).open(ctx, t, x, topic); err != nil {
		return err
	}
	config := filepath.Join(t.others.Data, "telegraf.conf")
	text := fmt.Sprintf(telegrafConfig, x.telegraf.size, x.telegraf.flush, t.mqtt, strings.Join(t.brokers, `", "`), topic)
	err := os.WriteFile(config, []byte(text), 0o644)
	if err != nil {
		return fmt.Errorf("write Telegraf's configuration: %w", err)
	}
	t.forwarder, err = t.others.Add(ctx, "telegraf", "", s.telegraf, "--config", config)
	return err
}
