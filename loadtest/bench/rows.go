package bench

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// protocol is what a load speaks, and so which systems it is for.
type protocol string

const (
	kafka      protocol = "kafka"
	mqtt       protocol = "mqtt"
	wholePath  protocol = "path" // MQTT in, Kafka out
	replicated protocol = "log"  // MQTT into a replicated log
)

// A figure is one number of a row. Its key is the name under which the load tells it.
type figure struct {
	key, unit string
	metric    string // its name on a page
}

var (
	megabytes = figure{"mb_s", "MB/s", "Throughput, MB/s"}
	records   = figure{"records_s", "records/s", "Records per second"}
	cpuPerGB  = figure{"server_cpu_s_per_gb", "CPU s/GB", "CPU seconds per GB"}
	median    = figure{"p50_ms", "p50 ms", "p50 latency, ms"}
	slowest   = figure{"p99_ms", "p99 ms", "p99 latency, ms"}
	acks      = figure{"acks_per_s", "acks/s", "Acknowledgements per second"}
	cpuPerAck = figure{"server_cpu_us_per_ack", "CPU µs/ack", "CPU µs per acknowledgement"}
	forwarded = figure{"forwarded_percent", "% forwarded during the run", "% of messages forwarded during the run"}

	messages      = figure{"messages_s", "messages/s", "Messages per second"}
	lost          = figure{"lost", "lost", "Lost messages"} // the sum of all runs, where other figures are medians
	memory        = figure{"server_rss_mb", "memory MB", "Memory, MB"}
	cpuPerMessage = figure{"server_cpu_us_per_message", "CPU µs/message", "CPU µs per message"}
	nodeCPU       = figure{"node_cpu_us_per_message", "CPU µs/message per node", "CPU µs per message, per node"}
	nodeDisk      = figure{"node_disk_bytes_per_message", "disk B/message per node", "Disk bytes per message, per node"}
	gatewayCPU    = figure{cpuPerAck.key, "gateway CPU µs/message", "CPU µs per message, on the gateway"}
	bridgeCPU     = figure{"bridge_cpu_us_per_message", "bridge CPU µs/message", "CPU µs per message, on the bridge"}
	bufferBytes   = figure{"buffer_bytes_per_message", "buffer B/message", "Gateway buffer bytes per message"}
	uplinkBytes   = figure{"uplink_bytes_per_message", "uplink B/message", "Bytes sent to the core per message"}

	endToEnd     = []figure{median, slowest}
	durableAck   = []figure{acks, cpuPerAck}
	forwardedAck = []figure{acks, cpuPerAck, forwarded}
)

func (f figure) format(v float64) string {
	if f.key == lost.key {
		return strconv.Itoa(int(v))
	}
	return number(v)
}

// A row is one load, and what is told of it.
type row struct {
	name, title string
	protocol    protocol
	figures     []figure // see also pageFigures
	needs       part     // 0 is the cluster alone
	long        bool     // runs last twice the configured duration
	alone       bool     // only Sluice runs it
	telegraf    telegrafBatches
	prepare     func(context.Context, *load) error // once for each system, before its turns; they share a topic then
	measure     func(context.Context, *load) (Values, error)
}

