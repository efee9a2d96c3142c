package group

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/kafka/kcode"
)

// A coordinator takes over a group of two. The leader joins again, and shares out the partitions that it knows.
func TestLeaderGoesOnAfterItsCoordinatorChanged(t *testing.T) {
	same := classicMetadata(nil, "t")
	for _, c := range []struct {
		name       string
		protocol   string
		metadata   []byte
		before     Event
		a, b       []byte
		rebalances bool
	}{
		{"nothing has changed", "range", same, nil, assigned("t", 0), assigned("t", 1), false},
		{"the same partitions the other way round", "roundrobin", same, nil, assigned("t", 1), assigned("t", 0), false},
		{"the topic has grown", "range", same, nil, assigned("t", 0, 1), assigned("t", 2), true},
		{"the topic is gone", "range", same, nil, assigned("t"), assigned("t"), true},
		{"as many partitions of another topic", "range", same, nil, assigned("u", 0), assigned("t", 1), true},
		{"another subscription", "range", classicMetadata(nil, "t", "u"), nil, nil, nil, true},
		{"an assignor of its own", "stream", same, nil, nil, nil, true},
		{"it has sent a heartbeat", "range", same, Heartbeat{Ticket: 1, Group: "g", Generation: 7, MemberID: "a"}, nil, nil, true},
		{"it has joined before", "range", same, joinOfLeader(1, Protocol{"range", same}), nil, nil, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			now := time.Now()
			coordinator := takeOver(t, c.protocol, now)
			if c.before != nil {
				coordinator.Step(now, c.before)
			}
			joined := coordinator.Step(now, joinOfLeader(2, Protocol{c.protocol, c.metadata}, Protocol{"sticky", c.metadata}))
			if c.a != nil {
				if r := joined.Answers[0].Response.(JoinResponse); r.Code != kcode.None || r.Generation != 7 || r.Leader != "a" || len(r.Members) != 2 {
					t.Errorf("joined: %+v", r)
				}
				sync := Sync{Ticket: 3, Group: "g", Generation: 7, MemberID: "a", Assignments: map[string][]byte{"a": c.a, "b": c.b}}
				r := coordinator.Step(now, sync).Answers[0].Response.(SyncResponse)
				if c.rebalances && r.Code != kcode.RebalanceInProgress || !c.rebalances && string(r.Assignment) != string(assigned("t", 0)) {
					t.Errorf("synced: %+v", r)
				}
			}
			beat := coordinator.Step(now, Heartbeat{Ticket: 4, Group: "g", Generation: 7, MemberID: "b"}).Answers[0].Response.(HeartbeatResponse)
			if rebalances := beat.Code == kcode.RebalanceInProgress; rebalances != c.rebalances {
				t.Errorf("the other member's heartbeat is answered with %d", beat.Code)
			}
		})
	}
}

func joinOfLeader(ticket Ticket, protocols ...Protocol) Join {
	return Join{Ticket: ticket, Group: "g", MemberID: "a", ProtocolType: ConsumerProtocol, Protocols: protocols, Session: time.Minute}
}

func assigned(topic string, partitions ...int32) []byte {
	a := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: topic, Partitions: partitions}}}
	return a.AppendTo(nil)
}

// takeOver returns a coordinator that has read a group from the log, whose members a and b have a partition of t each.
func takeOver(t *testing.T, protocol string, now time.Time) *Coordinator {
	key, leader := kmsg.GroupMetadataKey{Version: 2, Group: "g"}, "a"
	value := kmsg.GroupMetadataValue{Version: 3, ProtocolType: ConsumerProtocol, Generation: 7, Protocol: &protocol, Leader: &leader}
	for i, id := range []string{"a", "b"} {
		value.Members = append(value.Members, kmsg.GroupMetadataValueMember{
			MemberID: id, SessionTimeoutMillis: 60000, Subscription: classicMetadata(nil, "t"), Assignment: assigned("t", int32(i)),
		})
	}
	c := New(testConfig())
	replay(t, c, []Record{{Key: key.AppendTo(nil), Value: value.AppendTo(nil)}})
	c.Start(now)
	return c
}
