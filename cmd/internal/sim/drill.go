package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/admin"
	"sluice/core/meta"
	"sluice/core/vfs"
)

const (
	drillPartitions = 6
	drillGroup      = "drill"
	// drillLimit is for each phase of a drill, of which the longest is the operator's work after a disaster.
	drillLimit = 4 * time.Minute
)

// drill destroys disks, has an operator follow the advice of `sluice doctor`, and checks that only those records are
// lost that no surviving disk held.
type drill struct {
	*world
	topics map[string]int16 // with their replication factors
	// holders has the nodes whose disks hold each acknowledged record, by its value.
	holders map[string][]meta.NodeID
	written int
	lost    []meta.NodeID // the nodes that lost their disks in the last disaster
	// down has the function that starts each node that is down.
	down map[*machine]func()
}

func (w *world) runDrill() {
	d := &drill{
		world: w, topics: map[string]int16{"drill": int16(w.settings.replicas), "drill-single": 1},
		holders: map[string][]meta.NodeID{}, down: map[*machine]func(){},
	}
	w.setUp()
	d.phase("setup", d.createTopics)
	for range 1 + w.rand.IntN(2) {
		d.phase("disaster", d.strike)
		d.phase("recovery", d.operate)
		d.phase("verify", d.verify)
	}
}

func (d *drill) phase(name string, fn func(context.Context) error) {
	if d.failed() {
		return
	}
	d.logf("PHASE %s", name)
	ctx, cancel := context.WithTimeout(context.Background(), drillLimit)
	defer cancel()
	d.await(ctx, name, func() {
		if err := fn(ctx); err != nil {
			d.failf(name, "%v", err)
		}
	})
}

func (d *drill) createTopics(ctx context.Context) error {
	for _, topic := range d.topicNames() {
		if err := retry(ctx, func() error {
			_, err := d.operator.kafka.CreateTopic(ctx, drillPartitions, d.topics[topic], d.topicConfigs(nil), topic)
			if errors.Is(err, kerr.TopicAlreadyExists) {
				return nil
			}
			return err
		}); err != nil {
			return err
		}
	}
	return d.commitEnds(ctx) // creates the offsets topic while all nodes run
}

func (d *drill) topicNames() []string { return slices.Sorted(maps.Keys(d.topics)) }

// strike writes records, perhaps more while one survivor is down, and then destroys the disks of some nodes.
func (d *drill) strike(ctx context.Context) error {
	if err := errors.Join(d.settle(ctx), d.write(ctx, nil), d.commitEnds(ctx)); err != nil {
		return err
	}
	clear(d.terms) // a shard that is recreated begins with term 1 again
	nodes := shuffled(d.world, d.nodes)
	if len(nodes) == 1 {
		return d.corruptShard(nodes[0])
	}
	if laggard := nodes[0]; d.chance(0.5) {
		d.takeDown(laggard)
		time.Sleep(5 * time.Second) // until it is fenced
		if err := errors.Join(d.write(ctx, laggard), d.commitEnds(ctx)); err != nil {
			return err
		}
	}
	d.lost = nil
	for _, m := range nodes[1 : 2+d.rand.IntN(len(nodes)-1)] {
		d.logf("%s loses its disk", m.name)
		d.result.Faults["lost-disk"]++
		d.takeDown(m)
		m.disk.use(vfs.NewMem())
		m.damaged = true
		d.lost = append(d.lost, meta.NodeID(m.id))
	}
	for value, holders := range d.holders {
		d.holders[value] = slices.DeleteFunc(slices.Clone(holders), d.isLost)
	}
	return nil
}

func (d *drill) isLost(id meta.NodeID) bool { return slices.Contains(d.lost, id) }

// corruptShard destroys the Raft log and the checkpoints of the shard of one partition on a single node.
func (d *drill) corruptShard(m *machine) error {
	d.takeDown(m)
	d.result.Faults["lost-shard"]++
	m.damaged = true
	d.lost = []meta.NodeID{meta.NodeID(m.id)}
	shardOf := func(partition string) string {
		owner := must(vfs.ReadFile(m.disk.mem, dataDir+"/"+partition+"/partition.metadata"))
		_, id, _ := strings.Cut(string(owner), "shard: ")
		return strings.Fields(id)[0]
	}
	id := shardOf(fmt.Sprint("drill-", d.rand.IntN(drillPartitions)))
	d.logf("%s loses the Raft files of shard %s", m.name, id)
	for value := range d.holders {
		if partition, _, _ := strings.Cut(value, " "); shardOf(partition) == id {
			d.holders[value] = nil
		}
	}
	dir := dataDir + "/shards/" + id
	err := errors.Join(m.disk.mem.RemoveAll(dir), m.disk.mem.MkdirAll(dir),
		vfs.WriteFile(m.disk.mem, dir+"/checkpoint", []byte("corrupt")))
	d.bringUp(m)
	return err
}

