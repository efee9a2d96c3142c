package bench

import (
	"math"
	"slices"
	"strconv"
	"strings"
)

// published is the text of the tables that WritePage wrote. Other pages are derived from it and not from a report, so
// that they agree with it after a run of only some rows.
type published string

// value returns a figure of a row for one system, or NaN if the tables do not have it.
func (p published) value(name string, f figure, column int) float64 {
	x := rows[slices.IndexFunc(rows, func(x row) bool { return x.name == name })]
	cells := strings.Split(lineOf(string(p), x.label(f)), " | ")
	cell := 1 + max(1, 2*column) // a ratio follows each system but the first
	if cell >= len(cells) {
		return math.NaN()
	}
	v, err := strconv.ParseFloat(strings.ReplaceAll(cells[cell], ",", ""), 64)
	if err != nil {
		return math.NaN()
	}
	return v
}

// quantity formats a value with its unit, which starts with a space if it is not empty.
func quantity(v float64, unit string) string {
	if math.IsNaN(v) {
		return "not measured"
	}
	return number(v) + unit
}

func derive(page, path string, text func(published) string) error {
	_, tables, _, err := generated(page)
	if err != nil {
		return err
	}
	return rewrite(path, func(string) string { return text(published(tables)) })
}

// WriteHeadlines copies the main figures from the tables of page to the place between the markers of readme.
func WriteHeadlines(page, readme string) error { return derive(page, readme, published.headlines) }

func (p published) headlines() string {
	text := "| Workload | Sluice | Other system |\n|---|---|---|\n"
	for _, h := range []struct {
		title, row string
		figure     figure
		unit, peer string
	}{
		{"MQTT QoS 1, stored on 3 nodes, at full rate", "log-rate", acks, " acks/s", natsName},
		{"CPU time per message of all those servers, at 2,000 messages/s", "log-2000", cpuPerMessage, " µs", natsName},
		{"MQTT QoS 1 through 3 nodes to a Kafka consumer, sustained", "path-rate", messages, " messages/s", stackName},
		{"Memory of all servers at that rate", "path-rate", memory, " MB", stackName},
		{"Median latency of that path at 2,000 messages/s", "path-2000", median, " ms", stackName},
		{"Produce 1 KB records, 3 nodes, 3 replicas, `acks=all`", "produce-1k", megabytes, " MB/s", "Kafka"},
		{"Produce 72 B JSON readings, same cluster", "readings-single", records, " records/s", "Kafka"},
		{"MQTT QoS 1, 50 connections with 20 in flight, no core", "acks-50", acks, " acks/s", "Mosquitto"},
		{"MQTT QoS 1, 1,000 connections with 1 in flight, no core", "acks-1000", acks, " acks/s", "Mosquitto"},
	} {
		ours := p.value(h.row, h.figure, 0)
		if math.IsNaN(ours) {
			continue
		}
		theirs := h.peer + ": " + quantity(p.value(h.row, h.figure, 1), h.unit)
		if synced := p.value(h.row, h.figure, fsyncColumn); !math.IsNaN(synced) {
			theirs += "; with fsync: " + quantity(synced, h.unit)
		}
		text += tableLine(h.title, quantity(ours, h.unit), theirs)
	}
	return text
}

// The assumptions behind the sizing table. The page explains them.
const (
	reportSeconds  = 60 // between two messages of a device
	gatewayDevices = 10_000
	headroom       = 2 // for bursts and backlogs
	secondsPerDay  = 24 * 60 * 60
)

// WriteSizing computes the sizing table from the tables of page, and writes it between the markers of sizing.
func WriteSizing(page, sizing string) error { return derive(page, sizing, published.sizing) }

func (p published) sizing() string {
	text := "| Resource | Calculation | 10,000 devices | 100,000 | 1,000,000 |\n|---|---|---|---|---|\n"
	line := func(title, formula, unit string, of func(rate float64) float64) {
		cells := []string{title, formula}
		for _, devices := range []float64{gatewayDevices, 100_000, 1_000_000} {
			cells = append(cells, quantity(of(devices/reportSeconds), unit))
		}
		text += tableLine(cells...)
	}
	// Each gateway makes its own rounds, so the costs per message are those of one gateway's rate.
	const gatewayRate = float64(gatewayDevices) / reportSeconds
	perSite := func(title, formula, unit string, f figure, factor float64) {
		line(title, formula, unit, func(rate float64) float64 { return rate * p.value("path-200", f, 0) * factor })
	}
	perGateway := func(title, formula, unit string, f figure, factor float64) {
		line(title, formula, unit, func(float64) float64 { return gatewayRate * p.value("path-200", f, 0) * factor })
	}
	line("Messages per second", "devices ÷ 60 s", "", func(rate float64) float64 { return rate })
	text += tableLine("Gateways", "devices ÷ 10,000", "1", "10", "100")
	perGateway("Cores of a gateway", "167/s × its CPU time per message × 2", "", gatewayCPU, headroom/1e6)
	perGateway("Its buffer, per day offline", "167/s × buffer bytes × 1 day", " GB", bufferBytes, secondsPerDay/1e9)
	perGateway("Its uplink, per day", "167/s × bytes sent × 1 day", " GB", uplinkBytes, secondsPerDay/1e9)
	perSite("Cores of each of three nodes", "rate × CPU time per message and node × 2", "", nodeCPU, headroom/1e6)
	perSite("Its disk, per day", "rate × disk bytes × 1 day", " GB", nodeDisk, secondsPerDay/1e9)
	return text
}