// rows is the table. A connection of acks-N is one device.
var rows = []row{
	{name: "log-rate", title: "MQTT to three replicas, full rate", protocol: replicated,
		needs: brokerPart | clusterPart, figures: []figure{acks, cpuPerMessage, forwarded},
		measure: publish(50, 20, "-size", "72")},
	{name: "log-2000", title: "MQTT to three replicas, 2,000 messages/s", protocol: replicated,
		needs: brokerPart | clusterPart, figures: []figure{cpuPerMessage, acks},
		measure: publish(50, 20, "-size", "72", "-rate", "2000")},
	{name: "log-200", title: "MQTT to three replicas, 200 messages/s", protocol: replicated,
		needs: brokerPart | clusterPart, figures: []figure{cpuPerMessage},
		measure: publish(50, 20, "-size", "72", "-rate", "200")},
	{name: "gateways-acks", title: "1,000 gateways, 2 messages/s each", protocol: replicated,
		figures: []figure{cpuPerMessage, median, slowest, lost}, measure: along(gateways(true), noReceiver)},
	{name: "log-failover", title: "MQTT to three replicas, SIGKILL of the server in use", protocol: replicated,
		needs: brokerPart | clusterPart, figures: []figure{failoverTime}, measure: failover},
	{name: "log-reconnect", title: "Persistent sessions without TLS, SIGKILL of their server", protocol: replicated,
		needs: brokerPart | clusterPart, alone: true, long: true, measure: reconnect,
		figures: []figure{fleetDevices, reconnectTime, gatewayMemory, lostSessions}},
	{name: "path-rate", title: "MQTT to consumer, full rate", protocol: wholePath, needs: brokerPart | clusterPart,
		figures: []figure{messages, lost, median, slowest, cpuPerMessage, memory, nodeCPU, nodeDisk,
			bufferBytes, uplinkBytes},
		long: true, measure: along(publishAtFullRate, consumer), telegraf: telegrafBatches{20_000, time.Second / 5}},
	{name: "path-20000", title: "MQTT to consumer, 20,000 messages/s", protocol: wholePath, alone: true,
		needs: brokerPart | clusterPart, measure: along(publishAt(20_000), consumer),
		figures: []figure{median, cpuPerMessage, lost, nodeCPU}},
	{name: "path-2000", title: "MQTT to consumer, 2,000 messages/s", protocol: wholePath,
		needs: brokerPart | clusterPart, measure: along(publishAt(2000), consumer),
		telegraf: telegrafBatches{5000, 10 * time.Millisecond},
		figures:  []figure{median, slowest, cpuPerMessage, lost, nodeCPU, nodeDisk, bufferBytes, uplinkBytes}},
	{name: "direct-2000", title: "produce to consumer, 2,000 messages/s", protocol: wholePath, figures: endToEnd,
		measure: along(produceAt(2000), consumer)},
	{name: "path-200", title: "MQTT to consumer, 200 messages/s", protocol: wholePath,
		needs: brokerPart | clusterPart, measure: along(publishAt(200), consumer), telegraf: telegrafBatches{1, time.Second},
		figures: []figure{median, cpuPerMessage, lost, nodeCPU, gatewayCPU, nodeDisk, bufferBytes, uplinkBytes}},
	{name: "path-20", title: "MQTT to consumer, 20 messages/s", protocol: wholePath, needs: brokerPart | clusterPart,
		figures: []figure{median, slowest, nodeDisk, lost, bufferBytes, uplinkBytes},
		long:    true, measure: along(publishAt(20), consumer), telegraf: telegrafBatches{1, time.Second}},
	{name: "direct-20", title: "produce to consumer, 20 messages/s", protocol: wholePath, figures: endToEnd,
		long: true, measure: along(produceAt(20), consumer)},
	{name: "path-history", title: "MQTT to dashboard history, full rate", protocol: wholePath, alone: true,
		needs: brokerPart | clusterPart | bridgePart, long: true, measure: along(publishAtFullRate, history),
		figures: []figure{messages, lost, median, slowest, cpuPerMessage, memory, bridgeCPU}},
	{name: "produce-1k", title: "produce 1 KB, random letters", protocol: kafka, figures: []figure{megabytes, cpuPerGB}, measure: produce("-size", "1024")},
	{name: "produce-100b", title: "produce 100 B, random letters", protocol: kafka, figures: []figure{records, cpuPerGB}, measure: produce("-size", "100")},
	{name: "produce-zstd", title: "produce 1 KB, random letters, client-side zstd",
		protocol: kafka, figures: []figure{megabytes, cpuPerGB},
		measure: produce("-size", "1024", "-codec", "zstd")},
	{name: "readings-1k", title: "produce 1 KB, batches of JSON readings",
		protocol: kafka, figures: []figure{megabytes, cpuPerGB}, measure: produceReadings(packed, "none")},
	{name: "readings-single", title: "produce 72 B, single JSON readings", protocol: kafka, figures: []figure{records, cpuPerGB}, measure: produceReadings(single, "none")},
	{name: "readings-zstd", title: "produce 1 KB, batches of JSON readings, client-side zstd",
		protocol: kafka, figures: []figure{megabytes, cpuPerGB},
		measure: produceReadings(packed, "zstd")},
	{name: "readers", title: "consume 1 KB, four consumers each reading all records",
		protocol: kafka, figures: []figure{megabytes, cpuPerGB}, prepare: fill, measure: read},
	{name: "e2e-5mb", title: "end-to-end latency at 5 MB/s, 1 KB",
		protocol: kafka, figures: endToEnd, measure: deliver("5000")},
	{name: "e2e-500", title: "end-to-end latency at 500 records/s, 1 KB",
		protocol: kafka, figures: endToEnd, measure: deliver("500")},
	{name: "gateways", title: "1,000 gateways to a consumer, 2 messages/s each", protocol: kafka,
		figures: []figure{cpuPerMessage, median, slowest, lost, nodeDisk}, measure: along(gateways(false), consumer)},
	{name: "acks-50", title: "QoS 1, 50 connections, 20 in flight each", protocol: mqtt, needs: brokerPart,
		figures: durableAck, measure: publish(50, 20)},
	{name: "acks-1", title: "QoS 1, 1 connection, 1,000 in flight", protocol: mqtt, needs: brokerPart,
		figures: durableAck, measure: publish(1, 1000)},
	{name: "acks-1000", title: "QoS 1, 1,000 connections, 1 in flight each", protocol: mqtt, needs: brokerPart,
		figures: durableAck, measure: publish(1000, 1)},
	{name: "forward-50", title: "QoS 1, 50 connections, 20 in flight each, forwarding", protocol: mqtt,
		needs: brokerPart | clusterPart, figures: forwardedAck, measure: publish(50, 20)},
	{name: "forward-1000", title: "QoS 1, 1,000 connections, 1 in flight each, forwarding", protocol: mqtt,
		needs: brokerPart | clusterPart, figures: forwardedAck, measure: publish(1000, 1)},
}

