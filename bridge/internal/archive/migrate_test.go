package archive

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fxamacker/cbor/v2"
	bolt "go.etcd.io/bbolt"

	"sluice/bridge/internal/aggregate"
	"sluice/bridge/position"
	"sluice/core/inventory"
	"sluice/core/payload/decode"
	"sluice/core/vfs"
)

// oldDays is more than one step of a migration.
const oldDays = migratePartitions + 8

// writeOld writes the history.db of a release without a ledger, in which the devices 0, 1, … of the zone z have sent
// their number plus 10 each day at 09:00 UTC. It returns a topic that still has the last two days.
func writeOld(t *testing.T, dir string, devices int) *topic {
	t.Helper()
	l, buckets := newTopic(), map[string]map[string][]byte{"meta": {"version": []byte("1")}}
	put := func(bucket string, key, value []byte) {
		if buckets[bucket] == nil {
			buckets[bucket] = map[string][]byte{}
		}
		buckets[bucket][string(key)] = append(buckets[bucket][string(key)], value...)
	}
	for day := oldDays - 1; day >= 0; day-- {
		at := ago(3).AddDate(0, 0, -day)
		for device := range devices {
			l.add(fmt.Sprint("city/z/m/", device), 10+device, at)
			for table, layout := range oldLayouts {
				point := []byte{byte(at.UnixMilli() / layout.length % layout.slots), 1}
				for range 3 {
					point = binary.AppendUvarint(point, uint64(10+device)*1000<<2)
				}
				put(string(table), oldKey(layout.block(at.UnixMilli()), uint32(device+1)), point)
			}
		}
	}
	for device := range devices + 1 {
		entry := map[int]any{1: "z", 2: "m", 4: "°C", 5: 10 + device, 6: map[int]int64{1: ago(3).UnixMilli()}}
		if device < devices { // the last series is the zone's
			entry[3] = fmt.Sprint(device)
		}
		value, err := cbor.Marshal(entry)
		must(t, err)
		put("series", oldKey(0, uint32(device+1))[4:], value)
	}
	put("topics", []byte("mqtt"), fmt.Appendf(nil, `{"topic_id":%q,"next":{"0":%d}}`, l.id, l.ends[0]))
	db, err := bolt.Open(filepath.Join(dir, oldName), 0o600, &bolt.Options{NoSync: true, PageSize: 4096})
	must(t, err)
	must(t, db.Update(func(tx *bolt.Tx) error {
		for name, entries := range buckets {
			b, err := tx.CreateBucket([]byte(name))
			must(t, err)
			for key, value := range entries {
				if _, isBlock := oldLayouts[Table(name)]; isBlock {
					value = append(binary.LittleEndian.AppendUint32(nil, crc32.Checksum(value, castagnoli)), value...)
				}
				must(t, b.Put([]byte(key), value))
			}
		}
		return nil
	}))
	must(t, db.Close())
	l.records = l.records[len(l.records)-2*devices:]
	return l
}

// oldRig opens an archive on a directory with a history.db. Only that file is on the disk, where bbolt reads it.
func oldRig(t *testing.T, l *topic, dir string) *rig {
	mem := vfs.NewMem()
	must(t, mem.MkdirAll(dir))
	must(t, vfs.WriteFile(mem, filepath.Join(dir, oldName), nil))
	return newRig(t, l, Options{Dir: dir, FS: mem, Limits: Limits{Minutes: 100 * dayLength}})
}

// counted returns the number of readings in the points of the zone z, by day, hour and minute.
func (r *rig) counted() (counts [3]int64) {
	for i, step := range []aggregate.Step{aggregate.Day, aggregate.Hour, aggregate.Minute} {
		q := PointQuery{Measure: "m", Calendar: aggregate.Calendar{Step: step}, To: forever}
		for _, p := range r.points("z", "", q) {
			counts[i] += p.Count
		}
	}
	return counts
}

func (r *rig) has(name string) bool {
	_, err := r.o.FS.Stat(filepath.Join(r.o.Dir, name))
	return !errors.Is(err, fs.ErrNotExist)
}

func (r *rig) migrateOnce() (more bool) {
	must(r.t, r.writing(r.t.Context(), func(v *View) (err error) {
		more, err = r.migrate(r.t.Context(), v)
		return err
	}))
	return more
}

