package connect

import (
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/position"
)

// sourceRig is a cluster with a source that copies a table to the topic t.
type sourceRig struct {
	*testing.T
	brokers []string
	table   numbers
}

func (s *sourceRig) must(err error) {
	if s.Helper(); err != nil {
		s.Fatal(err)
	}
}

func (s *sourceRig) client(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(s.brokers...))...)
	s.must(err)
	s.Cleanup(client.Close)
	return client
}

// copyRow adds a row, and runs the source until it has copied it or fails.
func (s *sourceRig) copyRow(id int) Status {
	s.table.add(id, strconv.Itoa(id))
	r, stop := startIntake(s.T, s.brokers, Connector{Source: &s.table})
	defer stop()
	r.await(s.T, func(s Status) bool { return s.Position == strconv.Itoa(id) || strings.Contains(s.LastError, "rename") })
	return r.of("x")
}

// read returns a topic's committed records.
func (s *sourceRig) read(topic string) (records []*kgo.Record) {
	client := s.client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	ends, err := kadm.NewClient(client).ListEndOffsets(s.Context(), topic)
	s.must(err)
	for next := int64(0); next < ends[topic][0].Offset; {
		for r := range client.PollFetches(s.Context()).RecordsAll() {
			if next = r.Offset + 1; !r.Attrs.IsControl() {
				records = append(records, r)
			}
		}
	}
	return records
}

func (s *sourceRig) recreate(topic string) (id string) {
	admin := kadm.NewClient(s.client())
	_, err := admin.DeleteTopic(s.Context(), topic)
	s.must(err)
	created, err := admin.CreateTopic(s.Context(), 1, 1, nil, topic)
	s.must(err)
	return created.ID.String()
}

// backUp returns a function that replaces the topic with its present records.
func (s *sourceRig) backUp(topic, backup string) (restore func()) {
	records := s.read(topic)
	source, err := topicID(s.Context(), s.client(), topic)
	s.must(err)
	return func() {
		c, client := position.Copy{Backup: backup, SourceID: source, TargetID: s.recreate(topic)}, s.client()
		s.must(position.CreateTopic(s.Context(), client))
		recorder, err := position.BeginCopy(s.Context(), client, c)
		s.must(err)
		for _, r := range records {
			restored := &kgo.Record{Topic: topic, Key: r.Key, Value: r.Value}
			s.must(client.ProduceSync(s.Context(), restored).FirstErr())
			recorder.Add(r.Offset, restored.Offset)
		}
		s.must(recorder.Finish(s.Context()))
	}
}

func TestSourceFollowsItsTopic(t *testing.T) {
	// Each case begins with a backup of row 1, after which row 2 was copied. It ends with row 3.
	for name, c := range map[string]struct {
		change          func(s *sourceRig, restoreTopic, restoreState func())
		rows            string
		rewinds         int64
		warning, failed string
	}{
		"topic restored":   {change: func(_ *sourceRig, topic, _ func()) { topic() }, rows: "123", rewinds: 1},
		"cluster restored": {change: func(_ *sourceRig, topic, state func()) { topic(); state() }, rows: "123"},
		"nothing lost":     {change: func(s *sourceRig, _, _ func()) { s.backUp("t", "B2")() }, rows: "123"},
		"topic recreated": {change: func(s *sourceRig, _, _ func()) { s.recreate("t") }, rows: "3",
			warning: "topic t was recreated and may lack the rows up to t.n = 2"},
		"topic from an older backup than the position": {change: func(s *sourceRig, topic, _ func()) {
			s.backUp(stateTopic, "B2")()
			topic()
		}, rows: "123", rewinds: 1},
		"earlier positions compacted": {change: func(s *sourceRig, topic, _ func()) {
			positions, client := s.read(stateTopic), s.client()
			s.recreate(stateTopic)
			last := &kgo.Record{Topic: stateTopic, Key: []byte("x"), Value: positions[len(positions)-1].Value}
			s.must(client.ProduceSync(s.Context(), last).FirstErr())
			topic()
		}, rows: "1", failed: "topic t was restored from the backup taken at B1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.DefaultNumPartitions(1))
			s := &sourceRig{T: t}
			s.must(err)
			t.Cleanup(cluster.Close)
			s.brokers = cluster.ListenAddrs()
			s.copyRow(1)
			restoreTopic, restoreState := s.backUp("t", "B1"), s.backUp(stateTopic, "B1")
			s.copyRow(2)
			c.change(s, restoreTopic, restoreState)
			status, rows := s.copyRow(3), ""
			for _, r := range s.read("t") {
				rows += string(r.Value)
			}
			begins := func(got, want string) bool { return strings.HasPrefix(got, want) && (got == "") == (want == "") }
			if rows != c.rows || status.Rewinds != c.rewinds || !begins(status.Warning, c.warning) ||
				c.failed != "" && !begins(status.LastError, c.failed) {
				t.Errorf("the topic has the rows %s, want %s; status %+v", rows, c.rows, status)
			}
		})
	}
}
