package iceberg

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// Iceberg 1.4 fails on any field after data_file.
func TestManifestEntriesEndWithTheDataFile(t *testing.T) {
	var schema struct{ Fields []struct{ Name string } }
	check(t, json.Unmarshal(fmt.Appendf(nil, entrySchema, ""), &schema))
	equal(t, schema.Fields[len(schema.Fields)-1].Name, "data_file")
}

func TestOneUpkeepRewritesTheManifestsOfEarlierReleases(t *testing.T) {
	s := open(t, directory(filled(t)))
	for p := range Partition(relocationsMax) {
		check(t, s.add(10+p, "x"))
	}
	check(t, s.Commit(t.Context(), func(tx *Tx) error {
		tx.next.Tables["events"].Portable, tx.changed = false, true
		return nil
	}))
	manifests := func() (names []string) {
		view := s.Snapshot()
		defer view.Close()
		for _, m := range must(view.list(t.Context(), "events")) {
			names = append(names, m.name)
		}
		return names
	}
	rows, before := s.rows(), manifests()
	check(t, s.Expire(t.Context(), 1<<60))
	after := manifests()
	equal(t, len(after), len(before))
	equal(t, slices.ContainsFunc(after, func(name string) bool { return slices.Contains(before, name) }), false)
	equal(t, s.rows(), rows)
	check(t, s.Expire(t.Context(), 1<<60))
	equal(t, manifests(), after)
}

func TestManifestsKeepTheirBinaryEncoding(t *testing.T) {
	flat := strings.NewReplacer(`:140},`, `:140}]}},`, `:9002}]}}]}`, `:9002}]}`).Replace(fmt.Sprintf(entrySchema, ""))
	file := File{Name: fileName("events", dataDir, "all", 1, "0123456789abcdef0123456789abcdef.parquet"),
		Checksum: "sum", Flags: 5}
	data := must((&table{Schemas: [][]Field{nil}}).encodeManifest("/tables", []File{file}, revision{}))
	type earlier struct {
		Checksum string `json:"sluice_checksum"`
		Flags    int    `json:"sluice_flags"`
	}
	entries, _, err := decodeContainer[earlier](recordsOf(flat)(), data)
	check(t, err)
	equal(t, entries, []earlier{{"sum", 5}})
}
