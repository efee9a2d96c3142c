package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"time"

	"sluice/bridge/client"
	"sluice/bridge/fleet"
	"sluice/cmd/internal/machine"
	"sluice/cmd/internal/proc"
	"sluice/core/commitlog"
	"sluice/core/systopic"
	"sluice/core/vfs"
	"sluice/edge"
)

// A replicated gateway has these values in place of the defaults.
const (
	// replicatedSegmentBytes is small, because the newest segment stays in the topic after it is forwarded.
	replicatedSegmentBytes = 8 << 20
	// replicatedBudgetBytes bounds the topic and the time to start while a destination accepts nothing.
	replicatedBudgetBytes = 1 << 30
	// replicatedInterval is for reports and devices. The link to the core is neither slow nor metered.
	replicatedInterval = 10 * time.Second
)

// snapshotSegments is the least that is written between two snapshots, in buffer segments.
const snapshotSegments = 4

func (c *Config) checkReplicated() error {
	switch {
	case !c.Replicated:
		return nil
	case c.Name == "" || fleet.CheckTopic("", systopic.StateOf(c.Name)) != nil:
		return fmt.Errorf("name: %q: a replicated gateway needs a name of ASCII letters, digits, '.', '_' and '-', "+
			"which is the same on all its servers", c.Name)
	case len(c.Uplink.Core) == 0:
		return errors.New("uplink.core: must not be empty, because a replicated gateway keeps its data in the cluster")
	case c.HTTP.Listen == "":
		return errors.New("http.listen: must not be empty, because load balancers find the active server by /readyz")
	case c.Uplink.Renew:
		return errors.New("uplink.renew: a certificate from `sluice-edge join` belongs to one host, so the servers of a " +
			"replicated gateway cannot use it: give each of them the certificate from `sluice init --gateways NAME`")
	case len(c.Updates.ProgramKeys) > 0:
		return errors.New("updates.programKeys: a replicated gateway cannot update itself: " +
			"remove this setting, and upgrade its servers one at a time")
	}
	return nil
}

// withReplicatedDefaults replaces the defaults that are meant for a remote site.
func (c Config) withReplicatedDefaults() Config {
	usual := Default()
	c.Buffer.SegmentBytes = min(c.Buffer.SegmentBytes, replicatedSegmentBytes)
	c.Buffer.BudgetBytes = cmp.Or(c.Buffer.BudgetBytes, replicatedBudgetBytes)
	c.Devices.Topic = cmp.Or(c.Devices.Topic, systopic.Devices)
	if c.Devices.Interval == usual.Devices.Interval {
		c.Devices.Interval = replicatedInterval
	}
	if c.Report.Interval == usual.Report.Interval {
		c.Report.Interval = replicatedInterval
	}
	return c
}

// StateDir returns the directory with the buffer and the uplink's files.
func (c *Config) StateDir() string {
	if c.Replicated {
		return filepath.Join(c.DataDir, edge.ReplicaDir)
	}
	return c.DataDir
}

// serverName distinguishes the servers of a replicated gateway: it is the address of their HTTP listener.
func (c *Config) serverName() string {
	host, port, _ := net.SplitHostPort(c.HTTP.Listen) // it is validated
	switch host {
	case "", "0.0.0.0", "::", "localhost", "127.0.0.1", "::1": // the same on every server
		host, _ = os.Hostname()
	}
	return net.JoinHostPort(host, port)
}

// reportID distinguishes gateways of one name in their reports. A cluster has only one replicated gateway of a name, so
// its id does not depend on its topic, which is a new one after a restore.
func (c *Config) reportID() string {
	if !c.Replicated {
		return c.identity()
	}
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(c.Name)))
}

