package history

import (
	"bytes"
	"testing"
	"time"

	bolt "go.etcd.io/bbolt"
)

func TestDamageCostsOnlyItsPart(t *testing.T) {
	now := time.Date(2026, 7, 3, 12, 30, 0, 0, time.Local)
	// The first entry of each bucket belongs to device a. kept is what remains of its first reading, by resolution.
	for bucket, kept := range map[string][resolutions]int64{
		"minutes": {0, 1, 1}, "hours": {1, 0, 1}, "days": {1, 1, 0}, "series": {0, 0, 0}, "ledger": {1, 1, 1},
	} {
		t.Run(bucket, func(t *testing.T) {
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			dir := t.TempDir()
			h := open(t, dir, Limits{})
			send := func() {
				h.take(record(0, "a/level", 1, now), now)
				h.take(record(1, "b/level", 1, now), now)
				check(h.save(now))
			}
			send()
			check(h.Damage())
			check(h.store.update(func(tx *bolt.Tx) error {
				key, value := tx.Bucket([]byte(bucket)).Cursor().First()
				value = bytes.Clone(value)
				value[0] ^= 0x40
				return tx.Bucket([]byte(bucket)).Put(key, value)
			}))
			check(h.store.close())
			h = open(t, dir, Limits{})
			for added := range int64(2) { // a query finds the damage, and then a save does
				for r := range resolutions {
					for device, want := range map[string]int64{"a": kept[r] + added, "b": 1 + added} {
						points, err := h.Points(Series{Measure: "level", Device: device}, r, now, now)
						check(err)
						if got := append(points, Point{})[0].Count; got != want {
							t.Errorf("%s has %d readings in its %s, want %d", device, got, bucketPoints[r], want)
						}
					}
				}
				send()
			}
			if s := h.Status(); s.CorruptParts != 1 || h.Damage() == nil || h.Health() != nil {
				t.Errorf("%+v, %v, %v", s, h.Damage(), h.Health())
			}
		})
	}
}
