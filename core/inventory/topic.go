package inventory

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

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
	records := make([]*kgo.Record, len(devices))
	for i, d := range devices {
		if records[i], err = recordOf(d); err != nil {
			return nil, err
		}
	}
	return topiclog.WriteVersions(ctx, client, &g.follower.position, &g.follower, records...)
}

func recordOf(d *Device) (*kgo.Record, error) {
	value, err := json.Marshal(stored{formatVersion, d})
	if err != nil {
		return nil, fmt.Errorf("encode device %s: %w", d.ID, err)
	}
	return &kgo.Record{Topic: systopic.Inventory, Key: topiclog.VersionKey(d.ID, d.Version), Value: value}, nil
}

func (f *follower) Apply(r *kgo.Record) { f.Accept(r) }

// Obsolete returns the keys of superseded and lost versions.
func (f *follower) Obsolete() (keys []string) {
	f.registry.mu.Lock()
	defer f.registry.mu.Unlock()
	for key := range f.registry.index.obsolete {
		if len(keys) == writesMax {
			break
		}
		keys = append(keys, key)
	}
	return keys
}
