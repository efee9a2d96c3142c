package bench

import (
	"fmt"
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

// The assumptions and limits behind the sizing tables. The page explains them.
const (
	reportSeconds   = 10  // between two messages of a device
	plannedShare    = 0.5 // of a measured maximum
	gatewayDevices  = 20_000
	bridgeDevices   = 100_000
	historyBytesDay = 30_000 // of one device, from "History size"
	fleetDevices    = 1_000_000
	messagesPerDay  = 24 * 60 * 60 / reportSeconds
)

// WriteSizing computes the sizing tables from the tables of page, and writes them between the markers of sizing.
func WriteSizing(page, sizing string) error { return derive(page, sizing, published.sizing) }

func (p published) sizing() string {
	of := func(name string, f figure) float64 { return p.value(name, f, 0) }
	rate := of("path-rate", messages)
	gatewayRate := plannedShare * min(rate, of("forward-1000", acks))
	nodeRate, bridgeRate := plannedShare*rate, plannedShare*of("path-history", messages)
	perGateway, perBridge := min(gatewayRate*reportSeconds, gatewayDevices), min(bridgeRate*reportSeconds, bridgeDevices)
	// perDay is the gigabytes of a day. Batches are small at 2,000 messages/s per gateway, and large at full rate.
	perDay := func(f figure, devices float64) (small, large string) {
		gb := devices * messagesPerDay / 1e9
		return quantity(gb*of("path-2000", f), " GB"), quantity(gb*of("path-rate", f), " GB")
	}
	buffer, _ := perDay(bufferBytes, deviceCount)
	small, large := perDay(nodeDisk, deviceCount)
	text := "| Component | Messages per second | Devices | Disk per day for 10,000 devices |\n|---|---|---|---|\n" +
		tableLine("Gateway", quantity(gatewayRate, ""), quantity(perGateway, ""), buffer+", during an outage only") +
		tableLine("Core node, in a cluster of three", quantity(nodeRate, ""), quantity(nodeRate*reportSeconds, ""),
			small+" with small batches; "+large+" with large ones") +
		tableLine("Bridge", quantity(bridgeRate, ""), quantity(perBridge, ""),
			quantity(deviceCount*historyBytesDay/1e6, " MB"))

	const fleetRate = fleetDevices / reportSeconds
	count := func(each float64) string {
		if math.IsNaN(each) {
			return quantity(each, "")
		}
		return fmt.Sprintf("%.0f", math.Ceil(fleetDevices/each))
	}
	perMessage := func(title string, f figure, formula string, factor float64, unit string) string {
		return tableLine(title, formula, quantity(factor*of("path-2000", f), unit), quantity(factor*of("path-rate", f), unit))
	}
	return text + "\nA million devices send 100,000 messages per second, or 8.64 billion per day:\n\n" +
		"| Resource | Calculation | Small batches | Large batches |\n|---|---|---|---|\n" +
		tableLine("Gateways", "1,000,000 devices ÷ devices per gateway", count(perGateway), count(perGateway)) +
		tableLine("Bridges", "1,000,000 devices ÷ devices per bridge", count(perBridge), count(perBridge)) +
		perMessage("Disk per day on each of three nodes", nodeDisk,
			"8.64 billion messages × disk bytes per message per node", fleetDevices*messagesPerDay/1e9, " GB") +
		perMessage("Uplinks of all gateways", uplinkBytes, "100,000 messages/s × uplink bytes per message × 8 bits",
			fleetRate*8/1e6, " Mbit/s") +
		// Only the cost at full rate scales: a node with spare CPU spends it on smaller batches.
		"\nTo keep up, each of three nodes needs " +
		quantity(fleetRate/1e6/plannedShare*of("path-rate", nodeCPU), " cores") +
		":\n100,000 messages/s × CPU time per message at full rate × 2 for headroom.\n"
}
