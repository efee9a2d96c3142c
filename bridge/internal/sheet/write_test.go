package sheet

import (
	"bytes"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestWrittenWorkbookReadsBack(t *testing.T) {
	noon := time.Date(2026, 7, 1, 12, 30, 0, 0, time.FixedZone("", 2*3600))
	row := []any{"=1+1", Heading("</t><f>A1</f>"), math.NaN(), -0.25, Moment{noon, true}, "a\x00b"}
	row = append(append(row, make([]any, 21)...), "AB")
	long := strings.Repeat("😀", 20)
	var pages []Page
	for _, name := range []string{"a/b: [c]?", "A B C", "'", "history", long, long} {
		pages = append(pages, Page{Name: name, Rows: [][]any{row}})
	}
	file, err := Write(pages)
	if err != nil {
		t.Fatal(err)
	}
	book, err := OpenWorkbook(bytes.NewReader(file), int64(len(file)), 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	names := []string{"a b c", "A B C 2", "2", "history 2", strings.Repeat("😀", 15), strings.Repeat("😀", 14) + " 2"}
	if diff := cmp.Diff(names, book.Sheets()); diff != "" {
		t.Error(diff)
	}
	var got []string
	for row, err := range book.Rows(0) {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, row.Cells...)
	}
	want := []string{"=1+1", "</t><f>A1</f>", "", "-0.25", "2026-07-01 12:30:00", "a\ufffdb"}
	if diff := cmp.Diff(slices.Concat(want, make([]string, 21), []string{"AB"}), got); diff != "" {
		t.Error(diff)
	}
}
