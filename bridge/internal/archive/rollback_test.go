package archive

import (
	"errors"
	"strings"
	"testing"

	"sluice/bridge/position"
)

// rollBack removes the records from an offset on, and moves the reader back as a feed does.
func (r *rig) rollBack(offset int64) {
	r.topic.records, r.topic.ends[0] = r.topic.records[:offset], offset
	p, at := position.Partition{Topic: "mqtt"}, position.Position{TopicID: r.topic.id}
	for _, record := range r.topic.records {
		at.Advance(record)
	}
	r.reset(p)
	r.polled(map[position.Partition]position.Position{p: at}, 0)
}

func TestRepairUsesWhatARollbackHasLeft(t *testing.T) {
	for _, order := range []string{"damage first", "rollback first", "merged"} {
		atNoon(t, func(t *testing.T) {
			r := newRig(t, newTopic(), Options{})
			for i := range 4 {
				r.topic.add("a/1/t", i, ago(30-float64(i)))
			}
			r.save()
			r.settle()
			want := []string{"a/1 t 02T06:00 0", "a/1 t 02T07:00 1", "a/1 t 02T12:00 9"}
			if order != "damage first" {
				r.rollBack(2)
				r.topic.add("a/1/t", 9, ago(24))
				r.save()
			}
			if order == "merged" {
				r.settle()
				equal(t, "files", len(r.filesIn(Readings)), 1)
			}
			r.harm(r.filesIn(Readings)[0].Name, harms[0])
			r.readings()
			if order == "damage first" {
				r.topic.records, r.topic.ends[0] = r.topic.records[:2], 2
				err := r.writing(t.Context(), func(v *View) error { _, err := r.repair(t.Context(), v); return err })
				equal(t, "the repair waits for the reader", errors.Is(err, errOutdated), true)
				r.rollBack(2)
				r.topic.add("a/1/t", 9, ago(24))
				r.readAll()
			}
			r.settle()
			r.expectReadings(want...)
			if err := r.Damage(); err == nil || !strings.Contains(err.Error(), "rows lost: 2;") {
				t.Errorf("%s: the alert is %v", order, err)
			}
		})
	}
}
