package doctor

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/backup"
	"sluice/bridge/client"
	"sluice/bridge/fleet"
	"sluice/cmd/internal/cli"
	clustercmd "sluice/cmd/internal/cli/cluster"
	"sluice/cmd/internal/cli/gateways"
	"sluice/cmd/internal/cli/setup"
	"sluice/cmd/internal/coreconf"
	"sluice/cmd/internal/doctor"
	"sluice/cmd/internal/gateway"
	"sluice/core/admin"
	"sluice/core/replica"
	"sluice/core/systopic"
	"sluice/core/tlsfile"
	"sluice/internal/checklist"
)

// errNoHTTP is returned when there is no HTTP address to query.
var errNoHTTP = errors.New("the node has no HTTP port (its http setting is empty)")

// cluster returns the view of the cluster that all checks share.
func (o *options) cluster(c *cobra.Command, m *doctor.Machine) *doctor.Cluster {
	o.nodes.Login = o.kafka.Login
	if o.nodes.TLSFlags == (cli.TLSFlags{}) {
		o.nodes.TLSFlags, o.nodes.AllowPlain = o.kafka.TLSFlags, true
	}
	// The addresses are tried in turn, and the other checks wait for the result.
	o.nodes.Timeout = o.kafka.Timeout / 2 / time.Duration(max(1, len(o.nodes.Addrs)))
	own := len(o.nodes.Addrs) == 1 && slices.ContainsFunc(m.Listen, func(a doctor.Address) bool {
		return doctor.Dialled(a.Addr) == o.nodes.Addrs[0]
	})
	overview := once(func(context.Context) (*replica.Overview, error) {
		if len(o.nodes.Addrs) == 0 {
			return nil, errNoHTTP
		}
		overview, err := clustercmd.Overview(c, &o.nodes)
		if errors.As(err, new(cli.RejectedError)) {
			err = doctor.Refused(err)
		}
		return overview, err
	})
	return &doctor.Cluster{
		Asked: strings.Join(o.nodes.Addrs, ", "), Chosen: o.named && !own,
		Overview: func() (*replica.Overview, error) { return overview(c.Context()) },
		Warnings: func() ([]string, error) {
			var status struct{ Broker struct{ Warnings []string } }
			err := o.nodes.Call(c, http.MethodGet, "/status?component=broker", nil, &status)
			return status.Broker.Warnings, err
		},
		Links: func() (links []replica.NodeLinks, err error) {
			// A node waits for each cut link, which takes longer than one address's share of the timeout.
			nodes := cli.HTTPClient{Login: o.kafka.Login, TLSFlags: o.nodes.TLSFlags, AllowPlain: o.nodes.AllowPlain,
				Addrs: o.nodes.Addrs, Timeout: o.kafka.Timeout / 2}
			err = nodes.Call(c, http.MethodGet, "/cluster/links", nil, &links)
			return links, err
		},
		Disks: func() ([]replica.NodeDisk, error) {
			var status struct {
				Controller struct{ Disks []replica.NodeDisk }
			}
			err := o.nodes.Call(c, http.MethodGet, "/status?component=controller", nil, &status)
			return status.Controller.Disks, err
		},
	}
}

// respondsLocally reports whether a node responds on this machine's HTTP port.
func (o *options) respondsLocally(c *cobra.Command, listen []doctor.Address) bool {
	i := slices.IndexFunc(listen, func(a doctor.Address) bool { return a.Setting == "http" })
	if i < 0 {
		return false
	}
	own := cli.HTTPClient{Login: o.kafka.Login, TLSFlags: o.nodes.TLSFlags, AllowPlain: o.nodes.AllowPlain,
		Addrs: []string{doctor.Dialled(listen[i].Addr)}, Timeout: o.nodes.Timeout}
	err := own.Call(c, http.MethodGet, "/status?component=none", nil, nil)
	var refused cli.RejectedError // the node requires authentication
	return err == nil || errors.As(err, &refused)
}

