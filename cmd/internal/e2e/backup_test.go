//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	backupTopic      = "measured"
	backupGroup      = "reader"
	backupPartitions = 3
)

// A cluster is killed and its disks are lost. A new one has everything from the backup, which was made while producers wrote, and a consumer goes on where it was.
func TestRestoredCluster(t *testing.T) {
	place, c := t.TempDir(), startCluster(t, t.TempDir())
	ctx, cancel := context.WithTimeout(context.Background(), 5*patience)
	defer cancel()
	createTopic(t, kadm.NewClient(newClient(t)), backupPartitions, backupTopic)
	sluice := func(args ...string) string {
		t.Helper()
		out, err := exec.CommandContext(ctx, filepath.Join(root(t), "bin", "sluice"), append(args, "-b", strings.Join(brokers, ","))...).CombinedOutput()
		if err != nil {
			t.Fatalf("sluice %s: %v\n%s", strings.Join(args, " "), err, out)
		}
		return string(out)
	}
	produced := make(chan int, 1)
	writing, stop := context.WithCancel(ctx)
	go func() {
		n, err := produceSteadily(writing, newClient(t), backupTopic)
		if err != nil {
			t.Error(err)
		}
		produced <- n
	}()
	first := readSome(t, ctx, 100)
	sluice("backup", place) // while the producer writes
	stop()
	n := <-produced
	sluice("backup", place)
	want := allOf(t, ctx)
	if len(want) != n {
		t.Fatalf("%d of %d records are there before the loss", len(want), n)
	}
	for _, name := range []string{"core-1", "core-2", "core-3", "edge"} {
		c.kill(name)
	}
	syscall.Kill(-c.cmd.Process.Pid, syscall.SIGKILL) // the script that has started them
	<-c.done

	c = startCluster(t, t.TempDir())
	sluice("restore", place, "--skip-existing") // the new cluster's gateway may have reported already
	got := allOf(t, ctx)
	for record := range want {
		if !got[record] {
			t.Fatalf("the restored cluster lacks %s; it has %d of %d", record, len(got), len(want))
		}
	}
	rest := readSome(t, ctx, len(want)-len(first))
	for record := range rest {
		if first[record] {
			t.Fatalf("the consumer reads %s again", record)
		}
	}
	c.stop(syscall.SIGINT)
}

func recordText(r *kgo.Record) string { return fmt.Sprintf("%d %s=%s", r.Partition, r.Key, r.Value) }

// readSome reads at least n records as the group, and commits exactly what it returns.
func readSome(t *testing.T, ctx context.Context, n int) map[string]bool {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	client := newClient(t, kgo.ConsumerGroup(backupGroup), kgo.ConsumeTopics(backupTopic), kgo.DisableAutoCommit(), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer client.Close()
	read := map[string]bool{}
	for len(read) < n {
		fetched := client.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("the group has read %d of %d records", len(read), n)
		}
		fetched.EachRecord(func(r *kgo.Record) { read[recordText(r)] = true })
		if err := client.CommitRecords(ctx, fetched.Records()...); err != nil {
			t.Fatal(err)
		}
	}
	return read
}

// allOf reads the whole topic.
func allOf(t *testing.T, ctx context.Context) map[string]bool {
	t.Helper()
	client := newClient(t, kgo.ConsumeTopics(backupTopic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer client.Close()
	ends, err := kadm.NewClient(client).ListEndOffsets(ctx, backupTopic)
	if err != nil {
		t.Fatal(err)
	}
	left := int64(0)
	ends.Each(func(o kadm.ListedOffset) { left += o.Offset })
	all := map[string]bool{}
	for deadline := time.Now().Add(patience); left > 0; {
		if time.Now().After(deadline) {
			t.Fatalf("%d records do not come", left)
		}
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			all[recordText(r)] = true
			left--
		})
	}
	return all
}
