package inventory

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/leader"
	"sluice/core/systopic"
	"sluice/core/topiclog"
)

// writesMax limits the records that are written before the topic is read again.
const writesMax = 5000

// Refresh reads the records that were added since the last call, or all of them if the log has changed.
func (g *Registry) Refresh(ctx context.Context, client *kgo.Client) error {
	g.io.Lock()
	defer g.io.Unlock()
	return g.load(ctx, client)
}

// load is read for the registry's owner.
func (g *Registry) load(ctx context.Context, client *kgo.Client) error {
	err := g.read(ctx, client)
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		g.release() // a bridge must keep working with the permissions that it had before there was a registry
	}
	return err
}

func (g *Registry) read(ctx context.Context, client *kgo.Client) error {
	err := topiclog.Refresh(ctx, client, systopic.Inventory, &g.follower.position, &g.follower)
	if err != nil {
		return fmt.Errorf("read the device registry: %w", err)
	}
	return nil
}

// Sync is Refresh, and also writes what Resolve has discovered. A discovery that loses against another record is
// dropped, because the next reading repeats it if it is still needed.
func (g *Registry) Sync(ctx context.Context, client *kgo.Client) error {
	g.io.Lock()
	defer g.io.Unlock()
	if err := g.load(ctx, client); err != nil {
		return err
	}
	for more := true; more; {
		batch := g.proposed()
		if _, err := g.write(ctx, client, batch); err != nil {
			return err
		}
		more = len(batch) == writesMax
	}
	return nil
}

// proposed returns copies of some proposals, and removes those that the topic has settled.
func (g *Registry) proposed() (batch []*Device) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for s, p := range g.proposals {
		g.index.repack()
		e := g.index.at(s)
		if e.Version >= p.version {
			if delete(g.proposals, s); len(g.proposals) == 0 {
				g.proposals = map[slot]proposal{} // a map never shrinks
			}
			continue
		}
		d := *cmp.Or(p.changed, e.Device)
		d.Version = p.version
		if batch = append(batch, &d); len(batch) == writesMax {
			break
		}
	}
	return batch
}

// write appends versions of devices, reads them back, and reports for each whether it won.
func (g *Registry) write(ctx context.Context, client *kgo.Client, devices []*Device) (won []bool, err error) {
	if len(devices) == 0 {
		return nil, nil
	}
	if len(g.follower.position.Offsets) == 0 {
		if err := createTopic(ctx, client); err != nil {
			return nil, err
		}
	}
	records := make([]*kgo.Record, len(devices))
	g.follower.won = map[string]bool{}
	defer func() { g.follower.won = nil }()
	for i, d := range devices {
		if records[i], err = recordOf(d); err != nil {
			return nil, err
		}
		g.follower.won[string(records[i].Key)] = false
	}
	if err := produce(ctx, client, records); err != nil {
		return nil, fmt.Errorf("write to the device registry: %w", err)
	}
	for g.follower.position.Offsets == nil || g.follower.position.Offsets[0] <= records[len(records)-1].Offset {
		before := slices.Clone(g.follower.position.Offsets)
		if err := g.read(ctx, client); err != nil {
			return nil, err
		} else if slices.Equal(before, g.follower.position.Offsets) {
			return nil, fmt.Errorf("the records written to topic %s cannot be read back: "+
				"it has an open transaction, or was recreated", systopic.Inventory)
		}
	}
	for _, r := range records {
		won = append(won, g.follower.won[string(r.Key)])
	}
	_ = produce(ctx, client, g.tombstones()) // the next writer repeats those that fail
	return won, nil
}

// recordOf gives each attempt a key of its own, so that compaction never removes a winner in favour of a loser.
func recordOf(d *Device) (*kgo.Record, error) {
	value, err := json.Marshal(stored{formatVersion, d})
	if err != nil {
		return nil, fmt.Errorf("encode device %s: %w", d.ID, err)
	}
	key := fmt.Appendf(nil, "%s/%d/%s", d.ID, d.Version, rand.Text()[:8])
	return &kgo.Record{Topic: systopic.Inventory, Key: key, Value: value}, nil
}

// tombstones returns the records that let compaction remove the superseded and the lost versions.
func (g *Registry) tombstones() (records []*kgo.Record) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for key := range g.index.obsolete {
		if records = append(records, &kgo.Record{Topic: systopic.Inventory, Key: []byte(key)}); len(records) == writesMax {
			break
		}
	}
	return records
}

func produce(ctx context.Context, client *kgo.Client, records []*kgo.Record) error {
	if len(records) == 0 {
		return nil
	}
	err := leader.ProduceSync(ctx, client, records...).FirstErr()
	if errors.Is(err, kerr.UnknownTopicID) {
		client.PurgeTopicsFromProducing(systopic.Inventory) // it was recreated
	}
	return err
}

func createTopic(ctx context.Context, client *kgo.Client) error {
	standard, configs := systopic.Standard(systopic.Inventory), map[string]*string{}
	for name, value := range standard.Configs {
		configs[name] = &value
	}
	_, err := kadm.NewClient(client).CreateTopic(ctx, standard.Partitions, -1, configs, systopic.Inventory)
	if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		return fmt.Errorf("create topic %s: %w", systopic.Inventory, err)
	}
	client.PurgeTopicsFromProducing(systopic.Inventory) // the client may know an earlier topic with this name
	return nil
}