// clusterChecks checks the nodes and their Kafka listeners. If no node responds, it uses the addresses in known.
func (o *options) clusterChecks(c *cobra.Command, cluster *doctor.Cluster, m *doctor.Machine,
	known []string) []doctor.Check {
	brokers := func(ctx context.Context) cli.Connection {
		n := o.kafka
		if !c.Flag("bootstrap").Changed && os.Getenv("SLUICE_BOOTSTRAP") == "" {
			n.Bootstrap = brokersOf(cluster, known)
		}
		if end, ok := ctx.Deadline(); ok { // unreachable nodes may have used some of the time
			n.Timeout = max(time.Until(end), time.Millisecond)
		}
		return n
	}
	o.site = once(func(ctx context.Context) (status *checklist.Status, err error) {
		n := brokers(ctx)
		err = n.WithClient(c, func(ctx context.Context, client *kgo.Client) (err error) {
			status, err = checklist.Ask(ctx, client, checklist.Request{Status: true})
			return err
		})
		return status, err
	})
	checks := []doctor.Check{
		doctor.Nodes(cluster, m), doctor.Versions(cluster), doctor.Shards(cluster), doctor.Disks(cluster),
		doctor.Links(cluster), doctor.Clocks(cluster), doctor.Security(cluster), doctor.Tiering(cluster),
		doctor.Groups(func(ctx context.Context) ([]doctor.Group, error) { return lags(c, brokers(ctx)) }, o.lag),
		doctor.Gateways(func(ctx context.Context) ([]doctor.Reported, error) {
			all, err := reported(c, brokers(ctx))
			if len(all) > 0 {
				o.markOffline(ctx, all)
			}
			return all, err
		}),
	}
	return append(checks, doctor.Site(o.site, checklist.Writes, checklist.Certificates, checklist.Backup,
		checklist.Bridges, checklist.Connectors, checklist.Rules, checklist.Notifications)...)
}

// once makes one request serve all checks.
func once[T any](ask func(context.Context) (T, error)) func(context.Context) (T, error) {
	var asked doctor.Once
	var response T
	var err error
	return func(ctx context.Context) (T, error) {
		asked.Do(func() { response, err = ask(ctx) })
		return response, err
	}
}

// markOffline marks the gateways that a bridge has found offline. It sees their records, and so notices that sooner.
func (o *options) markOffline(ctx context.Context, all []doctor.Reported) {
	status, err := o.site(ctx)
	if err != nil {
		return // the checks that depend on it say so
	}
	for i, g := range all {
		all[i].Silent = g.Silent || slices.ContainsFunc(status.Findings, func(f checklist.Finding) bool {
			return f.Problem == checklist.GatewayOffline.Name && f.Subject == g.Name
		})
	}
}

// brokersOf returns the Kafka addresses of the live nodes.
func brokersOf(cluster *doctor.Cluster, known []string) []string {
	var out []string
	if o, err := cluster.Overview(); err == nil {
		for _, n := range o.Nodes {
			if n.State == "live" {
				out = append(out, n.Kafka)
			}
		}
	}
	if len(out) == 0 {
		return known
	}
	return out
}

// kafkaAsNode makes the connection use the node's own CA and certificate, unless flags configure TLS.
func kafkaAsNode(n *cli.Connection, t coreconf.CoreTLS) {
	if n.TLS || n.Files != (tlsfile.Files{}) || t.Kafka.Cert == "" {
		return
	}
	n.TLS, n.Files.CA = true, cmp.Or(t.Kafka.CA, t.Node.CA)
	if t.Kafka.CA != "" {
		n.Files.Cert, n.Files.Key = t.Kafka.Cert, t.Kafka.Key
	}
}

