//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const readingsTopic = "sluice.readings"

// startCoreWithInput starts one node with the topic mqtt, and returns a producer for that topic.
func startCoreWithInput(t *testing.T) *kgo.Client {
	t.Helper()
	launch(t, "sluice core", nil, filepath.Join(root(t), "bin", "sluice"), "core", "--data", t.TempDir(),
		"--kafka", port(9092), "--node", port(9093), "--http", port(9644))
	client := newClient(t, kgo.SeedBrokers(port(9092)), kgo.DefaultProduceTopic("mqtt"))
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 4, 1, nil, "mqtt"); err != nil {
		t.Fatal(err)
	}
	return client
}

// committedReadings passes the records of the readings topic to more until it returns false.
func committedReadings(t *testing.T, more func(*kgo.Record) bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	client := newClient(t, kgo.SeedBrokers(port(9092)), kgo.ConsumeTopics(readingsTopic),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.MetadataMaxAge(time.Second))
	for ctx.Err() == nil {
		for r := range client.PollFetches(ctx).RecordsAll() {
			if !more(r) {
				return
			}
		}
	}
	t.Fatal("the readings topic lacks records")
}

// Two bridges are killed during a transaction. Each device's readings are in the topic once and in order.
func TestReadingsTopicSurvivesKill(t *testing.T) {
	const devices, perRound = 20, 100
	client := startCoreWithInput(t)
	admin, sent := kadm.NewClient(client), 0
	send := func() {
		var records []*kgo.Record
		for i := range devices * perRound {
			n := sent + i/devices
			records = append(records, &kgo.Record{Key: fmt.Appendf(nil, "plant/%d", i%devices),
				Value: fmt.Appendf(nil, `{"a":%d,"b":%d}`, 2*n, 2*n+1)})
		}
		if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		sent += perRound
	}
	start := func(page int) *process {
		return launch(t, "sluice bridge", nil, filepath.Join(root(t), "bin", "sluice"), "bridge", "--core", port(9092),
			"--page", port(page), "--readings-topic", readingsTopic)
	}
	bridges := []*process{start(8090), start(8091)}
	send()
	committedReadings(t, func(*kgo.Record) bool { return false })
	wait(t, "a transaction is open", func() error {
		send()
		ends, err := admin.ListEndOffsets(t.Context(), readingsTopic)
		stable, err2 := admin.ListCommittedOffsets(t.Context(), readingsTopic)
		for p, end := range ends[readingsTopic] {
			if err == nil && err2 == nil && stable[readingsTopic][p].Offset < end.Offset {
				return nil
			}
		}
		return errors.Join(errors.New("none is"), err, err2)
	})
	for _, b := range bridges {
		_ = b.cmd.Process.Kill()
		<-b.done
	}
	start(8090)
	start(8091)
	send() // any duplicate precedes these readings

	next, complete := map[string]int{}, 0
	committedReadings(t, func(r *kgo.Record) bool {
		var reading struct{ Value int }
		if err := json.Unmarshal(r.Value, &reading); err != nil || reading.Value != next[string(r.Key)] {
			t.Fatalf("got %s, want the value %d: %v", r.Value, next[string(r.Key)], err)
		}
		if next[string(r.Key)]++; reading.Value == 2*sent-1 {
			complete++
		}
		return complete < devices
	})
}

// The five lines of docs/data/readings-topic.md end although the simulator keeps sending, and omit an aborted
// record.
func TestDataFrameOfTheManual(t *testing.T) {
	manual, err := os.ReadFile(filepath.Join(root(t), "docs", "data", "readings-topic.md"))
	if err != nil {
		t.Fatal(err)
	}
	lines := regexp.MustCompile("```python\n((?:.+\n){5})```").FindSubmatch(manual)
	if lines == nil {
		t.Fatal("the manual has no program of five lines")
	}
	startDev(t, t.TempDir())
	committedReadings(t, func(*kgo.Record) bool { return false })
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	aborter := newClient(t, kgo.SeedBrokers(port(9092)), kgo.TransactionalID("aborter"))
	aborted := &kgo.Record{Topic: readingsTopic, Value: []byte(`{"time":"2026-07-01T10:00:00.000Z","device":"lab/7"}`)}
	if err := errors.Join(aborter.BeginTransaction(), aborter.ProduceSync(ctx, aborted).FirstErr(),
		aborter.EndTransaction(ctx, kgo.TryAbort)); err != nil {
		t.Fatal(err)
	}
	message := &kgo.Record{Topic: "mqtt", Key: []byte("lab/7"),
		Value: []byte(`{"time":"2026-07-01T10:00:00Z","temperature":{"value":21.5,"unit":"Cel"}}`)}
	if err := newClient(t, kgo.SeedBrokers(port(9092))).ProduceSync(ctx, message).FirstErr(); err != nil {
		t.Fatal(err)
	}
	committedReadings(t, func(r *kgo.Record) bool { return string(r.Key) != "lab/7" })

	program := strings.ReplaceAll(string(lines[1]), "localhost:9092", port(9092)) + `
print(df.time.dtype, df.value.dtype, df.device.nunique() > 1)
print(df[df.device == "lab/7"][["time", "measure", "type", "value", "unit"]].to_csv(index=False), end="")`
	const want = `datetime64[ms, UTC] float64 True
time,measure,type,value,unit
2026-07-01 10:00:00+00:00,temperature,number,21.5,Cel
`
	python := filepath.Join(root(t), ".data", "python", "bin", "python3")
	if out, err := exec.CommandContext(ctx, python, "-c", program).CombinedOutput(); err != nil || string(out) != want {
		t.Errorf("%v; it printed\n%s\nwant\n%s", err, out, want)
	}
}
