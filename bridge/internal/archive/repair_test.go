package archive

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"strings"
	"syscall"
	"testing"
	"time"

	"sluice/bridge/internal/feed"
	"sluice/bridge/internal/iceberg"
	"sluice/bridge/position"
	"sluice/core/vfs"
)

// harms are the kinds of damage. A result of nil removes the file.
var harms = []func([]byte) []byte{
	func(b []byte) []byte {
		for i := 0; i < len(b); i += 50 { // one flipped bit may be in a part that no query reads
			b[i] ^= 4
		}
		return b
	},
	func(b []byte) []byte { return b[:min(len(b)/2, 40)] },
	func(b []byte) []byte { clear(b); return b },
	func([]byte) []byte { return nil },
}

// harm damages a file of the location, and starts the archive again.
func (r *rig) harm(name string, how func([]byte) []byte) {
	r.t.Helper()
	name = path.Join(r.o.Dir, DirName, name)
	data, err := vfs.ReadFile(r.o.FS, name)
	must(r.t, err)
	if data = how(data); data == nil {
		must(r.t, r.o.FS.Remove(name))
	} else {
		must(r.t, vfs.WriteFile(r.o.FS, name, data))
	}
	r.kill()
}

func TestAnyDamagedFileCostsNothingWhileTheTopicHasIt(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		l, mem := newTopic(), vfs.NewMem()
		whole := newRig(t, l, Options{FS: mem})
		want := scatter(l, rand.New(rand.NewPCG(1, 1)), 40)
		whole.save()
		whole.settle()
		must(t, whole.tables.Load().Expire(t.Context(), 0))
		i := 0
		for o, err := range whole.store.Files(t.Context(), "") {
			must(t, err)
			r := newRig(t, l, Options{FS: mem.CrashClone(nil)})
			r.harm(o.Name, harms[i%len(harms)])
			r.readings() // finds the damage
			r.settle()
			r.save()
			if r.expectReadings(want...); r.Damage() != nil || r.Health() != nil {
				t.Errorf("after harm %d to %s: %v, %v", i%len(harms), o.Name, r.Damage(), r.Health())
			}
			i++
		}
	})
}

// The file is the result of merging, and other files have earlier and later records of its day.
func TestMergedFileIsRestoredOnce(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		random, l := rand.New(rand.NewPCG(2, 1)), newTopic()
		r := newRig(t, l, Options{})
		var want []string
		for i := range 4 {
			if i == 3 {
				r.settle()
			}
			want = append(want, scatter(l, random, 30)...)
			r.save()
		}
		for _, how := range harms {
			r.harm(r.filesIn(Readings)[0].Name, how)
			v := r.view()
			for _, err := range v.Readings(t.Context(), nil, nil, 0, forever, nil) {
				must(t, err)
			}
			equal(t, "ranges that the query names", len(v.Missing(Readings, 0, forever)), 1)
			v.Close()
			r.settle()
			r.expectReadings(want...)
			equal(t, "repaired parts", r.Status().Repaired, 1)
		}
	})
}

func TestLostRowsAreNamed(t *testing.T) {
	for kept := range 2 { // records of the damaged file that the topic still has
		atNoon(t, func(t *testing.T) {
			l := newTopic()
			r := newRig(t, l, Options{})
			l.add("a/1/t", 1, ago(50))
			l.add("b/1/t", 2, ago(25))
			l.add("b/1/t", 3, ago(24))
			l.add("a/1/t", 4, noon)
			r.save()
			r.settle()
			l.records = l.records[3-kept:]
			r.harm(r.filesIn(Readings)[1].Name, harms[0])
			r.readings()
			r.settle()
			r.kill()
			want := []string{"a/1 t 01T10:00 1", "a/1 t 03T12:00 4", "b/1 t 02T12:00 3"}
			r.expectReadings(want[:2+kept]...)
			named := fmt.Sprintf("readings from 2026-07-02T11:00:00Z to 2026-07-02T12:00:01Z (rows lost: %d;", 2-kept)
			if err := r.Damage(); err == nil || !strings.Contains(err.Error(), named) || r.Health() != nil {
				t.Errorf("the alert is %v, and the health %v", err, r.Health())
			}
			v := r.view()
			defer v.Close()
			equal(t, "ranges of that day", len(v.Missing(Readings, ago(30).UnixMilli(), forever)), 1)
			equal(t, "ranges of the next day", len(v.Missing(Readings, ago(12).UnixMilli(), forever)), 0)
			time.Sleep(damageShown)
			must(t, r.Damage())
		})
	}
}

// Only the topic is gone. Each table of aggregates but the last has a finer one.
func TestDamageCostsOnlyItsPart(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		r := newRig(t, newTopic(), Options{Limits: Limits{Minutes: dayLength, Hours: 10 * dayLength}})
		for _, age := range []float64{24 * 40, 24 * 5, 24} {
			r.topic.add("a/1/t", age, ago(age))
		}
		r.save()
		r.settle()
		r.topic.recreate()
		hours, days := r.cells(Hours), r.cells(Days)
		for _, f := range append(r.filesIn(Hours), r.filesIn(Days)...) {
			r.harm(f.Name, harms[0])
		}
		r.cells(Hours)
		r.cells(Days)
		r.settle()
		r.expect(Hours, hours...)
		r.expect(Days, days[0], days[2])
		s := r.Status()
		if len(s.Missing) != 1 || !strings.Contains(fmt.Sprint(r.Damage()), "days from 2026-05-24T00:00:00Z to") {
			t.Errorf("the alert is %v, and these are missing: %v", r.Damage(), s.Missing)
		}
	})
}

