package broker

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// lagSamples returns what all nodes say of the lag of a group, by the metric's name.
func (c *testCluster) lagSamples(name string) map[string]float64 {
	samples := map[string]float64{}
	for _, n := range c.nodes {
		for line := range strings.Lines(string(n.broker.groups().measureLag())) {
			m := regexp.MustCompile(`^(\w+)\{group="` + name + `",topic="readings"\} (\S+)\n$`).FindStringSubmatch(line)
			if m != nil {
				samples[m[1]], _ = strconv.ParseFloat(m[2], 64)
			}
		}
	}
	return samples
}

func (c *testCluster) awaitLag(what, name string, ok func(records, seconds float64) bool) {
	c.t.Helper()
	c.await(what, func() bool {
		s := c.lagSamples(name)
		return len(s) == 2 && ok(s["sluice_group_lag_records"], s["sluice_group_lag_seconds"])
	})
}

// TestLagOfGroups: the coordinator tells how far a group is behind, wherever the partitions are led, until the group or the topic is gone.
func TestLagOfGroups(t *testing.T) { simulated(t, testLagOfGroups) }

func testLagOfGroups(t *testing.T) {
	var ahead atomic.Int64
	now := func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	c := startClusterWith(t, 3, func(n *testNode) { n.now = now })
	c.create("readings", 6, nil)
	c.fill("readings", 60)
	commit := func(name string, at int64) {
		var offsets kadm.Offsets
		for i := range int32(6) {
			offsets.Add(kadm.Offset{Topic: "readings", Partition: i, At: at, LeaderEpoch: -1})
		}
		c.eventually(func(ctx context.Context, adm *kadm.Client) error { return adm.CommitAllOffsets(ctx, name, offsets) })
	}
	commit("behind", 0)
	commit("beyond", 60)
	c.awaitLag("the lag of a group that has read nothing", "behind", func(records, seconds float64) bool { return records == 60 && seconds < 3600 })
	c.awaitLag("no lag of a group that has read everything", "beyond", func(records, seconds float64) bool { return records == 0 && seconds == 0 })
	ahead.Store(int64(time.Hour))
	c.awaitLag("an hour of lag", "behind", func(records, seconds float64) bool { return records == 60 && seconds >= 3600 && seconds < 7200 })

	c.eventually(func(ctx context.Context, adm *kadm.Client) error {
		r, err := adm.DeleteGroup(ctx, "beyond")
		return cmp.Or(err, r.Err)
	})
	c.await("the end of a group's series", func() bool { return len(c.lagSamples("beyond")) == 0 })
	if _, err := c.admin().DeleteTopic(testContext(t), "readings"); err != nil {
		t.Fatal(err)
	}
	c.await("the end of a topic's series", func() bool { return len(c.lagSamples("behind")) == 0 })
}

// TestLagIsBounded: clients make as many groups as they like, with names as they like.
func TestLagIsBounded(t *testing.T) {
	topic := func(name string, partitions int) topicProgress {
		return topicProgress{group: name, topic: "t", partitions: make([]partitionProgress, partitions)}
	}
	many := []topicProgress{topic(strings.Repeat("n", lagNameBytesMax+1), 1)}
	for i := range lagSeriesMax + 5 {
		many = append(many, topic(fmt.Sprintf("g%04d", lagSeriesMax+5-i), 1))
	}
	got := fitting(many)
	if len(got) != lagSeriesMax || got[0].group != "g0001" ||
		got[lagSeriesMax-1].group != fmt.Sprintf("g%04d", lagSeriesMax) {
		t.Errorf("%d topics have series, from %s on", len(got), got[0].group)
	}
	got = fitting([]topicProgress{topic("b", 2), topic("a", lagOffsetsMax-1), topic("c", 1)})
	if len(got) != 1 || got[0].group != "a" {
		t.Errorf("%d topics have series", len(got))
	}
	if got := labelValue("a\"b\\c\nd\xff"); got != `a\"b\\c\nd`+"\uFFFD" {
		t.Errorf("the label is %s", got)
	}
}

// TestLagIsMeasuredOnceForAll: all scrapes within a period get the same figures.
func TestLagIsMeasuredOnceForAll(t *testing.T) {
	var l groupLag
	measured := 0
	measure := func() []byte { measured++; return []byte{'0' + byte(measured)} }
	var text strings.Builder
	l.write(&text, measure)
	l.write(&text, measure)
	l.mu.at = l.mu.at.Add(-lagPeriod)
	l.write(&text, measure)
	if text.String() != "112" {
		t.Errorf("the answers are %s", text.String())
	}
}

// TestLagEndsWithTheLastReadableRecord: many consumers commit the offset behind the last record that they got. What follows it there, markers and an aborted
// transaction, is nothing that they have left unread.
func TestLagEndsWithTheLastReadableRecord(t *testing.T) {
	simulated(t, testLagEndsWithTheLastReadableRecord)
}

func testLagEndsWithTheLastReadableRecord(t *testing.T) {
	c := startCluster(t, 3)
	c.create("readings", 1, nil)
	cl := c.transactional("writer")
	transact(t, cl, "readings", "a", true, 0)
	commit := func(at int64) {
		offsets := kadm.Offsets{}
		offsets.Add(kadm.Offset{Topic: "readings", Partition: 0, At: at, LeaderEpoch: -1})
		c.eventually(func(ctx context.Context, adm *kadm.Client) error { return adm.CommitAllOffsets(ctx, "reader", offsets) })
	}
	commit(1)
	c.awaitLag("no lag before a marker", "reader", func(records, seconds float64) bool { return records == 0 && seconds == 0 })
	transact(t, cl, "readings", "b", false, 0, 0)
	transact(t, cl, "readings", "c", true, 0)
	c.awaitLag("the lag of a record behind an aborted transaction", "reader", func(records, _ float64) bool { return records == 2 }) // with its marker
	commit(6)
	transact(t, cl, "readings", "d", false, 0)
	c.awaitLag("no lag before an aborted transaction", "reader", func(records, seconds float64) bool { return records == 0 && seconds == 0 })
}
