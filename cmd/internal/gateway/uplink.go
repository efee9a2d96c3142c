package gateway

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/client"
	"sluice/bridge/uplink"
	"sluice/cmd/internal/conf"
	"sluice/core/commitlog"
	"sluice/core/record"
	"sluice/core/vfs"
	"sluice/edge"
	"sluice/edge/buffer"
)

// Uplink says where the gateway forwards to, and how.
type Uplink struct {
	// Bootstrap addresses of the cluster. With an empty list, the gateway only buffers.
	Core []string `yaml:"core"`
	// `none`, `gzip`, `snappy`, `lz4` or `zstd`. Every Kafka client supports gzip; some need an extra library for the
	// others.
	Compression string `yaml:"compression"`
	// Dead-letter topic for records that the destination topic rejects. If empty, `sluice.dead-letter`.
	DeadLetter string `yaml:"deadLetter"`
	// Bandwidth limit. 0 means no limit.
	BytesPerSecond int64 `yaml:"bytesPerSecond"`
	// Times of day during which the gateway sends, such as `22:00-06:00`, in the host's time zone. If empty, always.
	Windows []string `yaml:"windows"`
	// Fixed time that a small batch waits for more readings. With 0s, the wait [adapts to the link and the
	// disk](../devices/gateway-buffer.md#forwarding-delay).
	Linger time.Duration `yaml:"linger"`
	Lanes  []Lane        `yaml:"lanes"`
	TLS    client.TLS    `yaml:"tls"`
	SASL   client.SASL   `yaml:"sasl"`
	Proxy  client.Proxy  `yaml:"proxy"`
	// Renew the certificate in `uplink.tls.cert` with the cluster. [`sluice-edge join`](../devices/join.md) sets this.
	Renew bool `yaml:"renew"`

	network Network // nil: the operating system's
	keys    Keys    // nil: RSA
}

// Lane is a way of its own through the uplink.
type Lane struct {
	// Name of a [priority lane](../devices/gateway-buffer.md#prioritise-urgent-messages). List the highest priority
	// first.
	Name string `yaml:"name"`
	// Send new readings before the backlog. Otherwise the readings of a key keep their order.
	NewestFirst bool `yaml:"newestFirst"`
}

func (u *Uplink) lanes() (all []uplink.LaneOptions) {
	for _, l := range u.Lanes {
		all = append(all, uplink.LaneOptions{Name: l.Name, NewestFirst: l.NewestFirst})
	}
	return all
}

// priorityLanes returns all lanes but the last, by the names that their records carry.
func (u *Uplink) priorityLanes() (names []string) {
	for _, l := range u.Lanes {
		names = append(names, l.Name)
	}
	if i := slices.Index(names, uplink.DefaultLane); i >= 0 {
		names[i] = ""
		return names[:len(names)-1]
	}
	return names
}

// checkLanes says which route names a lane that is not there.
func (c *Config) checkLanes() error {
	if err := uplink.CheckLanes(c.Uplink.lanes()); err != nil {
		return fmt.Errorf("uplink.lanes: %w", err)
	}
	for i, r := range c.Routing {
		if r.Lane != "" && r.Lane != uplink.DefaultLane && !slices.ContainsFunc(c.Uplink.Lanes, func(l Lane) bool { return l.Name == r.Lane }) {
			return fmt.Errorf("routing[%d].lane: %q is not in uplink.lanes: add it there", i, r.Lane)
		}
	}
	return nil
}

// InternalTopics are the configured names of the gateway's own topics, to which no device may write.
func (c *Config) InternalTopics() []string {
	return []string{c.Devices.Topic, c.Remote.Topic, c.Report.Topic}
}

// lingerMax: devices do not wait for the uplink, but people who look at their readings do.
const lingerMax = time.Minute

// defaultUplink compresses with gzip: every Kafka client reads it, while some need a library of their own for the other codecs.
func defaultUplink() Uplink {
	return Uplink{Core: []string{"127.0.0.1:9092"}, Compression: "gzip"}
}

var codecs = map[string]record.Codec{"none": record.None, "gzip": record.Gzip, "snappy": record.Snappy, "lz4": record.LZ4, "zstd": record.Zstd}

func (u *Uplink) validate() error {
	for i, addr := range u.Core {
		if err := conf.CheckAddress(fmt.Sprintf("uplink.core[%d]", i), addr); err != nil {
			return err
		}
	}
	if _, ok := codecs[u.Compression]; !ok {
		return fmt.Errorf("uplink.compression: %q: must be none, gzip, snappy, lz4 or zstd", u.Compression)
	}
	if u.BytesPerSecond < 0 {
		return fmt.Errorf("uplink.bytesPerSecond: %d: must not be negative", u.BytesPerSecond)
	}
	if u.Linger < 0 || u.Linger > lingerMax {
		return fmt.Errorf("uplink.linger: %v: must be from 0 to %v", u.Linger, lingerMax)
	}
	if _, err := u.windows(); err != nil {
		return err
	}
	if u.TLS.Cert != "" && u.TLS.Key == "" {
		return errors.New("uplink.tls.key: must be set when cert is set")
	}
	if err := u.Proxy.Validate(); err != nil {
		return fmt.Errorf("uplink.proxy.%w", err)
	}
	return errors.Join(u.checkRenew(), u.SASL.Validate())
}

func (u *Uplink) windows() ([]uplink.Window, error) {
	var out []uplink.Window
	for i, text := range u.Windows {
		w, err := uplink.ParseWindow(text)
		if err != nil {
			return nil, fmt.Errorf("uplink.windows[%d]: %w", i, err)
		}
		out = append(out, w)
	}
	return out, nil
}

