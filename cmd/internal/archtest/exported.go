package archtest

import (
	"slices"
	"strings"
)

// released are the packages that other modules can import in the latest release.
var released = []string{
	"bridge/answer", "bridge/backup", "bridge/client", "bridge/client/rejection", "bridge/connect",
	"bridge/connect/files", "bridge/connect/influx", "bridge/connect/letter", "bridge/connect/mysql",
	"bridge/connect/postgres", "bridge/connect/replay", "bridge/connect/web", "bridge/dashboard", "bridge/downlink",
	"bridge/fleet", "bridge/groupoffset", "bridge/health", "bridge/history", "bridge/position", "bridge/reading",
	"bridge/readingtopic", "bridge/registry", "bridge/skew", "bridge/stream", "bridge/stream/notify", "bridge/topics",
	"bridge/uplink", "bridge/uplink/deadletter", "bridge/uplink/delivered", "bridge/watch",

	"core/acl", "core/admin", "core/audit", "core/auth", "core/auth/principal", "core/auth/token", "core/authorizer",
	"core/broker", "core/broker/delivery", "core/commitlog", "core/commitpause", "core/controller",
	"core/coordinator", "core/coordinator/memlog", "core/devicemsg", "core/group", "core/hint", "core/kafka",
	"core/kafka/kcode", "core/leader", "core/meta", "core/objstore", "core/objstore/objstoretest", "core/origin",
	"core/partition", "core/payload", "core/payload/canonical", "core/payload/cbor", "core/payload/contenttype",
	"core/payload/decode", "core/payload/devicelist", "core/payload/display", "core/payload/document",
	"core/payload/framed", "core/payload/influx", "core/payload/json", "core/payload/plain", "core/payload/senml",
	"core/payload/sparkplug", "core/payload/timestamp", "core/payload/undecoded", "core/peer", "core/placement",
	"core/porttest", "core/quota", "core/raftlog", "core/record", "core/replica", "core/rest", "core/rest/api",
	"core/rest/confluent", "core/rest/console", "core/rest/routes", "core/revocation", "core/schema",
	"core/schema/diff", "core/schema/registry", "core/schemabackup", "core/scram", "core/secret", "core/serde",
	"core/serde/avro", "core/serde/jsonschema", "core/serde/language", "core/serde/protobuf", "core/shard",
	"core/share", "core/smallsort", "core/systopic", "core/telemetry", "core/tlsfile", "core/txn", "core/vfs",
	"core/wait",

	"edge", "edge/backup", "edge/buffer", "edge/clock", "edge/command", "edge/device", "edge/http", "edge/ingest",
	"edge/listener", "edge/modbus", "edge/mqtt", "edge/presence", "edge/reduce", "edge/rejected", "edge/source",
	"edge/sparkplug", "edge/statefile",

	"firmware-sim", "firmware-sim/recording",

	"loadtest", "loadtest/bench", "loadtest/chaos", "loadtest/history", "loadtest/kafka-tests", "loadtest/mqttwire",
	"loadtest/relay", "loadtest/scale", "loadtest/workload",
}

// planned are the only packages that may join them. Every name that one of them exports is a promise to its users, so
// all other new code goes into an internal directory.
var planned = []string{
	"bridge", "core/artifact", "core/enrol", "core/filewatch", "core/inventory", "core/topiclog",
}

// unplanned reports whether other modules can import p although it is neither released nor planned.
func unplanned(p *Package) bool {
	return p.HasCode && !p.Program && !isInternal(p.Dir) &&
		!slices.Contains(released, p.Dir) && !slices.Contains(planned, p.Dir)
}

func isInternal(dir string) bool { return slices.Contains(strings.Split(dir, "/"), "internal") }
