package iceberg

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"sluice/core/objstore"
	"sluice/core/vfs"
)

var events = Spec{Transform: Day, PartitionBy: 2, SortBy: []int{1, 2}, Fields: []Field{
	{ID: 1, Name: "device", Type: String, Required: true}, {ID: 2, Name: "time", Type: Timestamptz, Required: true},
	{ID: 3, Name: "count", Type: Int}}}

// site is one process with the table "events". The contents of a data file are words, each of which stands for a row.
type site struct {
	*Warehouse
	t       testing.TB
	repairs []string
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T any](t testing.TB, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(File{})); diff != "" {
		t.Fatalf("(-want +got)\n%s", diff)
	}
}

func directory(fsys vfs.FS) *objstore.Store { return must(objstore.Open(fsys, "/tables", nil)) }

func open(t testing.TB, store *objstore.Store) *site {
	t.Helper()
	s := &site{t: t}
	s.Warehouse = must(Open(t.Context(), store,
		Options{Repaired: func(name string, _ error) { s.repairs = append(s.repairs, name) }}))
	return s
}

func create(t testing.TB, store *objstore.Store) *site {
	t.Helper()
	s := open(t, store)
	check(t, s.Commit(t.Context(), func(tx *Tx) error { tx.Define("events", events); return nil }))
	return s
}

// add commits a row, and appends it to the state.
func (s *site) add(p Partition, word string) error {
	b := s.Batch()
	defer b.Close(s.t.Context())
	f, err := b.Put(s.t.Context(), "events", p, []byte(word))
	if f.Rows = 1; err != nil {
		return err
	}
	return s.Commit(s.t.Context(), func(tx *Tx) error {
		tx.Add("events", f)
		tx.SetState(fmt.Appendf(nil, "%s %s", tx.State(), word))
		return nil
	})
}

func (s *site) merge(p Partition) error {
	view, b := s.Snapshot(), s.Batch()
	defer view.Close()
	defer b.Close(s.t.Context())
	files, err := view.Files(s.t.Context(), "events", p)
	if err != nil || len(files) == 0 {
		return err
	}
	words, err := s.words(files)
	if err != nil {
		return err
	}
	f, err := b.Put(s.t.Context(), "events", p, []byte(strings.Join(words, " ")))
	if f.Rows = int64(len(words)); err != nil {
		return err
	}
	return s.Commit(s.t.Context(), func(tx *Tx) error { tx.Replace("events", files, []File{f}); return nil })
}

func (s *site) words(files []File) (words []string, err error) {
	for _, f := range files {
		var data bytes.Buffer
		if err := s.Copy(s.t.Context(), &data, f); err != nil {
			return nil, err
		}
		words = append(words, strings.Fields(data.String())...)
	}
	return words, nil
}

func (s *site) rowsOf(view *Snapshot) string {
	s.t.Helper()
	var rows []string
	for _, p := range must(view.Partitions(s.t.Context(), "events")) {
		rows = append(rows, must(s.words(must(view.Files(s.t.Context(), "events", p.Partition))))...)
	}
	slices.Sort(rows)
	return strings.Join(rows, " ")
}

// rows returns the rows of the latest commit, and checks them against its state.
func (s *site) rows() string {
	s.t.Helper()
	check(s.t, s.Refresh(s.t.Context()))
	view := s.Snapshot()
	defer view.Close()
	rows := s.rowsOf(view)
	if len(view.Losses()) == 0 {
		equal(s.t, rows, strings.Join(slices.Sorted(strings.FieldsSeq(string(view.State()))), " "))
	}
	return rows
}

func (s *site) listing() (names []string, size int64) {
	for o, err := range s.store.AllFiles(s.t.Context(), "") {
		check(s.t, err)
		names, size = append(names, o.Name), size+o.Size
	}
	return names, size
}

func (s *site) checkUsage() {
	s.t.Helper()
	if names, size := s.listing(); s.Usage().Total() != size {
		s.t.Fatalf("usage is %+v, but the files have %d bytes: %q", s.Usage(), size, names)
	}
}

