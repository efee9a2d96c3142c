package bench

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"
)

// The figures of a page stand between these lines.
const (
	pageBegin = "<!-- make bench writes from here -->\n"
	pageEnd   = "<!-- to here -->\n"
)

// A page has medians of at least so many runs of at least this length.
const (
	pageTurns    = 3
	pageDuration = 5 * time.Second
)

// ErrNotForPage is returned when a run says too little for a page.
var ErrNotForPage = fmt.Errorf(
	"the benchmark results page was not updated: an update requires at least %d runs of %v each, "+
		"against the other systems, with default settings", pageTurns, pageDuration)

// A section is the table of one protocol.
type section struct {
	protocol protocol
	peer     string
	columns  []string // those between Sluice's and the date
	about    string   // what is true of all rows
	warmUp   []string // the workloads that warm up Kafka
}

var sections = []section{
	{protocol: replicated, peer: natsName,
		columns: []string{natsName, "Ratio to NATS", natsName + withFsync, "Ratio to NATS" + withFsync},
		about: "50 connections publish 72 bytes with QoS 1 and no subscribers, to a replicated gateway of three servers " +
			"with three nodes, or to three NATS servers.\n" +
			"Both acknowledge after replication. The gateway then also forwards each message to its topic.\n" +
			"CPU time is that of all servers."},
	{protocol: wholePath, peer: stackName, columns: []string{stackName, "Ratio"},
		warmUp: []string{"path-rate", "direct-2000"},
		about: "10,000 devices on 50 connections publish 72-byte JSON readings with QoS 1. " +
			"Three nodes, 12 partitions.\n" +
			"Sluice syncs each message on the gateway and on a majority of nodes; " +
			"the other system acknowledges without syncing to disk."},
	{protocol: kafka, peer: "Apache Kafka", warmUp: []string{"produce-1k", "produce-100b"},
		columns: []string{"Apache Kafka", "Ratio to Kafka", kafkaWithFsync, "Ratio to " + kafkaWithFsync},
		about: "Three nodes each, replication factor 3, 12 partitions, `acks=all`.\n" +
			"Sluice acknowledges a record after syncing it on a majority of replicas; " +
			"by default, Kafka does not sync first.\n" +
			"Kafka with fsync has `flush.messages=1`, the topic-level equivalent of `log.flush.interval.messages=1`."},
	{protocol: mqtt, peer: "Mosquitto", columns: []string{"Mosquitto", "Ratio"},
		about: "256-byte messages with QoS 1 and no subscribers. " +
			"The gateway is connected to a three-node cluster only in the forwarding rows.\n" +
			"The gateway acknowledges a message after syncing it to disk; " +
			"Mosquitto keeps messages in memory and forwards none."},
}

// WritePage puts the figures into the tables of a page and leaves the rest of it alone. A row that was not measured now keeps its figures, unless
// the machine or the peer is another one.
func (r *Report) WritePage(path string) error {
	if r.Turns < pageTurns || r.Seconds < pageDuration.Seconds() || r.Against || r.Custom {
		return ErrNotForPage
	}
	return rewrite(path, r.tables)
}

// generated splits a page at its markers.
func generated(path string) (before, between, after string, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return "", "", "", fmt.Errorf("read the page: %w", err)
	}
	before, rest, begins := strings.Cut(string(text), pageBegin)
	between, after, ends := strings.Cut(rest, pageEnd)
	if !begins || !ends {
		err = fmt.Errorf("%s must contain the start marker %q and, after it, the end marker %q",
			path, strings.TrimSpace(pageBegin), strings.TrimSpace(pageEnd))
	}
	return before, between, after, err
}

// rewrite replaces the text between the markers of a page.
func rewrite(path string, change func(old string) string) error {
	before, old, after, err := generated(path)
	if err != nil {
		return err
	}
	fresh := path + ".new"
	if err := os.WriteFile(fresh, []byte(before+pageBegin+change(old)+pageEnd+after), 0o644); err != nil {
		return errors.Join(fmt.Errorf("write the page: %w", err), os.Remove(fresh))
	}
	return os.Rename(fresh, path)
}

// tables are all sections, given the old ones.
func (r *Report) tables(old string) string {
	var list []string
	for _, s := range sections {
		if text := r.table(s, s.find(old)); text != "" {
			list = append(list, text)
		}
	}
	return strings.Join(list, "\n")
}

func (s section) title() string { return "### Compared with " + s.peer + " " }

// find returns the section in a page's tables.
func (s section) find(tables string) string {
	_, text, found := strings.Cut(tables, s.title())
	if !found {
		return ""
	}
	text, _, _ = strings.Cut(text, "\n### ")
	return s.title() + strings.TrimRight(text, "\n") + "\n"
}

// table is one section. Rows of the old one stay where the text above them would be the same.
func (r *Report) table(s section, old string) string {
	measured := make(map[string]*Row)
	var head string
	for _, x := range r.Rows {
		if x.Protocol == s.protocol && x.finished {
			head, measured[x.Name] = r.head(s, x.Systems[1].Version), x
		}
	}
	if head == "" {
		return old
	}
	earlier, same := strings.CutPrefix(old, head)
	for _, x := range rows {
		for i, f := range x.figures {
			if result := measured[x.name]; result != nil {
				head += result.line(s, x.label(f), result.Figures[i], r.Begun)
			} else if same && x.protocol == s.protocol {
				head += lineOf(earlier, x.label(f))
			}
		}
	}
	return head
}

func (r *Report) head(s section, version string) string {
	return fmt.Sprintf(
		"%s%s\n%s\nMedians of %d alternating runs on %s.\nThe load generator uses the same CPUs. "+
			"The ratio is Sluice divided by the other system.\n\n"+
			"| Workload | Metric | Sluice | %s | Date, commit |\n|%s\n",
		s.title(), version, s.about, r.Turns, r.Machine, strings.Join(s.columns, " | "),
		strings.Repeat("---|", len(s.columns)+4))
}

// label returns the first two cells of the line for one figure of a row. They identify the line.
func (x row) label(f figure) string { return x.title + " | " + f.metric }

func lineOf(table, label string) string {
	for line := range strings.Lines(table) {
		if strings.HasPrefix(line, "| "+label+" |") {
			return line
		}
	}
	return ""
}

// line is a line of a page's table, with the day and the version of Sluice.
func (x *Row) line(s section, label string, f Figure, begun time.Time) string {
	cells := []string{label}
	for column := range 1 + len(s.columns)/2 {
		value, quotient := x.cells(column, f)
		if cells = append(cells, value); column > 0 {
			cells = append(cells, quotient)
		}
	}
	return tableLine(append(cells, begun.Format(time.DateOnly)+", "+x.Systems[0].Version)...)
}

func tableLine(cells ...string) string { return "| " + strings.Join(cells, " | ") + " |\n" }
