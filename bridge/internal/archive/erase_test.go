package archive

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go"

	"sluice/bridge/internal/correction"
	"sluice/core/inventory"
	"sluice/core/objstore"
	"sluice/core/vfs"
)

var flat7 = inventory.Address{Name: "flat/7"}.ID()

func erasureOf(id string) *correction.Correction {
	now := time.Now().UnixMilli()
	return &correction.Correction{
		ID: "erasure-" + id, Action: correction.EraseDevice, Devices: []string{id}, To: now + 1,
		Created: correction.Note{Time: now, Author: "ana", Reason: "asked by flat/7"},
	}
}

// twoFlats has flat/7 and flat/8 report every six hours for five days, and returns the readings of flat/8.
func twoFlats(l *topic) (kept []string) {
	for age := 120.0; age > 0; age -= 6 {
		l.add("flat/7/energy", 1000-age, ago(age))
		l.add("flat/8/energy", 500-age, ago(age))
		kept = append(kept, line("flat/8", "energy", ago(age), 500-age))
	}
	return kept
}

// traces returns the files of the location, listed or not, that have flat/7's name or rows. It uses another reader.
func (r *rig) traces() (names []string) {
	r.t.Helper()
	unzip, err := zstd.NewReader(nil)
	must(r.t, err)
	defer unzip.Close()
	for o, err := range r.store.AllFiles(r.t.Context(), "") {
		must(r.t, err)
		data, _, err := r.store.Load(r.t.Context(), o.Name)
		must(r.t, err)
		text := string(data)
		switch {
		case strings.HasPrefix(o.Name, checkpointDir):
			plain, err := unzip.DecodeAll(data, nil)
			must(r.t, err)
			text = string(plain)
		case bytes.HasPrefix(data, []byte("PAR1")):
			rows, err := parquet.Read[any](bytes.NewReader(data), int64(len(data)))
			must(r.t, err)
			text = fmt.Sprintf("%s", rows)
		}
		isData := strings.Contains(o.Name, "/data/") && !strings.HasPrefix(o.Name, string(Corrections))
		if strings.Contains(text, "flat/7") || isData && strings.Contains(text, flat7) {
			names = append(names, o.Name)
		}
	}
	return names
}

func (r *rig) expectErased(kept []string) {
	r.t.Helper()
	r.expectReadings(kept...)
	v := r.view()
	defer v.Close()
	equal(r.t, "series", len(v.SeriesOfDevice(flat7)), 0)
	if progress := v.Progress("erasure-" + flat7); progress.Completed == 0 || r.Damage() != nil {
		r.t.Fatalf("the erasure is at %+v, and the damage is %v", progress, r.Damage())
	}
	equal(r.t, "files with traces", r.traces(), nil)
}

func TestErasureLeavesNoTraceAndNothingBringsItBack(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		r := newRig(t, newTopic(), Options{Limits: Limits{Readings: 2 * dayLength}})
		twoFlats(r.topic)
		r.save()
		r.settle()
		r.topic.add("flat/7/energy", 1000, ago(1)) // in a fresh file
		r.save()
		r.topic.add("flat/7/energy", 1001, ago(0.5)) // in the buffer
		r.readAll()
		kept := slices.DeleteFunc(r.readings(), func(line string) bool { return strings.HasPrefix(line, "flat/7") })
		found := " " + strings.Join(r.traces(), " ")
		for _, table := range []Table{Readings, Minutes, Hours, Days, Devices, checkpointDir} {
			if !strings.Contains(found, " "+string(table)+"/") {
				t.Fatalf("the search finds nothing in %s before the erasure", table)
			}
		}

		r.Revise(erasureOf(flat7))
		r.expectReadings(kept...)
		hours, days := r.cells(Hours), r.cells(Days)
		r.settle()
		r.expectErased(kept)
		r.expect(Hours, hours...)
		r.expect(Days, days...)

		r.kill() // from here on, only the history knows of the erasure
		r.save()
		r.settle()
		r.expectErased(kept)
		r.harm(r.filesIn(Readings)[0].Name, harms[0])
		r.readings()
		r.settle()
		must(t, r.tables.Load().Expire(t.Context(), 0))
		r.expectErased(kept)
		_, err := r.rebuild(t.Context())
		must(t, err)
		r.save()
		r.settle()
		r.expectErased(kept)

		time.Sleep(time.Hour)
		r.topic.add("flat/7/energy", 3, time.Now())
		r.save()
		r.expectReadings(append(kept, line("flat/7", "energy", time.Now(), 3))...)
	})
}