// forwarding is an uplink as a part of the process.
type forwarding struct {
	up      *uplink.Uplink // nil: it could not be opened
	why     error          // then
	buffer  *buffer.Buffer
	logger  *slog.Logger
	stopped atomic.Bool // for a reason of its own
}

// openUplink returns nil when there is no core to forward to. On a full disk it returns an error, and what stands for the uplink until there is room.
func openUplink(
	fs vfs.FS, c Config, g *edge.Gateway, formats *format, awaitTime func(context.Context) error, logger *slog.Logger,
) (*forwarding, error) {
	conf.LogBOM(logger, c.Uplink.SASL.PasswordFile, c.Uplink.SASL.TokenFile, c.Uplink.Proxy.PasswordFile)
	u := c.Uplink
	g.Buffer().Prioritize(u.priorityLanes())
	if len(u.Core) == 0 {
		return nil, nil
	}
	windows, err := u.windows()
	if err != nil {
		return nil, err
	}
	tls, err := u.TLS.Open(logger)
	if err != nil {
		return nil, err
	}
	sasl, err := u.SASL.Over(u.dial()).Options()
	if err != nil {
		return nil, err
	}
	logger = logger.With("component", "uplink")
	if tls == nil && u.SASL.Cleartext() {
		logger.Warn("the password or token is sent to the cluster unencrypted; set uplink.tls", "mechanism", u.SASL.Mechanism)
	}
	dir := filepath.Join(c.DataDir, "uplink")
	f := &forwarding{buffer: g.Buffer(), logger: logger}
	if err := fs.MkdirAll(dir); err != nil {
		return f.without(err)
	}
	g.Sizes().Compress(codecs[u.Compression])
	machine, disk := machineID(), inode(fs, dir)
	if c.term != nil { // a failover is not a copy of the disk
		machine, disk = c.term.ID, c.term.ID
	}
	f.up, err = uplink.Open(g.Buffer(), uplink.Options{
		FS: fs, Dir: dir, Brokers: u.Core, MachineID: machine, DiskID: disk,
		Codec: codecs[u.Compression], DeadLetter: u.DeadLetter,
		BytesPerS: u.BytesPerSecond, Windows: windows, Linger: u.Linger, Lanes: u.lanes(), OpenBytes: c.Buffer.BudgetBytes / 4, TLS: tls, KgoOptions: sasl,
		WhenFull: string(c.Buffer.WhenFull), ThinEvery: c.Buffer.ThinEvery, AsideBytes: c.Buffer.BudgetBytes / 4,
		FormatFinal: formats.allowsVersion2, Clock: g.Clock(), TopicSize: g.Sizes().Set, Gateway: c.EffectiveName(),
		Logger: logger, Reserved: c.InternalTopics(), Dial: u.dial(), Frugal: c.Buffer.Linger > 0, AwaitTime: awaitTime,
		Replicated: c.term != nil,
	})
	if err != nil {
		return f.without(err)
	}
	return f, nil
}

func (f *forwarding) without(err error) (*forwarding, error) {
	f.up, f.why = nil, fmt.Errorf("open uplink: %w", err)
	f.stopped.Store(true)
	return f, f.why
}

// Options returns the connection options for clients other than the uplink.
func (u *Uplink) Options(logger *slog.Logger) ([]kgo.Opt, error) {
	return client.OptionsOver(u.dial(), u.TLS, u.SASL, logger)
}

// Client returns a client for the cluster that the gateway forwards to.
func (u *Uplink) Client() (*kgo.Client, error) {
	options, err := u.Options(nil)
	if err != nil {
		return nil, err
	}
	return client.New(u.Core, "sluice", options)
}

// machineID tells this box from one that runs a copy of its disk's data; "" where the system does not say.
func machineID() string {
	text, err := os.ReadFile("/etc/machine-id")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(text))
}

// inode tells a directory from a copy of it; "" where the system does not say.
func inode(fs vfs.FS, dir string) string {
	info, err := fs.Stat(dir)
	if err != nil {
		return ""
	}
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		return strconv.FormatUint(s.Ino, 10)
	}
	return ""
}

// Run forwards until ctx ends. An uplink that stops for a reason of its own needs a person; meanwhile the gateway
// goes on taking what devices send, so the process does not end with it.
func (f *forwarding) Run(ctx context.Context) error {
	if f.up == nil {
		return f.why
	}
	err := f.up.Run(ctx)
	if err == nil || ctx.Err() != nil || errors.Is(err, edge.ErrDeposed) {
		return err
	}
	f.stopped.Store(true)
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, commitlog.ErrCorrupt) { // it begins again with room, and with a buffer that was mended
		return err
	}
	f.logger.Error("uplink has stopped; the gateway continues to buffer", "error", err)
	<-ctx.Done()
	return nil
}

// alarm is the last thing that a person has to look at, and when it came; "" while there is none.
func (f *forwarding) alarm() string {
	if f.stopped.Load() {
		return "the uplink has stopped"
	}
	s := f.status()
	if s.Alarm == "" {
		return ""
	}
	return s.AlarmTime.Format(time.RFC3339) + " " + s.Alarm
}

// WritePrometheus writes the uplink's metrics.
func (f *forwarding) WritePrometheus(w io.Writer) {
	if f.up != nil {
		f.up.WritePrometheus(w)
	}
}

// Status is what /status shows of the uplink.
func (f *forwarding) Status() any { return f.status() }

func (f *forwarding) status() uplink.Status {
	if f.up != nil {
		return f.up.Status()
	}
	confirmed, end := f.buffer.Confirmed(), f.buffer.Synced()
	return uplink.Status{ProducerID: -1, Confirmed: confirmed, Synced: end, Backlog: unsent(f.buffer, confirmed),
		Error: f.why.Error()}
}