func TestMigrationResumesAndCountsEachReadingOnce(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		dir := t.TempDir()
		l := writeOld(t, dir, 2)
		l.add("city/z/m/0", 20, ago(2.5))
		r, steps, want := oldRig(t, l, dir), 0, [3]int64{2*oldDays + 1, 2*oldDays + 1, 2*oldDays + 1}
		for r.save(); r.Status().Migrating; steps++ {
			if !r.has(oldName) {
				t.Fatal("history.db is deleted before the end of the migration")
			}
			r.migrateOnce()
			r.kill()
		}
		r.inEachStage(func() {
			equal(t, "readings", r.counted(), want)
			q := PointQuery{Measure: "m", Calendar: utcHours, From: ago(27).UnixMilli(), To: forever}
			p := r.points("z", "0", q)
			first, last := p[0], p[24]
			if first.Mean != 10 || first.Unit != "°C" || last.Count != 2 || last.Mean != 15 || last.Max != 20 {
				t.Errorf("got %+v and %+v", first, last)
			}
		})
		if steps < 4 || r.has(oldName) || r.Damage() != nil {
			t.Errorf("%d steps; history.db exists: %t; %v", steps, r.has(oldName), r.Damage())
		}
		report, err := r.rebuild(t.Context())
		if err != nil || !report.From.Equal(ago(50)) {
			t.Errorf("a rebuild must keep what the topic has lost: %+v, %v", report, err)
		}
		r.inEachStage(func() { equal(t, "readings", r.counted(), want) })
	})
}

func TestMigrationWithAClockThatIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // it begins in the year 2000
		dir := t.TempDir()
		r := oldRig(t, writeOld(t, dir, 1), dir)
		r.settle()
		time.Sleep(time.Until(noon))
		equal(t, "readings", r.counted(), [3]int64{oldDays, oldDays, oldDays})
	})
}

func TestMigrationBeginsAgainIfItsCopyIsDamaged(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		dir := t.TempDir()
		r := oldRig(t, writeOld(t, dir, 1), dir)
		r.migrateOnce()
		must(t, r.store.Remove(t.Context(), r.filesIn(Days)[0].Name))
		r.settle()
		equal(t, "readings", r.counted(), [3]int64{oldDays, oldDays, oldDays})
	})
}

func TestMigrationOfADamagedFile(t *testing.T) {
	const devices, all = 30, 30 * oldDays
	replace := func(old, with string) func([]byte) []byte {
		return func(data []byte) []byte { return bytes.ReplaceAll(data, []byte(old), []byte(with)) }
	}
	lastHour := string(oldKey(oldLayouts[Hours].block(ago(3).UnixMilli()), 1))
	for name, c := range map[string]struct {
		damage    func([]byte) []byte
		low, high int64 // readings in the three tables
		lost      bool
	}{
		"a block": {func(data []byte) []byte {
			data[bytes.LastIndex(data, []byte(lastHour))+len(lastHour)]++
			return data
		}, 3*all - 1, 3*all - 1, true},
		"a page": {func(data []byte) []byte {
			clear(data[bytes.LastIndex(data, []byte(lastHour))/4096*4096:][:4096])
			return data
		}, 3*all - 200, 3*all - 1, true},
		"the positions": {replace(`"next":`, `"next"!`), 3 * all, 3 * all, false},
		"truncated":     {func(data []byte) []byte { return data[:len(data)/8] }, 0, 3 * all, true},
		"zeroed":        {func(data []byte) []byte { return make([]byte, len(data)) }, 6 * devices, 6 * devices, true},
	} {
		t.Run(name, func(t *testing.T) {
			atNoon(t, func(t *testing.T) {
				dir := t.TempDir()
				l, path := writeOld(t, dir, devices), filepath.Join(dir, oldName)
				data, err := os.ReadFile(path)
				must(t, err)
				must(t, os.WriteFile(path, c.damage(data), 0o600))
				r := oldRig(t, l, dir)
				r.save()
				time.Sleep(2 * upkeepInterval)
				r.settle()
				n := r.counted()
				if sum := n[0] + n[1] + n[2]; sum < c.low || sum > c.high || r.has(oldName) {
					t.Errorf("%v readings; history.db exists: %t", n, r.has(oldName))
				}
				alert := fmt.Sprint(r.Damage())
				if strings.Contains(alert, oldName) != c.lost || r.has(oldName+".damaged") != c.lost {
					t.Errorf("the alert is %q; the file is kept: %t", alert, r.has(oldName+".damaged"))
				}
			})
		})
	}
}

// editOld changes one entry of a history.db.
func editOld(t *testing.T, dir, bucket, key string, value []byte) {
	db, err := bolt.Open(filepath.Join(dir, oldName), 0o600, &bolt.Options{NoSync: true})
	must(t, err)
	must(t, db.Update(func(tx *bolt.Tx) error {
		b, err := tx.CreateBucketIfNotExists([]byte(bucket))
		must(t, err)
		return b.Put([]byte(key), value)
	}))
	must(t, db.Close())
}

