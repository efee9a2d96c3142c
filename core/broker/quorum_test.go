package broker

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/kafka/kcode"
	"sluice/core/meta"
)

// TestQuorum: every node tells who votes on the metadata and how far each member is, and says why nobody else can change that.
func TestQuorum(t *testing.T) { simulated(t, testQuorum) }

func testQuorum(t *testing.T) {
	c := startCluster(t, 3)
	for _, n := range c.nodes {
		conn := dialRaw(t, n.kafka)
		c.without("a quorum with three members in sync", func() string {
			req := kmsg.NewPtrDescribeQuorumRequest()
			req.Version = 2
			for _, name := range []string{metadataTopic, "other"} {
				topic := kmsg.NewDescribeQuorumRequestTopic()
				topic.Topic, topic.Partitions = name, []kmsg.DescribeQuorumRequestTopicPartition{kmsg.NewDescribeQuorumRequestTopicPartition()}
				req.Topics = append(req.Topics, topic)
			}
			resp := ask[*kmsg.DescribeQuorumResponse](conn, req)
			if code := resp.Topics[1].Partitions[0].ErrorCode; code != kcode.UnknownTopicOrPartition {
				t.Fatalf("another topic: %s", errorName(code))
			}
			p := resp.Topics[0].Partitions[0]
			if p.ErrorCode != kcode.None || len(p.CurrentVoters) != 3 || len(resp.Nodes) != 3 || p.LeaderID != int32(n.broker.controllerID()) || p.HighWatermark < 2 || p.LeaderEpoch < 1 {
				return "not yet"
			}
			for _, v := range p.CurrentVoters {
				age := time.Since(time.UnixMilli(v.LastCaughtUpTimestamp))
				if v.LogEndOffset < p.HighWatermark-10 || v.ReplicaDirectoryID == [16]byte{} || age > time.Minute || v.LastFetchTimestamp < v.LastCaughtUpTimestamp {
					return "a voter is behind"
				}
			}
			return ""
		})
	}
	conn, own := dialRaw(t, c.nodes[0].kafka), c.nodes[0].ctl.Image().ClusterID()
	for _, test := range []struct {
		cluster     string
		node        int32
		add, remove int16
	}{
		{own, 2, kcode.DuplicateVoter, kcode.PolicyViolation},
		{own, 7, kcode.PolicyViolation, kcode.VoterNotFound},
		{"another", 2, kcode.InconsistentClusterID, kcode.InconsistentClusterID},
	} {
		add, remove := kmsg.NewPtrAddRaftVoterRequest(), kmsg.NewPtrRemoveRaftVoterRequest()
		add.ClusterID, remove.ClusterID, add.VoterID, remove.VoterID = &test.cluster, &test.cluster, test.node, test.node
		if r := ask[*kmsg.AddRaftVoterResponse](conn, add); r.ErrorCode != test.add || r.ErrorMessage == nil {
			t.Errorf("add %+v: %s", test, errorName(r.ErrorCode))
		}
		if r := ask[*kmsg.RemoveRaftVoterResponse](conn, remove); r.ErrorCode != test.remove || r.ErrorMessage == nil {
			t.Errorf("remove %+v: %s", test, errorName(r.ErrorCode))
		}
	}
}

// TestNodesAreUnregistered: a node with replicas stays, one that was drained goes.
func TestNodesAreUnregistered(t *testing.T) { simulated(t, testNodesAreUnregistered) }

func testNodesAreUnregistered(t *testing.T) {
	c := startCluster(t, 3)
	c.create("readings", 1, nil)
	conn := dialRaw(t, c.nodes[0].kafka)
	unregister := func(id int32) (int16, string) {
		req := kmsg.NewPtrUnregisterBrokerRequest()
		req.BrokerID = id
		resp := ask[*kmsg.UnregisterBrokerResponse](conn, req)
		if resp.ErrorMessage == nil {
			return resp.ErrorCode, ""
		}
		return resp.ErrorCode, *resp.ErrorMessage
	}
	if code, _ := unregister(7); code != kcode.BrokerIDNotRegistered {
		t.Errorf("a node that there is not: %s", errorName(code))
	}
	if code, message := unregister(2); code != kcode.InvalidRequest || !strings.Contains(message, "drain it first") {
		t.Errorf("a node with replicas: %s %s", errorName(code), message)
	}
	if _, ok := c.nodes[0].ctl.Image().Node(2); !ok {
		t.Error("node 2 is gone all the same")
	}
}

