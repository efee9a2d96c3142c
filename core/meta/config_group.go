package meta

import (
	"math"
	"strconv"
	"strings"
	"time"
)

// GroupConfigs are the settings of a group (resource type GROUP). They can be set before
// the group exists. Kafka 4.2's names; KIP-848, KIP-932, KIP-1071. Classic groups have no such settings.
var GroupConfigs = newConfigTable(groupLimitKeys(), []*ConfigKey{
	{Name: "errors.deadletterqueue.topic.name", Type: TypeString, Update: PerBroker, check: deadLetterTopic,
		Doc: "Dead-letter topic for records that a share group rejects or cannot deliver (KIP-1191). " +
			`The name must have the prefix "` + DeadLetterPrefix +
			`". Empty means no dead-letter topic.`},
	{Name: "errors.deadletterqueue.copy.record.enable", Type: TypeBoolean, Default: "true", Update: PerBroker,
		Doc: "Whether dead letters contain the original record. Otherwise they contain only its position and the reason."},
	{Name: "share.auto.offset.reset", Type: TypeString, Default: "latest", Update: PerBroker, check: shareReset,
		Doc: "Start offset of a share group that has none yet: latest, earliest, or " +
			"by_duration:<ISO 8601 duration>, such as by_duration:PT24H."},
	{Name: "share.isolation.level", Type: TypeString, Default: "read_uncommitted", Update: PerBroker, check: oneOf("read_committed", "read_uncommitted"),
		Doc: "Whether a share group reads records of open and aborted transactions."},
	{Name: "share.renew.acknowledge.enable", Type: TypeBoolean, Default: "true", Update: PerBroker,
		Doc: "Whether share group members may renew the lock on a record."},
})

// ClientMetricsConfigs are the settings of a subscription for the metrics of clients (KIP-714).
var ClientMetricsConfigs = newConfigTable([]*ConfigKey{
	{Name: "interval.ms", Type: TypeInt, Default: "300000", Update: PerBroker, check: between(100, 3_600_000),
		Doc: "Interval at which clients push the metrics of this subscription."},
	{Name: "metrics", Type: TypeList, Update: PerBroker,
		Doc: "Name prefixes of the metrics that clients push; * for all."},
	{Name: "match", Type: TypeList, Update: PerBroker, check: clientMatch,
		Doc: "Clients that the subscription applies to, as name=pattern pairs."},
})

// DeadLetterPrefix begins the names of topics that share groups may name for dead letters.
const DeadLetterPrefix = "dlq."

func deadLetterTopic(v string) string {
	if v == "" || strings.HasPrefix(v, DeadLetterPrefix) && ValidateTopicName(v) == nil {
		return ""
	}
	return "Must be a topic name that begins with " + DeadLetterPrefix
}

// ShareByDuration begins a share.auto.offset.reset that says from how long ago on a group reads.
const ShareByDuration = "by_duration:"

func shareReset(v string) string {
	if v == "latest" || v == "earliest" {
		return ""
	}
	if duration, ok := strings.CutPrefix(v, ShareByDuration); ok {
		if _, ok = ParseDuration(duration); ok {
			return ""
		}
	}
	return "Invalid value for offset reset strategy; use latest, earliest or by_duration:<duration> as in by_duration:PT24H"
}

// ParseDuration reads a duration in the part of ISO 8601 that Java's Duration.parse takes: PnDTnHnMn.nS.
func ParseDuration(v string) (d time.Duration, ok bool) {
	rest, ok := strings.CutPrefix(v, "P")
	units := 0
	for rest = strings.Replace(rest, "T", "", 1); ok && rest != ""; units++ {
		n := strings.IndexFunc(rest, func(r rune) bool { return r != '.' && (r < '0' || r > '9') })
		if n <= 0 {
			return 0, false
		}
		value, err := strconv.ParseFloat(rest[:n], 64)
		unit, known := durationUnits[rest[n]]
		value *= float64(unit)
		if err != nil || !known || value > float64(math.MaxInt64/2) {
			return 0, false
		}
		d, rest = d+time.Duration(value), rest[n+1:]
	}
	return d, ok && units > 0
}

var durationUnits = map[byte]time.Duration{'D': 24 * time.Hour, 'H': time.Hour, 'M': time.Minute, 'S': time.Second}
