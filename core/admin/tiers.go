package admin

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/internal/tier"
	"sluice/core/kafka"
	"sluice/core/objstore"
)

// earliestLocal is the timestamp with which ListOffsets returns the first offset on disk.
const earliestLocal = -4

// TierBytes are the sizes of a tiered topic or partition. A segment that is uploaded and still on disk counts in both.
type TierBytes struct {
	Local  int64 `json:"localBytes"` // of one replica
	Remote int64 `json:"remoteBytes"`
}

// PartitionTiers is a partition of a tiered topic.
type PartitionTiers struct {
	TierBytes
	LocalStart int64 `json:"localStart"`
}

// AddTiers sets Tiers in the partitions of a tiered topic whose leaders respond, and in the topic if all do.
func (c *Client) AddTiers(ctx context.Context, t *DescribedTopic) {
	if !strings.EqualFold(strings.TrimSpace(t.Configs["remote.storage.enable"]), "true") {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, usageTimeout)
	defer cancel()
	led := map[int32][]*DescribedPartition{}
	for i := range t.Partitions {
		p := &t.Partitions[i]
		led[p.Leader] = append(led[p.Leader], p)
	}
	var nodes sync.WaitGroup
	for node, partitions := range led {
		nodes.Go(func() { c.addTiersAt(ctx, node, t.Topic, partitions) })
	}
	nodes.Wait()
	var sum TierBytes
	for _, p := range t.Partitions {
		if p.Tiers == nil {
			return
		}
		sum.Local, sum.Remote = sum.Local+p.Tiers.Local, sum.Remote+p.Tiers.Remote
	}
	t.Tiers = &sum
}

func (c *Client) addTiersAt(ctx context.Context, node int32, topic string, partitions []*DescribedPartition) {
	req, byIndex := kmsg.NewPtrListOffsetsRequest(), map[int32]*DescribedPartition{}
	req.ReplicaID, req.Topics = -1, []kmsg.ListOffsetsRequestTopic{{Topic: topic}}
	for _, p := range partitions {
		in := kmsg.NewListOffsetsRequestTopicPartition()
		in.Partition, in.Timestamp, byIndex[p.Partition] = p.Partition, earliestLocal, p
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, in)
	}
	resp, err := req.RequestWith(ctx, c.kafka.Broker(int(node)))
	if err != nil || len(resp.Topics) != 1 {
		return
	}
	for _, out := range resp.Topics[0].Partitions {
		if local, remote, ok := kafka.TierBytes(&out.UnknownTags); ok && byIndex[out.Partition] != nil {
			byIndex[out.Partition].Tiers = &PartitionTiers{TierBytes{local, remote}, out.Offset}
		}
	}
}

// ErrTieredClusters is returned by FindTiered if several clusters have matching topics.
var ErrTieredClusters = tier.ErrClusters

// TieredTopic is a topic as the store of tiered storage describes it.
type TieredTopic struct {
	Name, Cluster string
	ID            string // hexadecimal
	Replicas      int
	Settings      map[string]string
	Partitions    []TieredPartition
	// Began is when the topic's newest history of a partition began. If the store has an earlier topic of this name or
	// an earlier history, FindTiered returns it for the time Earlier, which is otherwise zero.
	Began, Earlier time.Time
}

// TieredPartition has the offsets from Start to before End. Its times are zero if it is empty.
type TieredPartition struct {
	Start, End int64
	// Arrived is a time by which all its records had arrived, and MaxTimestamp the largest of their timestamps.
	Arrived, MaxTimestamp time.Time

	log *tier.StoredLog
}

// Read returns some record batches from about offset on, without aborted transactions and markers, and the offset to
// read next. Calls for one partition must not overlap.
func (p TieredPartition) Read(ctx context.Context, offset int64) (batches []byte, next int64, err error) {
	return p.log.Read(ctx, offset)
}

// FindTiered reads the topics in the store of tiered storage, without a cluster. cluster, topics and at select among
// them, unless they are zero.
func FindTiered(ctx context.Context, store *objstore.Store, cluster string, topics []string,
	at time.Time) ([]TieredTopic, error) {
	query := tier.Query{Cluster: cluster, Topics: topics, At: at}
	stored, err := tier.New(tier.Options{Objects: store}).Find(ctx, query)
	out := make([]TieredTopic, len(stored))
	for i, t := range stored {
		out[i] = TieredTopic{Name: t.Name, Cluster: t.Cluster, ID: t.ID, Replicas: t.Replicas, Settings: t.Settings,
			Partitions: make([]TieredPartition, len(t.Logs)), Began: t.Began, Earlier: t.Earlier}
		for index, l := range t.Logs {
			if l != nil {
				out[i].Partitions[index] = TieredPartition{l.Start, l.End, l.Arrived, l.MaxTimestamp, l}
			}
		}
	}
	return out, err
}
