package gateway

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"

	"sluice/bridge/fleet"
	"sluice/cmd/internal/gateway/identity"
	"sluice/cmd/internal/proc"
	"sluice/core/tlsfile"
	"sluice/core/vfs"
	"sluice/edge"
)

func (u *Uplink) checkRenew() error {
	if u.Renew && (len(u.Core) == 0 || u.TLS.Cert == "" || u.TLS.Key != u.TLS.Cert || u.TLS.CA == "") {
		return errors.New("uplink.renew: requires uplink.core, uplink.tls.ca, and one file as both uplink.tls.cert " +
			"and uplink.tls.key: `sluice-edge join` writes these settings")
	}
	return nil
}

// Identity returns the uplink's certificate files, with its way to the cluster.
func (u *Uplink) Identity(fs vfs.FS) *identity.Identity {
	id := &identity.Identity{FS: fs, File: u.TLS.Cert, CAFile: u.TLS.CA, Brokers: u.Core, Dial: u.dial()}
	if u.keys != nil {
		id.NewKey = u.keys.NewKey
	}
	return id
}

// withKeyForDevices makes listeners that share the uplink's certificate use the key that a renewal keeps.
func (c Config) withKeyForDevices(fs vfs.FS, logger *slog.Logger) Config {
	t := &c.MQTT.TLS
	if !c.Uplink.Renew || t.Cert != c.Uplink.TLS.Cert {
		return c
	}
	file, err := c.Uplink.Identity(fs).DevicesFile()
	if err != nil { // a full disk must not keep the gateway from starting
		logger.Warn("cannot store the key that devices see; restart before the next renewal", "error", err)
		return c
	}
	t.Cert, t.Key = file, file
	return c
}

// renewal renews the uplink's certificate as a part of the process. A nil renewal does nothing.
type renewal struct {
	identity.Renewer
	uplink atomic.Pointer[Uplink]
}

// addRenewal adds the part to the process, if it is enabled. The overview must be complete before the process runs.
func (o *overview) addRenewal(p *proc.Process, fs vfs.FS, c Config, logger *slog.Logger) {
	if !c.Uplink.Renew {
		return
	}
	r := new(renewal)
	r.use(c.Uplink)
	r.Machine, r.Logger = o.id, logger.With("component", "renewal")
	r.Identity = func() *identity.Identity { return r.uplink.Load().Identity(fs) }
	r.Rejected = func() bool { return rejection(o.line.up.Load().status(), o.agent.Status()) != "" }
	o.renewal = r
	o.gateway.Show(edge.Component{Name: "renewal", Part: r})
	p.Add(proc.Part{Name: "renewal", Why: "replaces the certificate that the uplink reads", Run: r.Run})
}

func (r *renewal) use(u Uplink) {
	if r != nil {
		r.uplink.Store(&u)
	}
}

// describe adds the certificate and its problems to a report. They replace the general advice to replace the file.
func (r *renewal) describe(report *fleet.Report) {
	if r == nil {
		return
	}
	c, alarm := r.State()
	if alarm != "" {
		report.Alarms = slices.Insert(report.Alarms, 0, alarm)
	}
	if c == nil {
		return
	}
	report.Certificate = &fleet.Certificate{
		Expires: c.NotAfter, Overdue: c.NotAfter.Add(-tlsfile.RenewWithin(c.NotAfter.Sub(c.NotBefore))),
	}
	id := r.Identity()
	for _, file := range []string{id.File, id.DevicesName()} {
		general := "the certificate in " + file + " "
		report.Alarms = slices.DeleteFunc(report.Alarms, func(a string) bool { return strings.HasPrefix(a, general) })
	}
}

// Status is what /status shows.
func (r *renewal) Status() any {
	_, alarm := r.State()
	return map[string]string{"error": alarm}
}