func TestRebuildWithANewMappingDoesNotBringErasedReadingsBack(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		r := newRig(t, newTopic(), Options{})
		kept := twoFlats(r.topic)
		r.save()
		r.Revise(erasureOf(flat7))
		r.settle()
		r.remap(`mappings: [{match: {filter: "flat/+/energy"}, device: "home-${2}", measure: energy}]`)
		_, err := r.rebuild(t.Context())
		must(t, err)
		r.save()
		for i := range kept {
			kept[i] = strings.Replace(kept[i], "flat/8", "home-8", 1)
		}
		r.expectReadings(kept...)
	})
}

func TestDamageDuringAnErasureLosesNothing(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		r := newRig(t, newTopic(), Options{})
		kept := twoFlats(r.topic)
		r.save()
		r.settle()
		r.harm(r.filesIn(Readings)[1].Name, harms[0])
		r.Revise(erasureOf(flat7))
		r.settle()
		r.expectErased(kept)

		r.harm(r.mu.record.file.Name, harms[0])
		r.Revise(erasureOf(flat7)) // from the documents
		r.settle()
		r.kill()
		r.expectErased(kept)
	})
}

func TestErasureOfSomeDays(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		r := newRig(t, newTopic(), Options{})
		for _, age := range []float64{70, 50, 30, 2} {
			r.topic.add("flat/7/t", age, ago(age))
		}
		r.save()
		r.settle()
		days, e := r.cells(Days), erasureOf(flat7)
		e.Action, e.From, e.To = correction.Erase, ago(60).UnixMilli(), ago(12).UnixMilli()
		r.Revise(e)
		r.topic.add("flat/7/t", 1, ago(40)) // a backlog
		r.save()
		r.settle()
		r.expectReadings("flat/7 t 30T14:00 70", "flat/7 t 03T10:00 2")
		r.expect(Days, days[2:]...)
		rows, _ := totals(r.filesIn(Readings))
		equal(t, "stored readings", rows, 2)
	})
}

// The second bridge has buffered the readings before the erasure, and gets no document.
func TestErasureFencesAnotherBridge(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		store, err := objstore.Open(vfs.NewMem(), "bucket", nil)
		must(t, err)
		l := newTopic()
		first := newRig(t, l, Options{Store: store, Member: "a"})
		second := newRig(t, l, Options{Store: store, Member: "b"})
		kept := twoFlats(l)
		first.read(20)
		must(t, first.flush(t.Context(), true))
		must(t, second.heartbeat(t.Context()))
		second.readAll()
		first.Revise(erasureOf(flat7))
		first.settle()
		equal(t, "the flush is fenced", errors.Is(second.flush(t.Context(), true), errOutdated), true)
		second.save()
		for range 2 {
			time.Sleep(sharedGraceMin)
			first.settle()
		}
		must(t, second.heartbeat(t.Context()))
		second.settle()
		second.expectErased(kept)
	})
}

func TestRestoredHistoryTakesALaterErasure(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		disk := vfs.NewMem()
		r := newRig(t, newTopic(), Options{FS: disk})
		kept := twoFlats(r.topic)
		r.save()
		r.settle()
		earlier := newRig(t, r.topic, Options{FS: disk.CrashClone(nil)})
		r.Revise(erasureOf(flat7))
		r.settle()
		table, _, err := r.store.Load(t.Context(), r.mu.record.file.Name)
		must(t, err)
		_, err = earlier.store.Put(t.Context(), RestoredDir+"/corrections", table)
		must(t, err)
		earlier.kill()
		earlier.expectReadings(kept...)
		earlier.settle()
		earlier.kill()
		earlier.expectErased(kept)
		equal(t, "the restored file remains", earlier.restored.Load(), false)
	})
}
