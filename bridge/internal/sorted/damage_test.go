package sorted

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// victim is a file that a test damages.
type victim struct {
	*table
	file    File
	data    []byte
	records []record
}

func newVictim(t testing.TB, records []record) *victim {
	v := &victim{table: newTable(t, testSchema(false)), records: model([][]record{records}, false, Query{})}
	v.file = v.flush(0, 0, records)[0]
	v.cache.limit = 0
	var err error
	if v.data, err = os.ReadFile(v.path()); err != nil {
		t.Fatal(err)
	}
	return v
}

func (v *victim) path() string { return filepath.Join(v.dir, v.file.Name) }

func (v *victim) replace(data []byte) {
	if err := os.WriteFile(v.path(), data, 0o644); err != nil {
		v.Fatal(err)
	}
}

// salvage checks that a scan gives only right rows and reports the others as damage. It returns how many those are.
func (v *victim) salvage() (lost int) {
	v.Helper()
	var damages []*Damage
	q := Query{Schema: v.schema, Files: []File{v.file}}
	_, strict := collect(v.Scan(v.Context(), q))
	q.Damaged = func(d *Damage) { damages = append(damages, d) }
	got, err := collect(v.Scan(v.Context(), q))
	if err != nil {
		v.Fatal(err)
	}
	for _, r := range v.records {
		if len(got) > 0 && got[0] == r {
			got = got[1:]
			continue
		}
		lost++
		if !slices.ContainsFunc(damages, func(d *Damage) bool {
			return d.First.compare(r.Key) <= 0 && r.Key.compare(d.Last) <= 0 && d.MinTime <= r.time && r.time <= d.MaxTime
		}) {
			v.Fatalf("%v is missing, but the damage is %v", r, damages)
		}
	}
	if len(got) > 0 {
		v.Fatalf("%v was never written", got[0])
	}
	reported := 0
	for _, d := range damages {
		reported += int(d.Rows)
	}
	if reported != lost {
		v.Fatalf("%d rows are lost, and %d are reported", lost, reported)
	}
	var d *Damage
	if (lost > 0 || strict != nil) && (!errors.As(strict, &d) || !strings.Contains(d.Error(), v.file.Name)) {
		v.Fatalf("%d rows are lost, but the error is %v", lost, strict)
	}
	return lost
}

func plainRecords(devices, rows int) (records []record) {
	for i := range devices * rows {
		records = append(records, record{Key{"m", fmt.Sprintf("d%05d", i/rows)}, int64(i % rows),
			[5]any{float64(i % 3), int64(i), i%2 == 0, "unit", nil}})
	}
	return records
}

func TestNoFlippedBitGivesAWrongRow(t *testing.T) {
	v := newVictim(t, plainRecords(3, 9))
	harmless := 0
	for i := range v.data {
		data := bytes.Clone(v.data)
		data[i] ^= 1 << (i % 8)
		if v.replace(data); v.salvage() == 0 {
			harmless++
		}
	}
	if footer := int(binary.LittleEndian.Uint32(v.data[len(v.data)-8:])); harmless < footer || harmless == len(v.data) {
		t.Errorf("%d of %d flips lost no row; the footer has %d bytes", harmless, len(v.data), footer)
	}
}

func TestDamageCostsOnlyTheDamagedPart(t *testing.T) {
	const groupRows = 3 * groupSeriesMax
	v := newVictim(t, plainRecords(3*groupSeriesMax, 3))
	groups, err := (&opened{Reader: v.Reader, file: &v.file}).directory(t.Context())
	if err != nil || len(groups) != 3 {
		t.Fatalf("%d row groups, %v", len(groups), err)
	}
	zero := func(data []byte, from, to int64) []byte {
		return slices.Concat(data[:from], make([]byte, to-from), data[to:])
	}
	second := groups[1]
	times := second.offset + int64(second.indexBytes+second.keyBytes)
	for _, c := range []struct {
		name string
		data []byte
		lost int
	}{
		{"a page", zero(v.data, times, times+8), pageRowsMax},
		{"an index", zero(v.data, second.offset, second.offset+32), groupRows},
		{"the devices", zero(v.data, times-100, times), groupRows},
		{"the footer and the directory", v.data[:groups[2].end()], 0},
		{"the directory and an index", zero(v.data, 0, 64)[:groups[2].end()], groupRows},
		{"truncated in a page", v.data[:times+8], 2 * groupRows},
		{"truncated in an index", v.data[:second.offset+20], 2 * groupRows},
		{"empty", nil, 3 * groupRows},
		{"zeroed", make([]byte, len(v.data)), 3 * groupRows},
	} {
		for _, v.remote = range []bool{false, true} {
			if v.replace(c.data); v.salvage() != c.lost {
				t.Errorf("%s: %d rows are lost, want %d", c.name, v.salvage(), c.lost)
			}
		}
	}
}

func TestAMissingFileIsDamage(t *testing.T) {
	v := newVictim(t, plainRecords(2, 2))
	if err := os.Remove(v.path()); err != nil {
		t.Fatal(err)
	}
	_, err := collect(v.Scan(t.Context(), Query{Schema: v.schema, Files: []File{v.file}}))
	if lost := v.salvage(); lost != 4 || !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%d rows are lost: %v", lost, err)
	}
}

func TestAnotherFileInItsPlaceIsDamage(t *testing.T) {
	v := newVictim(t, plainRecords(2, 2))
	other := newVictim(t, plainRecords(1, 3))
	v.replace(other.data)
	v.file.Size = other.file.Size
	if lost := v.salvage(); lost != 4 {
		t.Errorf("%d rows are lost, want 4", lost)
	}
}

func TestAFailingStoreIsNotDamage(t *testing.T) {
	v := newVictim(t, plainRecords(2, 2))
	if err := errors.Join(os.Remove(v.path()), os.Mkdir(v.path(), 0o755)); err != nil {
		t.Fatal(err)
	}
	q := Query{Schema: v.schema, Files: []File{v.file}, Damaged: func(d *Damage) { t.Error(d) }}
	if _, err := collect(v.Scan(t.Context(), q)); err == nil {
		t.Error("no error")
	}
}

// FuzzDecoders gives the decoders bytes that no checksum has filtered.
func FuzzDecoders(f *testing.F) {
	values := make([]uint64, 200)
	for i := range values {
		values[i] = rand.New(rand.NewPCG(uint64(i), 0)).Uint64N(2)
	}
	f.Add(appendDeltas(nil, values, true))
	f.Add(appendHybrid([]byte{16}, values, 16))
	v := newVictim(f, plainRecords(3, 9))
	f.Add(v.data[len(parquetMagic)+frameBytes:][:binary.LittleEndian.Uint32(v.data[12:])])
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, c := range []column{{typ: Float}, {typ: Int}, {typ: Bool}, {form: formDictionary, values: values[:2]}} {
			for _, skip := range []int{0, 1, 150} {
				s := fileSource{workspace: new(workspace)}
				s.rows.has = make([]uint32, len(values)-skip)
				s.decodeValues(&input{data: data}, &c, skip)
				c.decode(&input{data: data}, make([]uint64, len(values)-skip), skip)
			}
		}
		_, _ = parseDirectory(data)
		_, _ = parseDictionary(string(data))
		h, err := parseIndex(append(appendFrame(nil, groupMagic, data), data...))
		if err == nil && h.rows > groupRowsMax {
			t.Errorf("a row group of %d rows is accepted", h.rows)
		}
	})
}
