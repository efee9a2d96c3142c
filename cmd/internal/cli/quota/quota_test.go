package quota

import (
	"testing"

	"sluice/cmd/internal/cli/clitest"
)

func TestRemoveAffectsOnlyTheSelectedClients(t *testing.T) {
	kafka := clitest.ServeKafka(t)
	kafka.Run(t, Command(), "set --user alice --client-id app consumer_byte_rate=5e9", 0)
	kafka.Run(t, Command(), "set --user-default producer_byte_rate=7", 0)
	clitest.Contains(t, kafka.Run(t, Command(), "remove --user alice", 1), "has no quotas")

	kafka.Run(t, Command(), "set --user alice producer_byte_rate=1 request_percentage=50", 0)
	kafka.Run(t, Command(), "remove --user alice", 0)
	clitest.Rows(t, kafka.Run(t, Command(), "list --user alice", 0),
		"user alice, client-id app consumer_byte_rate 5000000000")
	clitest.Rows(t, kafka.Run(t, Command(), "list --user-default", 0), "user (default) producer_byte_rate 7")
}

func TestJSONHasTheResultingQuotas(t *testing.T) {
	kafka := clitest.ServeKafka(t)
	kafka.Run(t, Command(), "set --user alice producer_byte_rate=1000", 0)
	out := kafka.Run(t, Command(), "set --user alice request_percentage=50 -o json", 0)
	clitest.Contains(t, out, `"producer_byte_rate": 1000`, `"request_percentage": 50`)
}