func TestOldPositionsAndFormats(t *testing.T) {
	dir := t.TempDir()
	writeOld(t, dir, 1)
	editOld(t, dir, "topics", "mqtt",
		[]byte(`{"topic_id":"new","next":{"0":5,"1":7},"partitions":{"1":{"topic_id":"old","next":9}}}`))
	f, err := openOld(filepath.Join(dir, oldName))
	must(t, err)
	got, err := f.positions()
	must(t, errors.Join(err, f.db.Close()))
	want := map[partition]position.Position{
		{"mqtt", 0}: {TopicID: "new", Next: 5}, {"mqtt", 1}: {TopicID: "old", Next: 9},
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %v", got)
	}
	editOld(t, dir, "meta", "version", []byte("2"))
	if _, err := Open(Options{Dir: dir}); !errors.Is(err, ErrNewer) {
		t.Errorf("a newer file gives %v", err)
	}
}

// The earlier release knew the device only by its name, and by the zone that the device list gave it.
func TestMigratedPointsFollowTheirDevice(t *testing.T) {
	dir := t.TempDir()
	l := writeOld(t, dir, 0)
	at := time.Now().Add(-3 * time.Hour)
	entry, err := cbor.Marshal(map[int]any{1: "School", 2: "t", 3: "rooms/b", 6: map[int]int64{1: at.UnixMilli()}})
	must(t, err)
	editOld(t, dir, "series", string(oldKey(0, 1)[4:]), entry)
	block := []byte{byte(at.UnixMilli() / hourMs % 24), 1, 4, 4, 4}
	editOld(t, dir, "hours", string(oldKey(oldLayouts[Hours].block(at.UnixMilli()), 1)),
		append(binary.LittleEndian.AppendUint32(nil, crc32.Checksum(block, castagnoli)), block...))
	must(t, os.WriteFile(filepath.Join(dir, "devices.csv"), []byte("device,zone\nrooms/b,School\n"), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "mappings.yaml"), []byte("devices: devices.csv"), 0o600))

	r := oldRig(t, l, dir)
	r.o.Mappings, err = decode.Open(filepath.Join(dir, "mappings.yaml"))
	must(t, err)
	edit := r.withRegistry()
	l.add("rooms/b/t", 21, at.Add(time.Hour))
	r.save()
	r.settle()
	expect := func(zone, device string) {
		t.Helper()
		p := r.points(zone, device, PointQuery{Measure: "t", Calendar: utcHours, To: forever})
		if len(p) < 2 || p[0].Mean != 0.001 || p[1].Count != 1 || p[1].Devices != 1 {
			t.Errorf("%q in %s has %+v", device, zone, p)
		}
	}
	expect("School", "rooms/b")
	expect("School", "")
	edit(inventory.Edit{Device: "rooms/b", Set: map[string]string{"place": "Works/2"}})
	expect("Works", "rooms/b")
	expect("Works", "")
}

func TestOldNumbers(t *testing.T) {
	for data, want := range map[string]float64{
		"\x02": -0.001, string(binary.LittleEndian.AppendUint64([]byte{1}, math.Float64bits(math.Pi))): math.Pi,
	} {
		if got, rest := oldNumber([]byte(data)); got != want || len(rest) > 0 {
			t.Errorf("%q is %v, want %v", data, got, want)
		}
	}
}

func TestEmptyOldFileDoesNotStopTheHistory(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		dir, l := t.TempDir(), newTopic()
		must(t, os.WriteFile(filepath.Join(dir, oldName), nil, 0o600))
		l.add("m/1/t", 1, noon)
		r := oldRig(t, l, dir)
		r.save()
		r.settle()
		r.expectReadings("m/1 t 03T12:00 1")
	})
}

func TestOldFileAtTheLimitAnnouncesNoDeletion(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		dir := t.TempDir()
		r := oldRig(t, writeOld(t, dir, 1), dir)
		r.o.Limits.Size = 4 << 20
		must(t, vfs.WriteFile(r.o.FS, r.oldPath(), make([]byte, r.o.Limits.Size)))
		must(t, r.writing(t.Context(), func(v *View) error { _, err := r.forecast(t.Context(), v); return err }))
		for r.Status().Migrating {
			r.migrateOnce()
		}
		must(t, errors.Join(r.Space(), r.checkRoom()))
	})
}
