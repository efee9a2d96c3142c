package fleet

import (
	"fmt"
	"regexp"
	"sync"
	"time"

	"sluice/core/systopic"
)

// IntervalMin is the shortest poll or report interval. It keeps a fleet from overloading its cluster.
const IntervalMin = time.Second

// ReportConfig is the section `report` of a gateway's configuration.
type ReportConfig struct {
	// Minimum time between two status reports. If nothing changes, the gateway reports every 12 intervals. 0 disables
	// reports.
	Interval time.Duration `yaml:"interval"`
	// Topic for status reports.
	Topic string `yaml:"topic"`
}

// DefaultReportConfig returns the default settings.
func DefaultReportConfig() ReportConfig {
	return ReportConfig{Interval: 5 * time.Minute, Topic: systopic.Gateways}
}

// Validate returns an error that names the invalid setting.
func (r *ReportConfig) Validate() error {
	if r.Interval != 0 && r.Interval < IntervalMin {
		return fmt.Errorf("report.interval: %v: must be 0 (no reports) or at least %v", r.Interval, IntervalMin)
	}
	return CheckTopic("report.topic", r.Topic)
}

// RemoteConfig is the section `remote` of a gateway's configuration.
type RemoteConfig struct {
	// Public key that verifies remote configurations. If empty, remote configuration is disabled.
	PublicKey string `yaml:"publicKey"`
	// Topic for remote configurations.
	Topic string `yaml:"topic"`
	// Poll interval for `remote.topic`.
	Interval time.Duration `yaml:"interval"`
	// Time within which the uplink must connect with a new configuration. Otherwise the gateway rolls back to the
	// previous one.
	ConfirmWithin time.Duration `yaml:"confirmWithin"`
}

// DefaultRemoteConfig returns the default settings, with which remote configuration is disabled.
func DefaultRemoteConfig() RemoteConfig {
	return RemoteConfig{Topic: systopic.GatewayConfig, Interval: 30 * time.Minute, ConfirmWithin: 10 * time.Minute}
}

// Validate returns an error that names the invalid setting.
func (r *RemoteConfig) Validate() error {
	if r.PublicKey != "" {
		if _, err := ParsePublic(r.PublicKey); err != nil {
			return fmt.Errorf("remote.publicKey: %w (`sluice gateways key` prints the public key)", err)
		}
	}
	for name, d := range map[string]time.Duration{"interval": r.Interval, "confirmWithin": r.ConfirmWithin} {
		if d < IntervalMin {
			return fmt.Errorf("remote.%s: %v: must be at least %v", name, d, IntervalMin)
		}
	}
	return CheckTopic("remote.topic", r.Topic)
}

var topicName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[a-zA-Z0-9._-]{1,249}$`)
})

// CheckTopic returns an error that names the setting unless topic is a valid Kafka topic name.
func CheckTopic(setting, topic string) error {
	if !topicName().MatchString(topic) {
		return fmt.Errorf("%s: %q: must be the name of a Kafka topic", setting, topic)
	}
	return nil
}
