package scale

import (
	"fmt"
	"io"
	"text/tabwriter"
)

// Text writes the report as tables for people.
func (r Report) Text(w io.Writer) error {
	fmt.Fprintf(w, "%s, started %s\n\n", r.Machine, r.Begun)
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(t, "partitions\tcreate (s)\tleaders elected (s)\tfirst write+read (s)\tRSS (MB)\theap (MB)\t"+
		"RSS (KB/replica)\theap (KB/replica)\topen files\tidle CPU (%)\t")
	for _, x := range r.Rows {
		rss, heap := mean(x.Nodes)
		fmt.Fprintf(t, "%d\t%.2f\t%.2f\t%.2f\t%.0f\t%.0f\t%.1f\t%.1f\t%d\t%.1f\t\n", x.Partitions, x.Create, x.CreateLed, x.Used, rss/1e6, heap/1e6,
			x.RSSPerReplica/1e3, x.HeapPerReplica/1e3, filesMax(x.Nodes), x.IdleCPU)
	}
	fmt.Fprintln(t, "\t\t\t\t\t\t\t\t\t\t")
	fmt.Fprintln(t, "partitions\tfailover: leaders elected (s)\twrite+read (s)\trejoin (s)\tshutdown (s)\t"+
		"restart: leaders elected (s)\twrite+read (s)\t"+
		"crash restart: leaders elected (s)\twrite+read (s)\tRSS after restart (MB)\t")
	for _, x := range r.Rows {
		fmt.Fprintf(t, "%d\t%.2f\t%.2f\t%.2f\t%.2f\t%.2f\t%.2f\t%.2f\t%.2f\t%.0f\t\n", x.Partitions, x.FailoverLed, x.FailoverUsed, x.Rejoin, x.Stop,
			x.RestartLed, x.RestartUsed, x.CrashLed, x.CrashUsed, float64(x.RSSRestarted)/1e6)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	fmt.Fprintln(w)
	return r.textLoads(w)
}

func (r Report) textLoads(w io.Writer) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(t, "partitions\tpartitions in new topic\tcreate topic (s)\tdelete topic (s)\t"+
		"deleted on all nodes (s)\t")
	for _, x := range r.Rows {
		fmt.Fprintf(t, "%d\t%d\t%.2f\t%.2f\t%.2f\t\n", x.Partitions, x.TopicPartitions, x.TopicCreate, x.TopicDelete, x.TopicGone)
	}
	fmt.Fprintln(t, "\t\t\t\t\t")
	fmt.Fprintln(t, "partitions\tactive partitions\trecords/s\tMB/s\tp99 (ms)\tCPU (s/million records)\terrors\t")
	for _, x := range r.Rows {
		for _, l := range x.Rates {
			fmt.Fprintf(t, "%d\t%d %s\t%.0f\t%.1f\t%.0f\t%.1f\t%d\t\n", x.Partitions, l.Partitions, l.Spread, l.PerSecond, l.MBPerS, l.P99Ms, l.CPUPerMillion, l.Errors)
		}
	}
	return t.Flush()
}

func filesMax(nodes []Usage) (n int) {
	for _, u := range nodes {
		n = max(n, u.Files)
	}
	return n
}
