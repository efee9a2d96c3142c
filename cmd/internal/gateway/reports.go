package gateway

import (
	"fmt"
	"regexp"
	"time"

	"sluice/core/systopic"
)

// Reports says what the gateway tells of itself to those who look after it from afar.
type Reports struct {
	Interval time.Duration `yaml:"interval"` // between two reports at least; without a change it is up to 12 times as long. 0: none
	Topic    string        `yaml:"topic"`
}

// intervalMin keeps a fleet from becoming a load.
const intervalMin = time.Second

func defaultReports() Reports { return Reports{Interval: 5 * time.Minute, Topic: systopic.Gateways} }

// topicName is what Kafka allows.
var topicName = regexp.MustCompile(`^[a-zA-Z0-9._-]{1,249}$`)

func (r *Reports) validate() error {
	if r.Interval != 0 && r.Interval < intervalMin {
		return fmt.Errorf("report.interval: %v: must be 0 (no reports) or at least %v", r.Interval, intervalMin)
	}
	if !topicName.MatchString(r.Topic) {
		return fmt.Errorf("report.topic: %q: must be the name of a Kafka topic", r.Topic)
	}
	return nil
}

// reports says whether the gateway tells anything, and has a cluster to tell it to.
func (c *Config) reports() bool { return c.Report.Interval > 0 && len(c.Uplink.Core) > 0 }