// pageFigures are the figures that the manual shows, by row: those that users decide by, and the inputs of the sizing
// table. Lost messages are added whenever there are any.
var pageFigures = map[string][]figure{
	"log-rate":        {acks},
	"log-2000":        {cpuPerMessage},
	"log-200":         {cpuPerMessage},
	"gateways-acks":   {cpuPerMessage, median},
	"log-failover":    {failoverTime},
	"log-reconnect":   {fleetDevices, reconnectTime},
	"path-rate":       {messages, memory},
	"path-2000":       {median, slowest, cpuPerMessage},
	"path-200":        {median, nodeCPU, gatewayCPU, nodeDisk, bufferBytes, uplinkBytes},
	"path-20":         {median},
	"path-history":    {messages},
	"produce-1k":      {megabytes},
	"produce-100b":    {records},
	"readings-single": {records},
	"readers":         {megabytes},
	"e2e-5mb":         {median},
	"e2e-500":         {median, slowest},
	"gateways":        {cpuPerMessage, median, nodeDisk},
	"acks-50":         {acks},
	"acks-1000":       {acks},
	"forward-50":      {acks},
}

// Names are those of all rows.
func Names() []string {
	var list []string
	for _, x := range rows {
		list = append(list, x.name)
	}
	return list
}

// shown is what a run gave, for people.
func (x row) shown(v Values) string {
	var list []string
	for _, f := range x.figures {
		if value, ok := v[f.key]; ok {
			list = append(list, fmt.Sprint(f.format(value), " ", f.unit))
		}
	}
	return strings.Join(list, ", ")
}

// columns returns the systems that run the row. A sync makes no difference to reading.
func (x row) columns(all []system) []system {
	return slices.DeleteFunc(slices.Clone(all), func(s system) bool {
		_, isSluice := s.(*sluice)
		_, syncs := s.(fsyncKafka)
		return x.alone && !isSluice || x.prepare != nil && syncs
	})
}

func (x row) usesCluster() bool { return x.needs != brokerPart }
