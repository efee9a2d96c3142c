package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/admin"
)

func startTieredCore(t *testing.T, bucket string) *process {
	t.Helper()
	file := filepath.Join(t.TempDir(), "core.yaml")
	if err := os.WriteFile(file, []byte("tiering:\n  location: "+bucket+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return startCore(t, t.TempDir(), "-c", file)
}

// writeTransactions fills one segment with each of 12 transactions, and commits the even ones.
func writeTransactions(t *testing.T, core *process) {
	client := transactionalClient(t, core, "writer")
	for i := range 12 {
		r := &kgo.Record{Topic: "readings", Key: fmt.Append(nil, i), Value: make([]byte, 0, 800)}
		for n := range 100 { // that does not compress
			r.Value = fmt.Appendf(r.Value, "%08x", uint32(n+1)*2654435761)
		}
		if err := client.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if err := client.EndTransaction(t.Context(), i%2 == 0); err != nil {
			t.Fatal(err)
		}
	}
}

func TestTieredTopicIsRestored(t *testing.T) {
	bucket, backups := t.TempDir(), t.TempDir()
	lost := startTieredCore(t, bucket)
	succeeds(t, "topic create readings -p 1 -c remote.storage.enable=true -c local.retention.bytes=0 "+
		"-c internal.segment.bytes=1024")
	writeTransactions(t, lost)
	eventually(t, has(`"localStart": 22`), "topic", "describe", "readings", "-o", "json")
	if got := asJSON[[]admin.DescribedTopic](t, "topic", "describe", "readings")[0].Tiers; got.Local > 1024 ||
		got.Remote < 11*900 || !has("LOCAL START", "REMOTE")(succeeds(t, "topic describe readings")) {
		t.Errorf("sizes %+v", got)
	}
	succeeds(t, "backup "+backups)
	lost.stop()

	keys := func() string {
		return strings.Join(strings.Fields(succeeds(t, `consume readings --from earliest -e -f %k\n`)), " ")
	}
	restored := startTieredCore(t, bucket)
	failsWith(t, "restore "+bucket, "pass --tiered")
	failsWith(t, "restore --tiered "+backups, "has no tiered records")
	failsWith(t, "restore --tiered --topics other "+bucket, "no tiered records of topic other")
	if text := succeeds(t, "restore --tiered "+bucket); !strings.Contains(strings.Join(strings.Fields(text), " "),
		"NEWEST TIMESTAMP readings 0 0 21 20") || keys() != "0 2 4 6 8 10" {
		t.Errorf("restored the keys %s, and printed\n%s", keys(), text)
	}
	eventually(t, has(`"localStart": 5`), "topic", "describe", "readings", "-o", "json") // with the topic's segment size
	failsWith(t, "restore --tiered "+bucket, "several clusters", "--source-cluster")

	succeeds(t, "topic delete readings")
	succeeds(t, "restore "+backups)
	if text := succeeds(t, "topic describe readings"); keys() != "0 2 4 6 8 10" ||
		!has("remote.storage.enable=true", "local.retention.bytes=0")(text) || has("retention.ms")(text) {
		t.Errorf("restored the keys %s into\n%s", keys(), text)
	}
	restored.stop()

	startCore(t, t.TempDir())
	failsWith(t, "restore "+backups, "the records were restored", "lacks remote.storage.enable=true")
	if keys() != "0 2 4 6 8 10" {
		t.Errorf("a cluster without a store has the keys %s", keys())
	}
}
