package broker

import (
	"log/slog"

	"sluice/core/group"
)

// groupUsageWarning is the used fraction of a coordinator's capacity from which the operator is warned.
const groupUsageWarning = 0.8

// capacityLog logs, rate-limited, that one group coordinator is nearly full or rejects clients.
type capacityLog struct {
	log                *slog.Logger
	warned, complained logThrottle
}

const groupCapacityFix = "delete unused groups (sluice group list, sluice group delete), " +
	"lower offsets.retention.minutes, or stop the clients that create the groups or members"

func (l *capacityLog) observe(before, after group.Stats) {
	switch {
	case after.Rejected > before.Rejected && l.complained.allow():
		l.log.Error("group coordinator is full: new groups or members are rejected",
			"empty_groups", after.Groups[group.Empty], "members", after.Members, "fix", groupCapacityFix)
	case after.Usage >= groupUsageWarning && after.Usage > before.Usage && l.warned.allow():
		l.log.Warn("group coordinator is nearly full: it is close to its limit on groups or on member state size",
			"percent", int(100*after.Usage),
			"empty_groups", after.Groups[group.Empty], "members", after.Members, "fix", groupCapacityFix)
	}
}
