package sim

import "strings"

const snapshotInstalled = "snapshot installed"

// rarePaths names the code paths that the report counts, by the message that they log.
var rarePaths = map[string]string{
	"Installed remote snapshot": snapshotInstalled,
	"restarting raft: the local log extends beyond the newly installed checkpoint": "snapshot installed inside the log",
	"clearing log suffix":             "log truncated",
	"segment repaired from a peer":    "segment repaired",
	"rebuilt a corrupt index":         "index rebuilt",
	"rebuilding a corrupt replica":    "replica rebuilt",
	"replica reopened":                "replica reopened after a disk error",
	"local metadata replica reopened": "metadata reopened after a disk error",
	"node liveness changed":           "node fenced or unfenced",
	"replica has caught up with the leader after a possible power loss":               "caught up after a power cut",
	"replaced an unreadable checkpoint by its copy":                                   "checkpoint replaced by its copy",
	"closed unresponsive connections":                                                 "unresponsive connections closed",
	"removed unused shards":                                                           "unused shard removed",
	"moved a partition":                                                               "partition moved",
	"changed the members of a shard's raft group":                                     "shard members changed",
	"removed a node from the cluster":                                                 "node removed",
	"compacted a partition":                                                           "partition compacted",
	"changed the members of the metadata group":                                       "metadata members changed",
	"segment does not match the checkpoint and will be fetched from another replica":  "segment fetched again",
	"restarting a partition move: the switch to the target shard timed out":           "partition move restarted",
	"stepping down: writes are not committing in time although the followers respond": "slow leader stepped down",
	"starting an election: the controller cannot reach the shard's leader":            "unreachable leader replaced",
}

// sitePaths is rarePaths for a site.
var sitePaths = map[string]string{
	"a corrupt part of the history was restored; check the disk": "history file restored",
	"a part of the history is corrupt":                           "history range lost",
}

// alarms begin messages that no simulated fault justifies.
var alarms = []string{
	"partition missed a transaction marker", "partition rejected a transaction marker",
	"leader's log conflicts with this replica", "segment files are missing on all replicas",
	"all replicas of a shard are empty", "corrupt segment has no intact replica",
	"tiered objects are shared", "the core has lost records of the gateway's topic", "handler panicked",
}

// damageAlarms begin messages that are justified only on a disk that the simulator has corrupted or replaced.
var damageAlarms = []string{
	"replica is corrupt", "local metadata replica is corrupt", "corrupt segment found", "buffer segment is corrupt",
}

// These begin messages that are justified only after a disk fault.
const lostEntries, uplinkStopped = "replica lost acknowledged entries", "uplink has stopped"

// observe checks a line of a machine's log, and counts it if it shows a rare path.
func (w *world) observe(e event) {
	if path, ok := rarePaths[e.message]; ok {
		w.count(path)
		w.spring(path, e.m)
	}
	if path, ok := sitePaths[e.message]; ok {
		w.count(path)
	}
	if path, ok := replicaPaths[e.message]; ok {
		w.count(path)
	}
	if e.message == "election won" {
		w.elected(e.m, e.attr("shard"), e.attr("term"))
	}
	if w.scenario.Drill && strings.HasPrefix(e.message, "all replicas of a shard are empty") {
		return
	}
	if hasPrefix(e.message, alarms) || hasPrefix(e.message, damageAlarms) && !e.m.damaged ||
		strings.HasPrefix(e.message, lostEntries) && !w.scapegoat.damaged ||
		strings.HasPrefix(e.message, uplinkStopped) && !e.m.disk.troubled {
		w.failf("alarm", "%s: %s", e.m.name, e.text)
	}
}

func hasPrefix(text string, prefixes []string) bool {
	for _, p := range prefixes {
		if strings.HasPrefix(text, p) {
			return true
		}
	}
	return false
}

// elected checks that a term has one leader.
func (w *world) elected(m *machine, shard, term string) {
	if other := w.terms[[2]string{shard, term}]; other != nil {
		w.failf("two leaders", "%s and %s both won term %s of shard %s", other.name, m.name, term, shard)
	}
	w.terms[[2]string{shard, term}], w.leaders[shard], w.lastElected = m, m, m
	w.result.Elections++
}
