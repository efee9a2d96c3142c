package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"sluice/loadtest"
)

// errMissed is returned when a measurement misses what it demands: exit code 1.
var errMissed = errors.New("the cluster failed the test")

// nodesFlags are those of loads that run a cluster of their own, or kill and start the nodes of one that runs.
func nodesFlags(c *cobra.Command, n *loadtest.Nodes) {
	c.Flags().StringVar(&n.Cluster, "cluster", "",
		"Data directory of a running deploy/cluster.sh (default: start a three-node cluster)")
	ownNodesFlags(c, n)
	n.Count = 3
}

// ownNodesFlags are those of loads that start processes of their own.
func ownNodesFlags(c *cobra.Command, n *loadtest.Nodes) {
	f := c.Flags()
	f.StringVar(&n.Binary, "sluice", besideUs("sluice"), "Path of the sluice binary for the started cluster")
	f.StringVar(&n.Data, "data", "", "Data directory of the started cluster (default: a temporary directory)")
	f.IntVar(&n.Port, "port", 28000, "First of the 30 ports that the started cluster uses")
}

// besideUs is a program in the directory of this one.
func besideUs(name string) string {
	self, err := os.Executable()
	if err != nil {
		return name
	}
	return filepath.Join(filepath.Dir(self), name)
}

// scratch makes the directory of an own cluster when none is given; remove removes that one.
func scratch(n *loadtest.Nodes) (remove func(), err error) {
	if n.Cluster != "" || n.Data != "" {
		return func() {}, nil
	}
	if n.Data, err = os.MkdirTemp("", "loadtest-"); err != nil {
		return nil, fmt.Errorf("create data directory: %w", err)
	}
	return func() { _ = os.RemoveAll(n.Data) }, nil
}

func catchUpCommand(o *common) *cobra.Command {
	l := loadtest.CatchUp{}
	var megabytes, retention int64
	c := &cobra.Command{
		Use: "catchup", Short: "Measure how a node's catch-up affects live traffic",
		Long: "Starts three core nodes (or uses those of deploy/cluster.sh), kills the last one, writes\n" +
			"--megabytes, restarts the node and waits until all its partitions are in sync. Meanwhile, records\n" +
			"are produced at --rate with acks=all and consumed. Latency is measured from each record's scheduled\n" +
			"send time.",
		RunE: func(c *cobra.Command, _ []string) error {
			remove, err := scratch(&l.Nodes)
			if err != nil {
				return err
			}
			defer remove()
			l.Rate, l.Phase, l.Progress, l.Bytes, l.Retention = o.rate, o.until(0), o.progress(), megabytes*1e6, retention*1e6
			if l.Rate == 0 {
				l.Rate = 200
			}
			r, err := l.Run(c.Context())
			if err != nil {
				return err
			}
			if err := o.printPhases(c.OutOrStdout(), r, r.Phases); err != nil {
				return err
			}
			if o.out == "text" {
				fmt.Fprintf(c.OutOrStdout(),
					"wrote %.0f MB at %.0f MB/s; the restarted node caught up in %.1f s (%.0f MB/s) "+
						"and fetched %.0f MB in total (%.0f MB before it was killed a second time)\n",
					r.WrittenMB, r.WriteMBPerS, r.CatchUpSeconds, r.CatchUpMBPerS, r.FetchedMB, r.FetchedBeforeMB)
			}
			return missed(r.Failures)
		},
	}
	nodesFlags(c, &l.Nodes)
	f := c.Flags()
	f.Int64Var(&megabytes, "megabytes", 2000, "Megabytes to write while the node is down")
	f.IntVarP(&l.Size, "size", "s", 1000, "Record size of the live traffic, in bytes")
	f.Int32Var(&l.Partitions, "partitions", 12, "Partitions of the topic that is written while the node is down")
	f.BoolVar(&l.Interrupt, "interrupt", false, "Kill the node again during its catch-up")
	f.Int64Var(&retention, "retention-megabytes", 0,
		"Retention per partition of that topic, so that the node's data expires while it is down")
	return c
}

func missed(failures []string) error {
	if len(failures) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %s", errMissed, strings.Join(failures, "; "))
}

