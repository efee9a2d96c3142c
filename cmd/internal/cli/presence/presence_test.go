package presence

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/cmd/internal/cli/clitest"
	"sluice/core/devicemsg"
	"sluice/core/systopic"
)

func serveDevices(t *testing.T, devices ...devicemsg.Presence) *clitest.Kafka {
	t.Helper()
	kafka := clitest.ServeKafka(t, kfake.SeedTopics(1, systopic.Presence))
	for _, p := range devices {
		kafka.Produce(t, &kgo.Record{Topic: systopic.Presence, Key: p.Key(), Value: p.Encode()})
	}
	return kafka
}

func TestSelection(t *testing.T) {
	kafka := serveDevices(t,
		devicemsg.Presence{Device: "pump", Gateway: "south", State: "offline"},
		devicemsg.Presence{Device: "ls", Gateway: "north", State: "online"},
		devicemsg.Presence{Device: "van", Gateway: "north", State: "online"},
		devicemsg.Presence{Device: "van", Gateway: "west", State: "online"},
	)
	for line, want := range map[string][]string{
		"list":                         {"ls", "pump", "van"},
		"ls":                           {"ls"},
		"van pump van":                 {"pump offline south", "van online north,west"},
		"van pump --state offline":     {"pump"},
		"van pump -g north":            {"van"},
		"pump -g south --state online": nil,
	} {
		clitest.Rows(t, kafka.Run(t, Command(), line, 0), want...)
	}
}

func TestMistakeDoesNotLookLikeAnEmptyList(t *testing.T) {
	clitest.Contains(t, serveDevices(t).Run(t, Command(), "--state offline", 1), "presence.enabled")
	kafka := serveDevices(t, devicemsg.Presence{Device: "pump", Gateway: "south", State: "offline"})
	clitest.Contains(t, kafka.Run(t, Command(), "--gateway suoth", 1), `"suoth"`)
	clitest.Contains(t, kafka.Run(t, Command(), "--state down", 2), "online, offline or unknown")
	kafka.Produce(t, &kgo.Record{Topic: systopic.Presence, Key: []byte("k"), Value: []byte("text")})
	clitest.Contains(t, kafka.Run(t, Command(), "", 0), "skipped 1 record", "pump")
}