// runReplicated is a standby and the active server in turns, until ctx ends.
func runReplicated(ctx context.Context, fs vfs.FS, c Config, logger *slog.Logger, serving func(string)) error {
	if (&format{fs: fs, dir: c.DataDir}).used() {
		return fmt.Errorf("replicated: %s belongs to a gateway that is not replicated, and may have unsent messages: "+
			"let that gateway forward them, and give the replicated gateway an empty dataDir", c.DataDir)
	}
	c = c.withReplicatedDefaults()
	// The uplink's own dialer limits the receive window for narrow links, which would slow down a rebuild.
	dial := machine.Dialer(0, nil)
	if c.Uplink.network != nil {
		dial = c.Uplink.network.Dial
	}
	options, err := client.OptionsOver(c.Uplink.Proxy.Over(dial), c.Uplink.TLS, c.Uplink.SASL, logger)
	if err != nil {
		return err
	}
	core, err := client.New(c.Uplink.Core, "sluice-replica", options)
	if err != nil {
		return err
	}
	defer core.Close()
	fit, err := newFitness(fs, c)
	if err != nil {
		return err
	}
	var replica *edge.Replica
	if err := proc.AfterPredecessor(ctx, logger, func() (err error) {
		if err := fit.checkStart(); err != nil {
			return fmt.Errorf("this server could not take over: %w", err)
		}
		replica, err = edge.OpenReplica(edge.ReplicaOptions{
			FS: fs, DataDir: c.DataDir, Client: core, Topic: systopic.StateOf(c.Name), Server: c.serverName(),
			SnapshotBytes: snapshotSegments * c.Buffer.SegmentBytes, Logger: logger.With("component", "replication"),
			Check: fit.check, Balancers: c.ProxyProtocol,
		})
		return err
	}); err != nil {
		return err
	}
	defer func() {
		if err := replica.Close(); err != nil {
			logger.Warn("this server's copy cannot replace the topic after the next start", "error", err)
		}
	}()
	for ctx.Err() == nil {
		if elected, err := standBy(ctx, fit, replica, logger, serving); !elected {
			return err
		}
		err := replica.Lead(func(t edge.Term) error {
			return (&term{t, replica}).serve(ctx, fit.current(), logger, serving)
		})
		// After corruption of this server's copy, a successor repairs the buffer from its own, and so loses nothing.
		again := errors.Is(err, edge.ErrDeposed) || errors.Is(err, commitlog.ErrCorrupt)
		if !again || errors.Is(err, proc.ErrStopTimeout) {
			return err
		}
		logger.Warn("the devices were disconnected; continuing as a standby", "reason", err)
	}
	return nil
}

// term is the time in which this server is active. Its methods may be called on nil, which is an ordinary gateway.
type term struct {
	edge.Term
	replica *edge.Replica
}

// serve runs the gateway on the replicated data directory, until ctx or the term ends.
func (t *term) serve(ctx context.Context, c Config, logger *slog.Logger, serving func(string)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(t.Lost, cancel)()
	defer context.AfterFunc(t.Yield, cancel)()
	// A device that has just enrolled at the previous server must be accepted, and one that was revoked must not.
	syncing, stop := context.WithTimeout(ctx, replicatedInterval)
	err := SyncDevices(syncing, c)
	stop()
	if err != nil {
		logger.Warn("cannot synchronise the device list before serving; using the local copy", "error", err)
	}
	c.term = t
	if file := c.source; file != nil {
		c.Follow(file.file, func() (Config, error) {
			next, err := file.again()
			next.term = t
			return next.withReplicatedDefaults(), err
		})
	}
	return runLayers(ctx, t.FS, c, logger, serving)
}

func (t *term) server() *edge.Replica {
	if t == nil {
		return nil
	}
	return t.replica
}

// lost is closed when the server is deposed.
func (t *term) lost() <-chan struct{} {
	if t == nil {
		return nil
	}
	return t.Lost.Done()
}

// untilLost ends a part as soon as the server is deposed, and not in its turn.
func (t *term) untilLost(run func(context.Context) error) func(context.Context) error {
	if t == nil {
		return run
	}
	return func(ctx context.Context) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(t.Lost, cancel)()
		return run(ctx)
	}
}

// describe adds the servers to a report.
func (t *term) describe(r *fleet.Report) {
	if t == nil {
		return
	}
	s := t.replica.Status()
	r.Servers = &fleet.Servers{Active: s.Server, Standbys: s.Standbys}
	r.Alarms = append(s.Alarms, r.Alarms...)
}

// WritePrometheus writes the metrics of replication.
func (t *term) WritePrometheus(w io.Writer) { t.replica.WritePrometheus(w) }

// Status is what /status shows.
func (t *term) Status() any { return t.replica.Status() }
