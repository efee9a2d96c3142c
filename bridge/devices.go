package bridge

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/health"
	"sluice/bridge/internal/feed"
	"sluice/bridge/internal/idle"
	"sluice/bridge/internal/inspector"
	"sluice/core/inventory"
	"sluice/core/wait"
)

const (
	// syncInterval is how soon an edit of a device applies, and how soon a new device is written.
	syncInterval = time.Second
	// syncTimeout has room for reading a million devices. A sync that reaches it continues where it was.
	syncTimeout = time.Minute
	// syncRetryTimeout is how long a request is repeated before its failure is shown.
	syncRetryTimeout = 10 * time.Second
	// syncDeniedInterval is long, because each denial leaves an entry in the audit log.
	syncDeniedInterval = time.Minute
)

// devicesConfig limits the devices that the bridge adds to the registry when they first report.
type devicesConfig struct {
	// Number of devices in the registry from which the bridge adds no more. Their readings are still kept.
	Limit int `yaml:"limit"`
	// Like `devices.limit`, for the devices of one gateway.
	GatewayLimit int `yaml:"gatewayLimit"`
	// Maximum number of groups that the alert rules of one topic evaluate. A per-device rule has one for each device
	// and measure that it selects. One sender can use three quarters of them.
	AlertGroups int `yaml:"alertGroups"`
}

func (c *devicesConfig) validate() error {
	if c.AlertGroups < 1 {
		return fmt.Errorf("devices.alertGroups: %d: must be at least 1", c.AlertGroups)
	}
	if c.Limit < 1 || c.GatewayLimit < 1 {
		return fmt.Errorf("devices.limit and devices.gatewayLimit: %d and %d: must be at least 1", c.Limit, c.GatewayLimit)
	}
	return nil
}

// devices keeps the bridge's copy of the device registry current.
type devices struct {
	*inventory.Registry
	source  health.Monitor
	refused refusals
}

// devicesStatus is the field "device_registry" of /status.
type devicesStatus struct {
	inventory.Status
	Error string `json:"error,omitempty"`
}

// openDevices must run before the components that decode records are opened.
func (b *Bridge) openDevices() error {
	c := &b.config.Devices
	d := &devices{Registry: inventory.New(inventory.Limits{Total: c.Limit, PerGateway: c.GatewayLimit})}
	d.source.Name, d.source.Logger = "device registry", b.loggerFor("devices")
	b.devices, b.mappings = d, b.mappings.WithResolver(d.Registry)
	b.feed = feed.New(feed.Options{Brokers: b.config.Core, KgoOptions: b.kafka, Mappings: b.mappings})
	b.options.Mappings, b.options.Feed = b.mappings, b.feed
	set := metrics.NewSet()
	set.NewGauge("sluice_inventory_devices", func() float64 { return float64(d.Status().Devices) })
	set.NewGauge("sluice_inventory_messages_over_limit_total", func() float64 { return float64(d.Status().Refused) })
	set.NewGauge("sluice_inventory_rejected_readings_total", func() float64 { return float64(d.Status().Rejected) })
	b.addPoller("device-registry", "follows and extends the device registry", b.runDevices)
	b.addStatus("device_registry", set, func() any { return devicesStatus{d.Status(), d.source.State().Cause} })
	b.addAlert("device registry", "warning", d.problem)
	return nil
}

func (b *Bridge) runDevices(ctx context.Context, shared *kgo.Client) error {
	kafka, err := b.newClient("sluice-devices")
	if err != nil {
		return err
	}
	defer kafka.Close()
	d := b.devices
	for {
		within, cancel := context.WithTimeout(ctx, syncTimeout)
		err := inspector.Read(within, shared, kafka, d.Refresh)
		if err == nil && d.Status().Unwritten > 0 {
			err = d.Sync(within, kafka)
		}
		if cancel(); ctx.Err() != nil {
			return nil
		}
		d.source.Set(err)
		pause := syncInterval
		if health.Denied(err) {
			pause = syncDeniedInterval
		}
		wait.Sleep(ctx, idle.Align(pause))
	}
}

var errDeviceLimit = errors.New("new devices are not registered, because devices.limit or devices.gatewayLimit is " +
	"reached: raise it, or fix the mapping that invents device names and remove those with `sluice device delete`")

// problem returns why devices are missing from the registry or may be out of date. Readings are processed meanwhile.
func (d *devices) problem() error {
	if d.refused.recent(d.Status().Refused) {
		return errors.Join(errDeviceLimit, d.source.Err())
	}
	return d.source.Err()
}
