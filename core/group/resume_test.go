package group

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/kafka/kcode"
)

// A coordinator takes over a group of two, and the leader joins again.
func TestLeaderGoesOnAfterItsCoordinatorChanged(t *testing.T) {
	same := classicMetadata(nil, "t")
	for _, c := range []struct {
		name       string
		protocol   string
		partitions int32
		metadata   []byte
		before     Event
		rebalances bool
	}{
		{"nothing has changed", "range", 2, same, nil, false},
		{"round robin", "roundrobin", 2, same, nil, false},
		{"the topic has grown", "range", 3, same, nil, true},
		{"the topic is smaller", "range", 1, same, nil, true},
		{"the topic is gone", "range", 0, same, nil, true},
		{"another subscription", "range", 2, classicMetadata(nil, "t", "u"), nil, true},
		{"an assignor of its own", "stream", 2, same, nil, true},
		{"it has sent a heartbeat", "range", 2, same, Heartbeat{Ticket: 1, Group: "g", Generation: 7, MemberID: "a"}, true},
		{"it has joined before", "range", 2, same, Join{Ticket: 1, Group: "g", MemberID: "a", ProtocolType: ConsumerProtocol, Protocols: []Protocol{{"range", same}}, Session: time.Minute}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			topics := &testTopics{partitions: map[string]int32{}}
			topics.set("t", c.partitions)
			now := time.Now()
			coordinator := takeOver(t, topics, c.protocol, now)
			if c.before != nil {
				coordinator.Step(now, c.before)
			}
			protocols := []Protocol{{c.protocol, c.metadata}, {"sticky", c.metadata}}
			joined := coordinator.Step(now, Join{Ticket: 2, Group: "g", MemberID: "a", ProtocolType: ConsumerProtocol, Protocols: protocols, Session: time.Minute})
			beat := coordinator.Step(now, Heartbeat{Ticket: 3, Group: "g", Generation: 7, MemberID: "b"}).Answers[0].Response.(HeartbeatResponse)
			if rebalances := beat.Code == kcode.RebalanceInProgress; rebalances != c.rebalances {
				t.Fatalf("the other member's heartbeat is answered with %d", beat.Code)
			}
			if c.rebalances {
				return
			}
			if r := joined.Answers[0].Response.(JoinResponse); r.Code != kcode.None || r.Generation != 7 || r.Leader != "a" || len(r.Members) != 2 {
				t.Errorf("joined: %+v", r)
			}
			other := map[string][]byte{"a": onePartition(1), "b": onePartition(0)}
			synced := coordinator.Step(now, Sync{Ticket: 4, Group: "g", Generation: 7, MemberID: "a", Assignments: other}).Answers[0].Response.(SyncResponse)
			if synced.Code != kcode.None || string(synced.Assignment) != string(onePartition(0)) {
				t.Errorf("synced: %+v", synced)
			}
		})
	}
}

func onePartition(index int32) []byte { return classicAssignment(PartitionSet{{topicID("t"), index}}) }

// takeOver returns a coordinator that has read a group from the log, whose members a and b have a partition of t each.
func takeOver(t *testing.T, topics Topics, protocol string, now time.Time) *Coordinator {
	key, leader := kmsg.GroupMetadataKey{Version: 2, Group: "g"}, "a"
	value := kmsg.GroupMetadataValue{Version: 3, ProtocolType: ConsumerProtocol, Generation: 7, Protocol: &protocol, Leader: &leader}
	for i, id := range []string{"a", "b"} {
		value.Members = append(value.Members, kmsg.GroupMetadataValueMember{
			MemberID: id, SessionTimeoutMillis: 60000, Subscription: classicMetadata(nil, "t"), Assignment: onePartition(int32(i)),
		})
	}
	c := New(Config{Topics: topics, NewID: testConfig().NewID})
	replay(t, c, []Record{{Key: key.AppendTo(nil), Value: value.AppendTo(nil)}})
	c.Start(now)
	return c
}
