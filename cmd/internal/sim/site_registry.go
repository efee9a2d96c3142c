package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/inventory"
	"sluice/core/systopic"
	"sluice/core/wait"
)

// editors change the same two devices at the same time, each through its own copy of the registry. An edit either
// replaces the display name that its author has seen, or sets the author's own tag. No accepted edit may be lost.
type editors struct {
	s        *site
	all      []*editor
	accepted []acceptedEdit
}

type editor struct {
	name     string
	client   *kgo.Client
	registry *inventory.Registry
}

// acceptedEdit has raised a number: the one that begins the display name, or the value of a tag.
type acceptedEdit struct {
	period
	device, field string
	number        int
}

func newEditors(s *site) workload { return &editors{s: s} }

// setup creates the topic, so that compaction runs within seconds.
func (e *editors) setup(ctx context.Context) error {
	for _, name := range []string{"a", "b", "c"} {
		e.all = append(e.all, &editor{name, e.s.kafka("editor " + name), inventory.New(inventory.Limits{})})
	}
	configs := maps.Clone(systopic.Standard(systopic.Inventory).Configs)
	configs["min.compaction.lag.ms"] = "0"
	return e.s.createTopic(ctx, systopic.Inventory, 1, configs)
}

func (e *editors) run(ctx context.Context) {
	var running sync.WaitGroup
	for _, author := range e.all {
		running.Go(func() {
			const round = 4 * time.Second // all begin at once
			for n := 1; wait.Sleep(ctx, time.Until(time.Now().Truncate(round).Add(round))); n++ {
				if err := e.edit(author, n); errors.Is(err, inventory.ErrConflict) {
					e.s.count("edits rejected as concurrent")
				} else if err != nil {
					e.s.logf("editor %s: %v", author.name, err)
				}
			}
		})
	}
	running.Wait()
}

func (e *editors) edit(author *editor, n int) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	a := acceptedEdit{period{from: time.Now()}, meterName(e.s.rand.IntN(2)), "tag." + author.name, n}
	edit := inventory.Edit{Device: a.device, Action: inventory.ActionAdd}
	edit.Set = map[string]string{a.field: fmt.Sprint(n)}
	if e.s.chance(0.5) {
		if err := author.registry.Refresh(ctx, author.client); err != nil {
			return err
		}
		d, err := author.registry.Find(a.device)
		if err != nil || d.Version == 0 {
			return err
		}
		a.field = "display_name"
		a.number = numberOf(d, a.field) + 1
		edit.Version, edit.Set = d.Version, map[string]string{a.field: fmt.Sprint(a.number, " by ", author.name)}
		time.Sleep(e.s.scaled(time.Microsecond, time.Second))
	}
	outcomes, err := author.registry.Edit(ctx, author.client, author.name, []inventory.Edit{edit}, false)
	if a.to = time.Now(); err == nil && outcomes[0].Result != "unchanged" {
		e.s.logf("editor %s: %+v", author.name, outcomes[0])
		e.accepted = append(e.accepted, a)
	}
	return err
}

func numberOf(d inventory.Device, field string) (n int) {
	_, _ = fmt.Sscan(d.Attributes()[field], &n) // 0 before the first edit
	return n
}

func (e *editors) verify(ctx context.Context) error {
	e.s.result.Counts["edits accepted"] += len(e.accepted)
	return eventually(ctx, func() error {
		fresh := inventory.New(inventory.Limits{})
		if err := fresh.Refresh(ctx, e.all[0].client); err != nil {
			return err
		}
		return errors.Join(e.checkEdits(fresh), e.checkCopies(ctx, fresh))
	})
}

func (e *editors) checkEdits(final *inventory.Registry) error {
	seen := map[acceptedEdit]bool{}
	for _, a := range e.accepted {
		if e.s.undone(a.period) {
			continue
		}
		d, err := final.Find(a.device)
		if err != nil {
			return err
		}
		if n := numberOf(d, a.field); n < a.number {
			return fmt.Errorf("%s of %s was raised to %d, but is %d", a.field, a.device, a.number, n)
		}
		if a.period = (period{}); seen[a] {
			return fmt.Errorf("two authors have raised %s of %s to %d", a.field, a.device, a.number)
		}
		seen[a] = true
	}
	return nil
}

// checkCopies compares a copy that has read the compacted topic with those that have followed it all along.
func (e *editors) checkCopies(ctx context.Context, final *inventory.Registry) error {
	want := final.Select(nil)
	for _, author := range e.all {
		if err := author.registry.Refresh(ctx, author.client); err != nil {
			return err
		}
		if have := author.registry.Select(nil); !reflect.DeepEqual(have, want) {
			return fmt.Errorf("the copy of editor %s has %+v instead of %+v", author.name, have, want)
		}
	}
	for _, b := range e.s.bridges {
		days, err := b.export(ctx, "day")
		if err != nil {
			return err
		}
		for _, row := range days.rows {
			if d, _ := final.Find(row["device_id"]); row["display_name"] != d.DisplayName {
				return fmt.Errorf("%s calls %s %q instead of %q",
					b.name, row["device"], row["display_name"], d.DisplayName)
			}
		}
	}
	return nil
}