// tidy deletes all that can be deleted, and checks that nothing else remains.
func (s *site) tidy() {
	s.t.Helper()
	check(s.t, s.Collect(s.t.Context(), 0))
	for range 2 { // the first replaces the table metadata
		check(s.t, s.Expire(s.t.Context(), 0))
	}
	s.checkUsage()
	equal(s.t, s.Usage().Expiring, 0)
}

func TestFilesKeepTheirFieldsAcrossOpen(t *testing.T) {
	store := directory(vfs.NewMem())
	s, ctx := create(t, store), t.Context()
	b := s.Batch()
	var want []File
	for i := range blockRecords + 1 {
		f := must(b.Put(ctx, "events", -3, []byte("é")))
		f.Rows, f.Flags, f.Properties = 1<<60, 1<<(i%2*31), map[string]string{"level": `"1"`}
		f.Bounds = []Bound{StringBound(1, "", "zürich"), LongBound(2, -5, 1<<62)}
		if want = append(want, f); i > 0 {
			want[i].Rows = 0
		}
	}
	check(t, s.Commit(ctx, func(tx *Tx) error { tx.Add("events", want...); return nil }))
	b.Close(ctx)
	view := open(t, store).Snapshot()
	for i := range want {
		want[i].Sequence, want[i].snapshot = 2, view.p.Tables["events"].head().ID
	}
	equal(t, must(view.Files(ctx, "events", -3)), want)
	equal(t, must(view.Partitions(ctx, "events")), []Summary{{-3, Totals{257, 1 << 60, 514}, 2, 1<<31 | 1}})
	equal(t, fmt.Sprint(want[0].Longs(2)), "-5 4611686018427387904 true")
	equal(t, fmt.Sprintln(want[0].Strings(1)), " zürich true\n")
	check(t, s.Copy(ctx, io.Discard, want[0]))
	s.checkUsage()

	for i := range want {
		want[i].Flags, want[i].Properties = 0, nil
	}
	check(t, s.Commit(ctx, func(tx *Tx) error { tx.Update("events", want...); return nil }))
	view = open(t, store).Snapshot()
	equal(t, must(view.Files(ctx, "events", -3)), want)
	equal(t, must(view.Partitions(ctx, "events"))[0].Flags, 0)
}

func TestPartitions(t *testing.T) {
	at := time.Date(1969, 12, 31, 23, 59, 59, 0, time.UTC).In(time.FixedZone("", 3600))
	equal(t, []Partition{Day.Of(at), Month.Of(at), Unpartitioned.Of(at)}, []Partition{-1, -1, 0})
	equal(t, Day.label(20454)+" "+Month.label(672)+" "+Month.label(-1), "2026-01-01 2026-01 1969-12")
}

func TestConflictChecksPreconditionsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := directory(vfs.NewMem())
		a, b, ctx := create(t, store), open(t, store), t.Context()
		check(t, a.add(1, "a"))
		var states []string
		check(t, a.Commit(ctx, func(tx *Tx) error {
			if states = append(states, string(tx.State())); len(states) == 1 {
				check(t, b.add(1, "b"))
			}
			tx.Update("events", must(tx.Files(ctx, "events", 1))...)
			return nil
		}))
		equal(t, states, []string{" a", " a b"})
		check(t, b.merge(1))
		if err := a.merge(1); !errors.Is(err, ErrGone) {
			t.Fatalf("the second merge of the same files returned %v", err)
		}
		equal(t, a.rows(), "a b")
		a.checkUsage()
	})
}

func TestReadersKeepTheirFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := directory(vfs.NewMem())
		s, ctx := create(t, store), t.Context()
		check(t, errors.Join(s.add(1, "a"), s.add(1, "b")))
		time.Sleep(24 * time.Hour)
		other := open(t, store)
		local, remote := s.Snapshot(), other.Snapshot()
		check(t, s.merge(1))

		time.Sleep(time.Hour - time.Second)
		local.Close()
		check(t, errors.Join(s.Expire(ctx, time.Hour), s.Collect(ctx, 0)))
		equal(t, other.rowsOf(remote), "a b")

		local = s.Snapshot()
		check(t, errors.Join(s.add(1, "c"), s.merge(1), s.Expire(ctx, 0), s.Collect(ctx, 0)))
		equal(t, s.rowsOf(local), "a b")
		local.Close()

		time.Sleep(24 * time.Hour) // a process that has just started cannot know the age of a commit
		before := s.Usage().Expiring
		late := open(t, store)
		check(t, late.Expire(ctx, time.Hour))
		equal(t, late.Usage().Expiring, before)

		s.tidy()
		names, _ := s.listing()
		equal(t, len(names), 9) // pointer, list and manifest with copies; data, table metadata, hint
		equal(t, s.rows(), "a b c")
	})
}

func TestPausedWriterCannotCommitACollectedFile(t *testing.T) {
	store := directory(vfs.NewMem())
	paused, other, ctx := create(t, store), open(t, store), t.Context()
	f := must(paused.Batch().Put(ctx, "events", 1, []byte("a")))
	add := func(tx *Tx) error { tx.Add("events", f); tx.SetState([]byte("a")); return nil }
	check(t, other.Collect(ctx, time.Hour))
	check(t, other.Copy(ctx, io.Discard, f))
	check(t, other.Collect(ctx, 0))
	if err := paused.Commit(ctx, add); !errors.Is(err, ErrStale) {
		t.Fatalf("the commit of a deleted file returned %v", err)
	}
	f = must(paused.Batch().Put(ctx, "events", 1, []byte("a")))
	check(t, errors.Join(paused.Collect(ctx, 0), paused.Commit(ctx, add)))
	equal(t, other.rows(), "a")
}

func TestCollectDeletesOnlyItsOwnFiles(t *testing.T) {
	s := create(t, directory(vfs.NewMem()))
	for _, name := range []string{"state/series", "events/data/theirs.parquet", "events/metadata/notes.avro"} {
		check(t, s.put(t.Context(), name, []byte("12345")))
	}
	s.tidy()
	equal(t, s.Usage().Stray, 15)
}

func TestSchemaEvolution(t *testing.T) {
	s := create(t, directory(vfs.NewMem()))
	nested := Field{ID: 5, Name: "tags", Type: Map, Fields: []Field{{ID: 6, Type: String, Required: true},
		{ID: 7, Type: "decimal(9, 2)"}}}
	for _, step := range []struct {
		fields []Field
		want   string
	}{
		{[]Field{{ID: 3, Name: "total", Type: Long}, nested}, ""},
		{[]Field{{ID: 3, Name: "total", Type: Int}}, "cannot change from long to int"},
		{[]Field{{ID: 4, Name: "unit", Type: String, Required: true}}, "make it optional"},
		{[]Field{{ID: 2, Name: "unit", Type: String}}, "no other field has"},
		{[]Field{nested}, ""},
		{[]Field{{ID: 3, Name: "other", Type: Long}}, "use a new id"},
		{[]Field{{ID: 3, Name: "total", Type: Long}, nested}, ""}, // as after a rollback and an upgrade
	} {
		spec := events
		spec.Fields = slices.Concat(events.Fields[:2], step.fields)
		err := s.Commit(t.Context(), func(tx *Tx) error { tx.Define("events", spec); return nil })
		if (err == nil) != (step.want == "") || err != nil && !strings.Contains(err.Error(), step.want) {
			t.Fatalf("%v: got %v, want %q", step.fields, err, step.want)
		}
	}
	view := open(t, s.store).Snapshot()
	spec, last := view.Spec("events")
	equal(t, last, 7)
	check(t, s.Commit(t.Context(), func(tx *Tx) error { tx.Define("events", spec); return nil }))
	equal(t, s.Snapshot().Sequence(), view.Sequence())
}
