package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/admin"
)

const tieredSettings = " -c remote.storage.enable=true -c local.retention.bytes=0 -c internal.segment.bytes=1024"

// startTiered starts a node, and makes it the one that all commands use.
func startTiered(t *testing.T, bucket string) *process {
	t.Helper()
	core := startTieredCore(t, bucket)
	t.Setenv("SLUICE_HTTP", core.address("http"))
	return core
}

func plainClient(t *testing.T) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(os.Getenv("SLUICE_BOOTSTRAP")), kgo.ProducerLinger(0), testDialer(),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// fillTiered writes a segment for each key from 0 on, and waits until all but the last have left the disk.
func fillTiered(t *testing.T, topic string, partition int32, keys int) {
	t.Helper()
	client := plainClient(t)
	for key := range keys {
		r := &kgo.Record{Topic: topic, Partition: partition, Key: fmt.Append(nil, key), Value: make([]byte, 900)}
		if err := client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, func(out string) bool {
		var topics []admin.DescribedTopic
		if err := json.Unmarshal([]byte(out), &topics); err != nil {
			t.Fatal(err)
		}
		p := topics[0].Partitions[partition]
		return p.Tiers != nil && p.Tiers.LocalStart == p.End-1
	}, "topic", "describe", topic, "-o", "json")
}

func wantKeys(t *testing.T, selection, want string) {
	t.Helper()
	out := succeeds(t, "consume "+selection+` --from earliest -e -f %k\n`)
	if got := strings.Join(strings.Fields(out), " "); got != want {
		t.Errorf("%s has the keys %q, want %q", selection, got, want)
	}
}

// segmentFiles returns the objects in the order of their offsets, for a bucket with one partition.
func segmentFiles(t *testing.T, bucket string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(bucket, "segments/*/*/*/*.segment"))
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func TestTieredRestoreKeepsWhatIsIntact(t *testing.T) {
	simulated(t, testTieredRestoreKeepsWhatIsIntact)
}

