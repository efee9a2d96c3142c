package connect

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/connect/letter"
	"sluice/cmd/internal/cli/clitest"
	"sluice/core/systopic"
)

// serveLetter returns a cluster with one dead letter of the connector archive.
func serveLetter(t *testing.T, reason string) *clitest.Kafka {
	t.Helper()
	kafka := clitest.ServeKafka(t, kfake.SeedTopics(1, systopic.DeadLetter, "sluice.connect-replay.archive"))
	record := &kgo.Record{
		Topic: "mqtt", Partition: 3, Offset: 41, Timestamp: time.Unix(60, 0), Key: []byte("k"), Value: []byte{0xff, 0},
	}
	letters := []letter.Letter{{Connector: "archive", Reason: reason, Record: record}}
	err := letter.Write(t.Context(), kafka.Client, letters)
	if err != nil {
		t.Fatal(err)
	}
	return kafka
}

func TestListAsJSON(t *testing.T) {
	kafka := serveLetter(t, "status 400")
	clitest.SameJSON(t, kafka.Run(t, Command(), "dead-letters list -o json", 0), `{"where": "0:0",
		"connector": "archive", "topic": "mqtt", "partition": 3, "offset": 41, "time": "1970-01-01T00:01:00Z",
		"key": "aw==", "value": "/wA=", "reason": "status 400"}`)
	clitest.SameJSON(t, kafka.Run(t, Command(), "dead-letters replay archive -o json", 0),
		`{"replayed": 1, "damaged": 0}`)
	out := kafka.Run(t, Command(), "dead-letters list -o json", 0)
	if out != "" {
		t.Errorf("an empty list is printed as %q", out)
	}
}

func TestLetterIsOneLineWithFiveColumns(t *testing.T) {
	out := serveLetter(t, "status 400:\n\tno such table").Run(t, Command(), "dead-letters list", 0)
	clitest.Contains(t, out, "0:0\tarchive\tmqtt/3@41\t2 B\t", "no such table")
	if strings.Count(out, "\n") != 1 || strings.Count(out, "\t") != 4 {
		t.Errorf("got %q", out)
	}
}

func TestReplayFailsIfALetterIsIncomplete(t *testing.T) {
	kafka := serveLetter(t, "status 400")
	kafka.Produce(t, &kgo.Record{Topic: systopic.DeadLetter, Headers: []kgo.RecordHeader{
		{Key: letter.HeaderConnector, Value: []byte("archive")}, {Key: letter.HeaderPart, Value: []byte("2/2")},
	}})
	clitest.Contains(t, kafka.Run(t, Command(), "dead-letters list", 0), "cannot be replayed")
	out := kafka.Run(t, Command(), "dead-letters replay archive", 1)
	clitest.Contains(t, out, "1 dead letters replayed", "1 dead letters were not replayed")
}