type unreachable struct{ *topic }

var errUnreachable = errors.New("no broker")

func (unreachable) Held(context.Context, ...string) (map[position.Partition]feed.Range, error) {
	return nil, errUnreachable
}

func TestRepairWaitsForTheCluster(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		r := newRig(t, newTopic(), Options{})
		r.topic.add("a/1/t", 1, noon)
		r.save()
		r.harm(r.filesIn(Readings)[0].Name, harms[2])
		r.topics = unreachable{}
		r.readings()
		if _, err := r.upkeep(t.Context()); !errors.Is(err, errUnreachable) {
			t.Errorf("the upkeep returns %v", err)
		}
		r.topics = r.topic
		r.settle()
		r.expectReadings("a/1 t 03T12:00 1")
	})
}

func TestSeriesAreRecoveredWithoutCheckpoints(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		r := newRig(t, newTopic(), Options{})
		r.topic.add("city/north/noise/7", 1, noon)
		r.save()
		r.settle()
		r.topic.add("city/north/t/7", 2, noon)
		r.save()
		must(t, r.o.FS.RemoveAll("data/history/state"))
		r.kill()
		r.expectReadings("7 noise 03T12:00 1", "7 t 03T12:00 2")
		if r.Catalog().DeviceID("north", "7") == "" {
			t.Error("the device has lost its zone")
		}
	})
}

func TestHistoryOfALaterRelease(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		r := newRig(t, newTopic(), Options{})
		must(t, r.update(t.Context(), func(_ *iceberg.Tx, s *state) error { s.Version = 1; return nil }))
		r.kill()
		equal(t, "the version after an upgrade", r.mu.state.Version, stateVersion)
		must(t, r.update(t.Context(), func(_ *iceberg.Tx, s *state) error { s.Version++; return nil }))
		must(t, r.Close())
		if _, err := Open(r.o); !errors.Is(err, ErrNewer) {
			t.Errorf("the error is %v", err)
		}
	})
}

// A bad sector gives this error, and so does a flipped bit on a file system with checksums.
func TestUnreadableFileIsRepairedUnlessItRecovers(t *testing.T) {
	for lasts, repaired := range map[time.Duration]int64{time.Minute: 0, dayLength: 1} {
		atNoon(t, func(t *testing.T) {
			disk := vfs.NewFault(vfs.NewMem())
			r := newRig(t, newTopic(), Options{FS: disk})
			r.topic.add("a/1/t", 1, ago(24))
			r.save()
			bad := []string{r.filesIn(Readings)[0].Name, r.mu.state.Checkpoints[0]}
			disk.SetHook(func(op vfs.Op, name string) error {
				unreadable := strings.HasSuffix(name, bad[0]) || strings.HasSuffix(name, bad[1])
				if op == vfs.OpRead && unreadable && time.Since(noon) < lasts {
					return syscall.EIO
				}
				return nil
			})
			r.kill()
			r.readings()
			if _, err := r.upkeep(t.Context()); !errors.Is(err, syscall.EIO) {
				t.Errorf("at first the upkeep returns %v", err)
			}
			time.Sleep(unreadableMax)
			r.settle()
			r.expectReadings("a/1 t 02T12:00 1")
			equal(t, "repaired files, apart from the checkpoint", r.Status().Repaired-1, repaired)
			equal(t, "files of hours", len(r.filesIn(Hours)), 1)
		})
	}
}

// The core is rolled back while the bridge is stopped, and a gateway then sends other readings of the same period.
func TestRepairIgnoresARolledBackTopic(t *testing.T) {
	for written := 1; written <= 3; written++ {
		atNoon(t, func(t *testing.T) {
			l := newTopic()
			r := newRig(t, l, Options{})
			l.add("a/1/t", 1, ago(26))
			l.add("a/1/t", 2, ago(24))
			r.save()
			r.settle()
			*l = *newTopic()
			for i := range written {
				l.add("a/1/t", 10+i, ago(25))
			}
			r.harm(r.filesIn(Readings)[0].Name, harms[0])
			r.readings()
			time.Sleep(rollbackWait) // the reader never finds out where the logs diverge
			r.settle()
			if r.expectReadings(); r.Damage() == nil {
				t.Error("the lost readings raise no alert")
			}
		})
	}
}

func TestUnreadablePointerIsReplaced(t *testing.T) {
	for _, copied := range []string{"intact", "corrupt", "unreadable"} {
		atNoon(t, func(t *testing.T) {
			disk := vfs.NewFault(vfs.NewMem())
			r := newRig(t, newTopic(), Options{FS: disk})
			r.topic.add("a/1/t", 1, ago(24))
			r.save()
			if copied == "corrupt" {
				must(t, vfs.WriteFile(disk, "data/history/pointer-copy.json", []byte("{")))
			}
			bad := true
			disk.SetHook(func(op vfs.Op, name string) error {
				name = path.Base(name)
				bad = bad && (op != vfs.OpRemove || name != "pointer.json")
				unreadable := name == "pointer.json" || name == "pointer-copy.json" && copied == "unreadable"
				if bad && unreadable && op == vfs.OpRead {
					return syscall.EIO
				}
				return nil
			})
			r.kill()
			r.topic.add("a/1/t", 2, ago(23))
			r.save()
			r.kill()
			r.expectReadings("a/1 t 02T12:00 1", "a/1 t 02T13:00 2")
		})
	}
}