// TestFeatures: a feature that is raised finalises the upgrade, and none can be lowered.
func TestFeatures(t *testing.T) {
	c := startClusterWith(t, 1, func(n *testNode) { n.level = meta.LevelAddresses })
	n := c.nodes[0]
	if err := n.stop(); err != nil {
		t.Fatal(err)
	}
	n.level = 0
	n.start()
	conn := dialRaw(t, n.kafka)
	update := func(version int16, feature string, level int16, validate bool) int16 {
		req := kmsg.NewPtrUpdateFeaturesRequest()
		req.Version, req.TimeoutMillis, req.ValidateOnly = version, 30_000, validate
		f := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
		f.Feature, f.MaxVersionLevel = feature, level
		req.FeatureUpdates = append(req.FeatureUpdates, f)
		resp := ask[*kmsg.UpdateFeaturesResponse](conn, req)
		if version < 2 && resp.Results[0].ErrorCode != resp.ErrorCode {
			t.Errorf("the feature is answered %s, and all of them %s", errorName(resp.Results[0].ErrorCode), errorName(resp.ErrorCode))
		}
		return resp.ErrorCode
	}
	newest := int16(meta.LevelNewest)
	for _, test := range []struct {
		feature  string
		level    int16
		validate bool
		want     int16
	}{
		{"no.version", 1, false, kcode.InvalidUpdateVersion},
		{levelFeature, newest + 1, false, kcode.InvalidUpdateVersion},
		{levelFeature, int16(meta.LevelAddresses) - 1, false, kcode.InvalidUpdateVersion},
		{levelFeature, newest, true, kcode.None},
		{"metadata.version", metadataVersionMax, false, kcode.None},
	} {
		for _, v := range []int16{1, 2} {
			if got := update(v, test.feature, test.level, test.validate); got != test.want {
				t.Errorf("v%d, %+v: %s", v, test, errorName(got))
			}
		}
		if level := n.ctl.Image().Level(); level != meta.LevelAddresses {
			t.Fatalf("%+v has raised the level to %d", test, level)
		}
	}
	if code := update(2, levelFeature, newest, false); code != kcode.None || n.ctl.Image().Level() != meta.LevelNewest {
		t.Errorf("the upgrade: %s, level %d", errorName(code), n.ctl.Image().Level())
	}
	if code := update(2, levelFeature, newest, false); code != kcode.None {
		t.Errorf("a second time: %s", errorName(code))
	}
}

// TestLogDirs: a replica lies where it is, and nowhere else.
func TestLogDirs(t *testing.T) {
	c := startCluster(t, 1)
	c.create("readings", 1, nil)
	conn := dialRaw(t, c.nodes[0].kafka)
	for _, test := range []struct {
		dir, topic string
		partition  int32
		want       int16
	}{
		{c.nodes[0].dir, "readings", 0, kcode.None},
		{"/elsewhere", "readings", 0, kcode.LogDirNotFound},
		{c.nodes[0].dir, "readings", 1, kcode.UnknownTopicOrPartition},
		{c.nodes[0].dir, "none", 0, kcode.UnknownTopicOrPartition},
	} {
		req := kmsg.NewPtrAlterReplicaLogDirsRequest()
		dir, topic := kmsg.NewAlterReplicaLogDirsRequestDir(), kmsg.NewAlterReplicaLogDirsRequestDirTopic()
		dir.Dir, topic.Topic, topic.Partitions = test.dir, test.topic, []int32{test.partition}
		dir.Topics = append(dir.Topics, topic)
		req.Dirs = append(req.Dirs, dir)
		if got := ask[*kmsg.AlterReplicaLogDirsResponse](conn, req).Topics[0].Partitions[0].ErrorCode; got != test.want {
			t.Errorf("%+v: %s", test, errorName(got))
		}
	}
}
