package bench

import (
	"errors"
	"fmt"
	"os"
	"slices"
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

// A section has the results of one protocol.
type section struct {
	protocol protocol
	peer     string
	fsync    bool     // the peer also runs with fsync
	about    string   // what is true of all rows
	warmUp   []string // the workloads that warm up Kafka
}

var sections = []section{
	{protocol: replicated, peer: natsName, fsync: true,
		about: "Both acknowledge 72-byte messages after replication. " +
			"MQTT goes to a replicated gateway; the 1,000 gateways produce to the nodes."},
	{protocol: wholePath, peer: stackName, warmUp: []string{"path-rate", "direct-2000"},
		about: "10,000 devices publish 72-byte JSON readings with QoS 1."},
	{protocol: kafka, peer: "Apache Kafka", fsync: true, warmUp: []string{"produce-1k", "produce-100b"},
		about: "Producers use `acks=all` and 12 partitions."},
	{protocol: mqtt, peer: "Mosquitto",
		about: "Messages have 256 bytes and no subscribers. Mosquitto keeps them in memory and forwards none."},
}

// WritePage puts the figures into the tables of a page and leaves the rest of it alone. A row that was not measured now
// keeps its figures, in a table with their own date and versions.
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
		if text := r.section(s, s.find(old)); text != "" {
			list = append(list, text)
		}
	}
	return strings.Join(list, "\n")
}

func (s section) title() string { return "### Compared with " + s.peer + "\n" }

// find returns the section in a page's tables, without its title.
func (s section) find(tables string) string {
	_, text, _ := strings.Cut(tables, s.title())
	text, _, _ = strings.Cut(text, "\n### ")
	return text
}

// captionStart begins the line above a table, which says when and how all its rows were measured.
const captionStart = "Measured on "

// section returns the text of a section, given the old one. Rows with the same caption share a table, so a run of all
// rows leaves one.
func (r *Report) section(s section, old string) string {
	var captions []string
	tables := map[string]string{}
	for _, x := range rows {
		caption, lines := r.linesOf(s, x)
		if caption == "" {
			caption, lines = x.linesIn(old)
		}
		if x.protocol != s.protocol || lines == "" {
			continue
		}
		if tables[caption] == "" {
			captions = append(captions, caption)
		}
		tables[caption] += lines
	}
	if len(captions) == 0 {
		return ""
	}
	columns := []string{"Workload", "Metric", "Sluice", s.peer}
	if s.fsync {
		columns = append(columns, s.peer+withFsync)
	}
	text := s.title() + s.about + "\n"
	for _, caption := range captions {
		text += "\n" + caption + "\n\n" + tableLine(columns...) + "|" + strings.Repeat("---|", len(columns)) + "\n"
		text += tables[caption]
	}
	return text
}

// linesOf returns the page's lines for a row and their caption, which is empty unless the row was measured to its end.
func (r *Report) linesOf(s section, x row) (caption, lines string) {
	at := slices.IndexFunc(r.Rows, func(result *Row) bool { return result.Name == x.name && result.finished })
	if at < 0 {
		return "", ""
	}
	result, systems := r.Rows[at], fsyncColumn
	if s.fsync {
		systems++
	}
	for i, f := range x.figures {
		cells, show := []string{x.label(f)}, slices.Contains(pageFigures[x.name], f)
		for column := range systems {
			value, _ := result.cells(column, result.Figures[i])
			cells = append(cells, value)
			sum, _ := result.value(column, f.key)
			show = show || f.key == lost.key && sum > 0
		}
		if show {
			lines += tableLine(cells...)
		}
	}
	caption = fmt.Sprintf("%s%s with Sluice %s and %s %s; medians of %d runs on %s.", captionStart,
		r.Begun.Format(time.DateOnly), result.Systems[0].Version, s.peer, result.Systems[1].Version, r.Turns, r.Machine)
	return caption, lines
}

// linesIn returns the lines that a section's text has for a row, and their caption.
func (x row) linesIn(section string) (caption, lines string) {
	for _, table := range strings.Split(section, captionStart)[1:] {
		for _, f := range x.figures {
			lines += lineOf(table, x.label(f))
		}
		if lines != "" {
			caption, _, _ = strings.Cut(table, "\n")
			return captionStart + caption, lines
		}
	}
	return "", ""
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

func tableLine(cells ...string) string { return "| " + strings.Join(cells, " | ") + " |\n" }