// takeDown kills a node. It keeps the page cache, so that the disk of a survivor has all that it had received.
func (d *drill) takeDown(m *machine) {
	if d.down[m] == nil {
		d.down[m] = m.holdDown()
		m.kill()
	}
}

func (d *drill) bringUp(m *machine) {
	if release := d.down[m]; release != nil {
		delete(d.down, m)
		release()
	}
}

// settle waits until the cluster is healthy and no longer moves replicas.
func (d *drill) settle(ctx context.Context) error {
	time.Sleep(6 * time.Second) // a new node causes balancing, and unused shards go
	return retry(ctx, func() error {
		if o, err := d.operator.overview(ctx); err != nil || o.Balancing {
			return errors.Join(errors.New("the cluster is still balancing"), err)
		}
		return d.health(ctx)
	})
}

// write appends records to each partition that has a majority without the node that is down, which may be nil. It
// returns when all running replicas have them.
func (d *drill) write(ctx context.Context, down *machine) error {
	client := d.kafka("writer", kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer client.Close()
	var topics kadm.TopicDetails
	if err := retry(ctx, func() (err error) {
		topics, err = kadm.NewClient(client).ListTopics(ctx, d.topicNames()...)
		return errors.Join(err, topics.Error())
	}); err != nil {
		return err
	}
	var records []*kgo.Record
	for _, t := range topics.Sorted() {
		for _, p := range t.Partitions.Sorted() {
			holders := slices.DeleteFunc(admin.NodeIDs(p.Replicas), func(id meta.NodeID) bool {
				return down != nil && int(id) == down.id
			})
			for n := 1 + d.rand.IntN(40); n > 0 && len(holders) > 0; n-- {
				d.written++
				value := fmt.Sprintf("%s-%d %d", t.Topic, p.Partition, d.written)
				d.holders[value] = holders
				records = append(records, &kgo.Record{Topic: t.Topic, Partition: p.Partition, Value: []byte(value)})
			}
		}
	}
	err := client.ProduceSync(ctx, records...).FirstErr()
	time.Sleep(2 * time.Second)
	return err
}

// commitEnds commits for the group the end offsets of the replicated topic.
func (d *drill) commitEnds(ctx context.Context) error {
	client := d.kafka("committer")
	defer client.Close()
	adm := kadm.NewClient(client)
	return retry(ctx, func() error {
		ends, err := adm.ListEndOffsets(ctx, "drill")
		if err := errors.Join(err, ends.Error()); err != nil {
			return err
		}
		return adm.CommitAllOffsets(ctx, drillGroup, ends.Offsets())
	})
}

// verify checks that the records of surviving disks are readable, and that the group would skip no new record.
func (d *drill) verify(ctx context.Context) error {
	if err := d.settle(ctx); err != nil {
		return err
	}
	client := d.kafka("reader", kgo.ConsumeTopics(d.topicNames()...), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer client.Close()
	var ends kadm.ListedOffsets
	var committed kadm.OffsetResponses
	if err := retry(ctx, func() (err error) {
		adm := kadm.NewClient(client)
		if ends, err = adm.ListEndOffsets(ctx, d.topicNames()...); err == nil {
			committed, err = adm.FetchOffsets(ctx, drillGroup)
		}
		return errors.Join(err, ends.Error())
	}); err != nil {
		return err
	}
	var total int64
	ends.Each(func(end kadm.ListedOffset) {
		total += end.Offset
		if c, ok := committed.Lookup(end.Topic, end.Partition); ok && c.At > end.Offset {
			d.failf("skipped", "the group continues at offset %d of %s-%d, which ends at %d",
				c.At, end.Topic, end.Partition, end.Offset)
		}
	})
	read := map[string]bool{}
	for int64(len(read)) < total && ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { read[string(r.Value)] = true })
	}
	for _, value := range slices.Sorted(maps.Keys(d.holders)) {
		if holders := d.holders[value]; len(holders) > 0 && !read[value] {
			return fmt.Errorf("record %q is lost, although the disks of nodes %v held it", value, holders)
		}
		if !read[value] {
			d.count("records without a surviving disk")
		}
	}
	clear(d.holders) // replicas have moved since
	return ctx.Err()
}