// httpAsNode makes the client use the node's own CA and certificate. It may connect to an address that the certificate
// does not name, so it verifies the certificate's first name.
func httpAsNode(d *cli.HTTPClient, t coreconf.CoreTLS) {
	if t.HTTP.Cert == "" {
		return
	}
	d.TLSFlags = cli.TLSFlags{TLS: true, Files: tlsfile.Files{CA: cmp.Or(t.HTTP.CA, t.Kafka.CA, t.Node.CA)}}
	if t.HTTP.CA != "" {
		d.Files.Cert, d.Files.Key = t.HTTP.Cert, t.HTTP.Key
	}
	if names, err := setup.HostsOf(t.HTTP.Cert); err == nil && len(names) > 0 {
		d.ServerName = names[0]
	}
}

func lags(c *cobra.Command, n cli.Connection) ([]doctor.Group, error) {
	var out []doctor.Group
	err := n.WithClient(c, func(ctx context.Context, client *kgo.Client) error {
		all, err := admin.GroupLags(ctx, client)
		for _, g := range all.Sorted() {
			if g.Group == backup.ReachGroup {
				continue // its lag is the data since the last backup
			}
			if strings.HasPrefix(g.Group, checklist.GroupPrefix) {
				continue // it consumes nothing
			}
			out = append(out, doctor.Group{Name: g.Group, Members: len(g.Members), Lag: g.Lag.Total(), Err: g.Error(),
				Restore: g.Group == backup.RestoreGroup && len(g.Lag) > 0})
		}
		return err
	})
	return out, err
}

func reported(c *cobra.Command, n cli.Connection) ([]doctor.Reported, error) {
	o := gateways.Options{Connection: n, Topic: systopic.Gateways}
	all, err := o.Read(c)
	var none fleet.NoReportsError
	if errors.As(err, &none) {
		return nil, nil
	}
	var out []doctor.Reported
	for _, g := range all {
		out = append(out, doctor.Reported{Report: g.Report, Silent: g.Silent, Seen: g.LastSeen})
	}
	return out, err
}

// advertisedByNodes lists the addresses that the live nodes advertise.
func advertisedByNodes(ctx context.Context, cluster *doctor.Cluster, config coreconf.Core) ([]doctor.Told, error) {
	o, err := cluster.Overview()
	if err != nil {
		return nil, doctor.Unavailable(err)
	}
	first := config.FirstListener().Name
	secure := make(map[string]bool) // by listener name; all nodes have the same listeners
	for _, l := range config.AllListeners() {
		secure[l.Name] = l.TLS.Cert != ""
	}
	var out []doctor.Told
	for _, n := range o.Nodes {
		if n.State != "live" {
			continue // reported by another check
		}
		host, _, _ := net.SplitHostPort(n.Addr)
		far := !doctor.Here(ctx, host)
		out = append(out, doctor.Told{Node: int32(n.ID), Addr: n.Kafka, Secure: secure[first], Far: far})
		for _, name := range slices.Sorted(maps.Keys(n.Listeners)) {
			if addr := n.Listeners[name]; addr != n.Kafka {
				out = append(out, doctor.Told{Node: int32(n.ID), Addr: addr, Secure: secure[name], Extra: true, Far: far})
			}
		}
	}
	return out, nil
}

// advertisedByBrokers lists the addresses that a gateway's cluster advertises.
func advertisedByBrokers(ctx context.Context, u gateway.Uplink) ([]doctor.Told, error) {
	kafka, err := u.Client()
	if err != nil {
		return nil, err
	}
	defer kafka.Close()
	brokers, err := kadm.NewClient(kafka).ListBrokers(ctx)
	if err != nil {
		return nil, cli.ShortNetworkError(err)
	}
	far := !slices.ContainsFunc(u.Core, func(addr string) bool {
		host, _, _ := net.SplitHostPort(addr)
		return doctor.Here(ctx, host)
	})
	var out []doctor.Told
	for _, b := range brokers {
		out = append(out, doctor.Told{Node: b.NodeID, Addr: net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))),
			Secure: u.TLS != (client.TLS{}), Far: far})
	}
	return out, nil
}