func testTieredRestoreKeepsWhatIsIntact(t *testing.T) {
	bucket := t.TempDir()
	lost := startTiered(t, bucket)
	forever := []kadm.AlterConfig{{Name: "log.retention.ms", Value: new("-1")}}
	if _, err := kadm.NewClient(plainClient(t)).AlterBrokerConfigs(t.Context(), forever); err != nil {
		t.Fatal(err)
	}
	succeeds(t, "topic create readings -p 1"+tieredSettings)
	fillTiered(t, "readings", 0, 6)
	files := segmentFiles(t, bucket)
	data, err := os.ReadFile(files[2])
	if err != nil {
		t.Fatal(err)
	}
	data[100] ^= 1
	for _, err := range []error{os.Remove(files[0]), os.WriteFile(files[2], data, 0o600)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	failsWith(t, "cluster verify other", "no tiered topic other")
	failsWith(t, "cluster verify", "1 offsets are missing")
	failsWith(t, "cluster verify readings --checksums", "2 offsets are missing")
	named := has("offsets 0 to 0 (arrived before 20", "offsets 2 to 2 (arrived from 20")
	if r := sluice(t, "", "doctor"); !named(r.out) {
		t.Errorf("doctor prints\n%s", r.out)
	}
	if out := succeeds(t, "cluster verify --acknowledge"); strings.Count(out, "acknowledged") != 2 {
		t.Errorf("the acknowledgement prints\n%s", out)
	}
	lost.stop()

	startTiered(t, t.TempDir())
	r := sluice(t, "", "restore", "--tiered", bucket)
	if r.code != 1 || !has("partition 0: offsets 0 to 0", "partition 0: offsets 2 to 2")(r.out) ||
		!has("2 offsets", "retention.ms=-1")(r.err) {
		t.Errorf("exit code %d\n%s%s", r.code, r.out, r.err)
	}
	wantKeys(t, "readings", "1 3 4")
	if out := succeeds(t, "topic describe readings"); !has("retention.ms=-1")(out) || has("local.retention.ms")(out) {
		t.Errorf("the restored topic is\n%s", out)
	}
	succeeds(t, "restore --tiered --topics readings --as copy --allow-incomplete "+bucket)
	wantKeys(t, "copy", "1 3 4")
}

func TestBackupSkipsOnlyAcknowledgedGaps(t *testing.T) {
	simulated(t, testBackupSkipsOnlyAcknowledgedGaps)
}

func testBackupSkipsOnlyAcknowledgedGaps(t *testing.T) {
	bucket, vault := t.TempDir(), t.TempDir()
	core := startTiered(t, bucket)
	succeeds(t, "topic create readings -p 1"+tieredSettings)
	fillTiered(t, "readings", 0, 2)
	succeeds(t, "backup --keep 1 "+vault)
	fillTiered(t, "readings", 0, 4)
	files := segmentFiles(t, bucket)
	for _, offset := range []int{1, 3} { // the backup has the first
		if err := os.Rename(files[offset], files[offset]+".aside"); err != nil {
			t.Fatal(err)
		}
	}
	failsWith(t, "cluster verify", "2 offsets are missing")
	_, metrics := httpGet(t, "http://"+core.address("http")+"/metrics")
	if !has(`sluice_tier_gap_offsets{topic="readings",partition="0",records="offsets 3 to 3 (arrived from 20`)(metrics) {
		t.Errorf("the metrics do not name the gap:\n%s", metrics)
	}
	failsWith(t, "backup --keep 1 --timeout 2s "+vault, "--acknowledge")
	succeeds(t, "cluster verify --acknowledge")
	for _, command := range []string{"backup --keep 1 ", "restore --topics readings --as around "} {
		r := sluice(t, "", strings.Fields(command+vault)...)
		if r.code != 0 || !has("the backup lacks offsets 3 to 3, whose")(r.err) {
			t.Fatalf("%s: exit code %d\n%s%s", command, r.code, r.out, r.err)
		}
	}
	wantKeys(t, "around", "0 1 0 2 3")
	succeeds(t, "backup check "+vault)

	if err := os.Rename(files[3]+".aside", files[3]); err != nil {
		t.Fatal(err)
	}
	succeeds(t, "cluster verify readings")
	succeeds(t, "backup --keep 1 "+vault)
	succeeds(t, "restore --topics readings --as whole "+vault)
	wantKeys(t, "whole", "0 1 0 1 2 3")
}

func TestFailedTieredRestoreLeavesNoTemporarySetting(t *testing.T) {
	simulated(t, testFailedTieredRestoreLeavesNoTemporarySetting)
}

func testFailedTieredRestoreLeavesNoTemporarySetting(t *testing.T) {
	bucket := t.TempDir()
	lost := startTiered(t, bucket)
	succeeds(t, "topic create readings -p 1 -c retention.ms=86400000"+tieredSettings)
	fillTiered(t, "readings", 0, 5)
	lost.stop()
	file := segmentFiles(t, bucket)[2]
	for _, err := range []error{os.Rename(file, file+".aside"), os.Mkdir(file, 0o700)} { // a read error is no gap
		if err != nil {
			t.Fatal(err)
		}
	}
	startTiered(t, bucket)
	failsWith(t, "restore --tiered "+bucket, "is unfinished")
	out := succeeds(t, "topic describe readings")
	if !has("retention.ms=86400000")(out) || has("local.retention.ms")(out) || has("max.message.bytes")(out) {
		t.Errorf("after the failure, the topic is\n%s", out)
	}
	eventually(t, has(`"localStart": 1`), "topic", "describe", "readings", "-o", "json") // the store has two clusters
	for _, err := range []error{os.Remove(file), os.Rename(file+".aside", file)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	succeeds(t, "restore --tiered "+bucket)
	wantKeys(t, "readings", "0 1 2 3")
}

// The objects of all partitions are the only copy, so no advice may be to delete the topic.
func TestRecoveredPartitionGetsItsTieredRecordsBack(t *testing.T) {
	simulated(t, testRecoveredPartitionGetsItsTieredRecordsBack)
}

func testRecoveredPartitionGetsItsTieredRecordsBack(t *testing.T) {
	bucket, config := t.TempDir(), filepath.Join(t.TempDir(), "core.yaml")
	if err := os.WriteFile(config, []byte("tiering:\n  location: "+bucket+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	first := startTiered(t, bucket)
	startSecond := func(more ...string) *process {
		return start(t, append([]string{"core", "-c", config, "--id", "2", "--data", t.TempDir(),
			"--kafka", "127.0.0.1:0", "--node", "127.0.0.1:0", "--http", "127.0.0.1:0",
			"--join", first.address("node")}, more...)...)
	}
	second := startSecond()
	succeeds(t, "topic create readings -p 2 -r 1"+tieredSettings)
	succeeds(t, "topic move readings -p 0 --to 1 --wait")
	succeeds(t, "topic move readings -p 1 --to 2 --wait")
	fillTiered(t, "readings", 0, 3)
	fillTiered(t, "readings", 1, 4)
	second.stop()
	startSecond("--replace")
	lostShard := regexp.MustCompile(`(?m)^(\d+) +1 +lost `)
	var shard string
	eventually(t, func(out string) bool {
		if m := lostShard.FindStringSubmatch(out); m != nil {
			shard = m[1]
		}
		return shard != ""
	}, "cluster", "status")
	succeeds(t, "cluster recover --lose-data "+shard)
	eventually(t, has("stranded", "offsets 0 to 2"), "cluster", "verify")

	if r := sluice(t, "", "restore", "--tiered", bucket); r.code != 1 || !has("--partition N")(r.err) ||
		has("topic delete")(r.err) {
		t.Errorf("exit code %d: %s", r.code, r.err)
	}
	succeeds(t, "restore --tiered --topics readings --partition 1 "+bucket)
	wantKeys(t, "readings -p 0", "0 1 2")
	wantKeys(t, "readings -p 1", "0 1 2")

	fillTiered(t, "readings", 1, 2) // the partition now has objects of its own
	succeeds(t, "restore --tiered --topics readings --partition 1 --as copy "+bucket)
	wantKeys(t, "copy", "0 1 2")
	failsWith(t, "restore --tiered --topics readings --partition 0 --append "+bucket, "still has")
}

func TestDeletedTieredTopicIsRestoredOnlyOnRequest(t *testing.T) {
	simulated(t, testDeletedTieredTopicIsRestoredOnlyOnRequest)
}

func testDeletedTieredTopicIsRestoredOnlyOnRequest(t *testing.T) {
	bucket := t.TempDir()
	startTiered(t, bucket)
	succeeds(t, "topic create readings -p 1"+tieredSettings)
	fillTiered(t, "readings", 0, 4)
	if r := sluice(t, "", "topic", "delete", "readings"); r.code != 0 || !has("their only copy", "--deleted")(r.err) {
		t.Errorf("exit code %d: %s", r.code, r.err)
	}
	eventually(t, has("restored 1 topics"),
		"restore", "--tiered", "--deleted", "--topics", "readings", "--as", "copy", bucket)
	wantKeys(t, "copy", "0 1 2")
	failsWith(t, "restore --tiered --topics readings "+bucket, "were deleted")
}

func TestBackupIsRestoredUnderAnotherName(t *testing.T) {
	backups := t.TempDir()
	startCore(t, t.TempDir())
	succeeds(t, "topic create orders -p 1")
	ok(t, "a\nb\n", "produce", "orders")
	succeeds(t, "backup "+backups)
	ok(t, "c\n", "produce", "orders")
	succeeds(t, "restore --topics orders --as before "+backups)
	for topic, want := range map[string]string{"before": "a\nb\n", "orders": "a\nb\nc\n"} {
		if got := succeeds(t, "consume "+topic+` --from earliest -e -f %s\n`); got != want {
			t.Errorf("topic %s has %q", topic, got)
		}
	}
}