// printPhases prints a result as JSON, or its phases as a table.
func (o *common) printPhases(w io.Writer, whole any, phases []loadtest.PhaseResult) error {
	if o.out == "json" {
		return json.NewEncoder(w).Encode(whole)
	}
	fmt.Fprintf(w, "%-34s %6s %7s %6s  %-26s %-20s  %s\n",
		"phase", "s", "sent", "errors", "produce ms p50/p99/max", "end to end p50/p99", "peak RSS MB (files, CPU seconds)")
	for _, p := range phases {
		fmt.Fprintf(w, "%-34s %6.1f %7d %6d  %-26s %-20s  %s\n", p.Phase, p.Seconds, p.Sent, p.Errors, milliseconds(p.ProduceMs, "p50", "p99", "max"),
			milliseconds(p.EndToEndMs, "p50", "p99"), peaks(p.Peak))
		if p.FirstError != "" {
			fmt.Fprintf(w, "    first error: %s\n", p.FirstError)
		}
		if len(p.Seen) > 0 {
			fmt.Fprintf(w, "    client counters: %s\n", counts(p.Seen))
		}
	}
	return nil
}

func milliseconds(m map[string]float64, names ...string) string {
	var list []string
	for _, name := range names {
		list = append(list, strconv.FormatFloat(m[name], 'f', 1, 64))
	}
	return strings.Join(list, " / ")
}

func peaks(m map[string]loadtest.Peak) string {
	var list []string
	for name, p := range m {
		list = append(list, fmt.Sprintf("%s %.0f (%d, %.1f)", name, p.RSSMB, p.Files, p.Busy))
	}
	slices.Sort(list)
	return strings.Join(list, "  ")
}

func counts(m map[string]int64) string {
	var list []string
	for name, n := range m {
		list = append(list, fmt.Sprintf("%s %d", name, n))
	}
	slices.Sort(list)
	return strings.Join(list, ", ")
}

func overloadCommand(o *common) *cobra.Command {
	var l loadtest.Overload
	var rssMax int64
	var gateway bool
	c := &cobra.Command{
		Use: "overload", Short: "Measure a normal client's latency while other clients overload the cluster",
		Long: "Starts three core nodes (or uses those of deploy/cluster.sh) and runs one overload scenario after\n" +
			"another. Meanwhile, a well-behaved producer and consumer at --rate measure latency from each\n" +
			"record's scheduled send time, and the nodes' memory is sampled. The exit code is 1 if a node exceeds\n" +
			"--rss-max-megabytes, the well-behaved clients get an error, or their p99 latency exceeds --p99-max.\n" +
			"Scenarios: " + strings.Join(loadtest.OverloadScenarios(), ", "),
		RunE: func(c *cobra.Command, _ []string) error {
			remove, err := scratch(&l.Nodes)
			if err != nil {
				return err
			}
			defer remove()
			l.Rate, l.Phase, l.Progress, l.RSSMax = o.rate, o.until(0), o.progress(), rssMax*1e6
			if l.Rate == 0 {
				l.Rate = 50
			}
			for _, name := range l.Scenarios {
				if !slices.Contains(loadtest.OverloadScenarios(), name) {
					return fmt.Errorf("%w: unknown scenario %q: use one of %s",
						errUsage, name, strings.Join(loadtest.OverloadScenarios(), ", "))
				}
			}
			run := l.Run
			if gateway {
				run = l.RunGateway
			}
			r, err := run(c.Context())
			if err != nil {
				return err
			}
			if err := o.printPhases(c.OutOrStdout(), r, r.Phases); err != nil {
				return err
			}
			return missed(r.Failures)
		},
	}
	nodesFlags(c, &l.Nodes)
	f := c.Flags()
	f.StringSliceVar(&l.Scenarios, "scenario", nil, "Run only these scenarios")
	f.BoolVar(&gateway, "gateway", false, "Test a gateway instead of a cluster, with the scenarios mqtt-... and http-...")
	f.IntVar(&l.Connections, "connections", 10_000,
		"Number of connections in the scenarios connections, mqtt-connections and mqtt-tls-connections")
	f.IntVarP(&l.Size, "size", "s", 200, "Record size of the well-behaved clients, in bytes")
	f.Int64Var(&rssMax, "rss-max-megabytes", 2000, "Memory limit per node (RSS)")
	f.DurationVar(&l.P99Max, "p99-max", 0, "Limit for the well-behaved producer's p99 latency (default: none)")
	return c
}

// overloadClientsCommand is what overload starts for the clients of a scenario.
func overloadClientsCommand() *cobra.Command {
	return &cobra.Command{Use: loadtest.AttackCommand, Hidden: true, RunE: func(c *cobra.Command, _ []string) error {
		var a loadtest.Attack
		if err := json.NewDecoder(c.InOrStdin()).Decode(&a); err != nil {
			return fmt.Errorf("%w: read the scenario: %w", errUsage, err)
		}
		seen, err := a.Run(c.Context())
		if err != nil {
			return err
		}
		return json.NewEncoder(c.OutOrStdout()).Encode(seen)
	}}
}
