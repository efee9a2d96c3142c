package admin

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Requests that only explain a failure must not delay its report for long.
const (
	probeTimeout    = time.Second
	diagnoseTimeout = 5 * time.Second
)

// PartitionError reports why a partition is unavailable.
type PartitionError struct {
	Partition int32
	Err       error

	offline     []int32
	unreachable bool // all nodes are online, but the leader's advertised address does not reach it
	notServing  bool // the leader responds, but not for this partition
}

func (e *PartitionError) Error() string { return fmt.Sprintf("partition %d: %v", e.Partition, e.Err) }
func (e *PartitionError) Unwrap() error { return e.Err }

// Hint returns a suggested fix.
func (e *PartitionError) Hint() string {
	const status = "check the nodes with `sluice cluster status`"
	switch {
	case e.unreachable:
		return AdvertisedAddressHint
	case e.notServing:
		return "check /healthz and the log of that node: its disk may be full or failing"
	case len(e.offline) > 0:
		return "restart " + nodesText(e.offline) + ", and " + status
	}
	return status
}

// Diagnose adds the cluster's view of a partition to the error that a request for it returned.
func Diagnose(ctx context.Context, client *kgo.Client, topic string, partition int32, cause error) *PartitionError {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), diagnoseTimeout)
	defer cancel()
	metadata, err := kadm.NewClient(client).Metadata(ctx, topic)
	t := metadata.Topics[topic]
	if p, ok := t.Partitions[partition]; err == nil && ok {
		return DiagnosePartition(metadata.Brokers, ReachLeaders(ctx, client, p), p, cause)
	}
	if errors.Is(t.Err, kerr.UnknownTopicOrPartition) {
		cause = fmt.Errorf("%w: the topic was deleted", cause)
	}
	return &PartitionError{Partition: partition, Err: cause}
}

// ReachLeaders reports which leaders of the partitions respond to a request.
func ReachLeaders(ctx context.Context, client *kgo.Client, partitions ...kadm.PartitionDetail) map[int32]bool {
	reached := make(map[int32]bool)
	for _, p := range partitions {
		if _, probed := reached[p.Leader]; probed || p.Leader < 0 {
			continue
		}
		req := kmsg.NewPtrMetadataRequest()
		req.Topics = []kmsg.MetadataRequestTopic{} // nil would request all topics
		probe, cancel := context.WithTimeout(ctx, probeTimeout)
		_, err := client.Broker(int(p.Leader)).Request(probe, req)
		cancel()
		reached[p.Leader] = err == nil
	}
	return reached
}

// DiagnosePartition explains an unavailable partition from metadata and the result of ReachLeaders. The cause may be
// nil.
func DiagnosePartition(
	nodes kadm.BrokerDetails, reached map[int32]bool, p kadm.PartitionDetail, cause error,
) *PartitionError {
	out := &PartitionError{Partition: p.Partition, offline: p.OfflineReplicas}
	out.Err = errors.New(describeOutage(p.Leader, p.Replicas, p.OfflineReplicas))
	i := slices.IndexFunc(nodes, func(n kadm.BrokerDetail) bool { return n.NodeID == p.Leader })
	if i >= 0 && len(p.OfflineReplicas) == 0 {
		leader := nodes[i]
		address := net.JoinHostPort(leader.Host, strconv.Itoa(int(leader.Port)))
		other := slices.IndexFunc(nodes, func(n kadm.BrokerDetail) bool {
			return n.NodeID != p.Leader && n.Host == leader.Host && n.Port == leader.Port
		})
		switch {
		case other >= 0:
			out.unreachable = true
			out.Err = fmt.Errorf("the partition's leader, node %d, advertises the same address as node %d (%s)",
				p.Leader, nodes[other].NodeID, address)
		case reached[p.Leader]:
			out.notServing, out.Err = true, fmt.Errorf("the partition's leader, node %d, "+
				"responds but does not serve the partition", p.Leader)
		default:
			out.unreachable, out.Err = true, fmt.Errorf("%w at its advertised address %s", out.Err, address)
		}
	}
	if cause != nil {
		out.Err = fmt.Errorf("%w: %w", cause, out.Err)
	}
	return out
}

// describeOutage describes a partition that does not respond.
func describeOutage(leader int32, replicas, offline []int32) string {
	verb := "is"
	if len(offline) > 1 {
		verb = "are"
	}
	missing := fmt.Sprintf("its replicas are on %s, and %s %s offline", nodesText(replicas), nodesText(offline), verb)
	switch {
	case leader < 0 && len(offline) == 0:
		return "it has no leader"
	case leader < 0:
		return "it has no leader, " + missing
	case len(offline) == 0:
		return fmt.Sprintf("the partition's leader, node %d, does not respond", leader)
	}
	return missing
}

func nodesText(nodes []int32) string {
	if len(nodes) == 1 {
		return "node " + JoinInts(nodes)
	}
	return "nodes " + JoinInts(nodes)
}
