package admin

import (
	"cmp"
	"context"
	"errors"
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
	// Inherited are the effective values of other settings. Earlier releases did not record any.
	Inherited  map[string]string
	Partitions []TieredPartition
	// Began is when the topic's newest history of a partition began. If the store has an earlier topic of this name or
	// an earlier history, FindTiered returns it for the time Earlier, which is otherwise zero.
	Began, Earlier time.Time
}

// TieredPartition has the offsets from Start to before End. Its times are zero if it is empty.
type TieredPartition struct {
	Start, End int64
	// Arrived is a time by which all its records had arrived, and MaxTimestamp the largest of their timestamps.
	Arrived, MaxTimestamp time.Time
	// Complete is a time by which no later record had arrived. It is zero if an earlier release wrote the store.
	Complete time.Time

	log *tier.StoredLog
}

// Read returns some record batches from about offset on, without aborted transactions and markers, and the offset to
// read next. Calls for one partition must not overlap.
func (p TieredPartition) Read(ctx context.Context, offset int64) (batches []byte, next int64, err error) {
	return p.log.Read(ctx, offset)
}

// TieredGap is a range of offsets whose objects are missing or corrupt.
type TieredGap = tier.Gap

// Salvage is Read, but passes over records whose object is missing or corrupt.
func (p TieredPartition) Salvage(ctx context.Context, offset int64) (batches []byte, next int64, err error) {
	return p.log.Salvage(ctx, offset)
}

// Gaps returns what Salvage has passed over, and the missing objects before its first call.
func (p TieredPartition) Gaps(ctx context.Context) ([]TieredGap, error) {
	if p.log == nil {
		return nil, nil
	}
	return p.log.Gaps(ctx)
}

// Hold keeps the objects of a deleted topic in the store for another day.
func (t TieredTopic) Hold(ctx context.Context) error {
	for _, p := range t.Partitions {
		if p.log != nil {
			return p.log.Hold(ctx)
		}
	}
	return nil
}

// TieredQuery selects from the store of tiered storage.
type TieredQuery = tier.Query

// TieredContents are what the store of tiered storage has for a query.
type TieredContents struct {
	Topics []TieredTopic
	// Deleted are the names of the deleted topics whose objects are still there.
	Deleted []string
	// Corrupt are the errors of partitions whose list of objects cannot be read.
	Corrupt []error
}

// SearchTiered reads the topics in the store of tiered storage, without a cluster.
func SearchTiered(ctx context.Context, store *objstore.Store, q TieredQuery) (TieredContents, error) {
	found, err := tier.New(tier.Options{Objects: store}).Find(ctx, q)
	out := TieredContents{Deleted: found.Deleted, Corrupt: found.Corrupt}
	for _, t := range found.Topics {
		topic := TieredTopic{Name: t.Name, Cluster: t.Cluster, ID: t.ID, Replicas: t.Replicas, Settings: t.Settings,
			Inherited: t.Inherited, Partitions: make([]TieredPartition, len(t.Logs)),
			Began: t.Began, Earlier: t.Earlier}
		for index, l := range t.Logs {
			if l != nil {
				topic.Partitions[index] = TieredPartition{l.Start, l.End, l.Arrived, l.MaxTimestamp, l.Complete, l}
			}
		}
		out.Topics = append(out.Topics, topic)
	}
	return out, err
}

// FindTiered is SearchTiered for a store without corrupt heads. cluster, topics and at select among the topics, unless
// they are zero.
func FindTiered(ctx context.Context, store *objstore.Store, cluster string, topics []string,
	at time.Time) ([]TieredTopic, error) {
	found, err := SearchTiered(ctx, store, TieredQuery{Cluster: cluster, Topics: topics, At: at})
	return found.Topics, cmp.Or(err, errors.Join(found.Corrupt...))
}
