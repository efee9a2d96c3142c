package sorted

import (
	"cmp"
	"slices"
)

// A batch is the files of one Write. A query reads one place in each batch, so merging keeps their number low.
const (
	// A merge takes from batchesMin to batchesMax batches. The upper limit bounds its memory.
	batchesMin = 8
	batchesMax = 32
	// growth is how many times larger than each input the output is at least. So a row is rewritten few times.
	growth = 4
	// A closed partition is rewritten as a whole if it has few rows, or if this fraction is outside its largest batch.
	fewRows      = 1 << 20
	lateFraction = 8
	// newestRowsMin spares a small site the commits of PlanNewest, which would write more metadata than they save.
	newestRowsMin = 2000
)

// Plan returns the files of a partition to merge next, or nil. They are adjacent by Sequence, so that the output can
// take their place among the others. A partition is closed when only late rows are still expected.
func Plan(files []File, closed bool) []File {
	files, starts, rows, total := batchesOf(files)
	if len(rows) < 2 {
		return nil
	}
	if closed && len(rows) <= batchesMax && (total <= fewRows || total-slices.Max(rows) >= total/lateFraction) {
		return files
	}
	from, to := similar(rows)
	if from == to && len(rows) > batchesMax {
		from, to = smallest(rows)
	}
	if starts = append(starts, len(files)); from == to {
		return nil
	}
	return files[starts[from]:starts[to]]
}

// batchesOf returns files by Sequence, and the first file and the rows of each batch.
func batchesOf(files []File) (ordered []File, starts []int, rows []int64, total int64) {
	ordered = slices.SortedStableFunc(slices.Values(files), func(a, b File) int {
		return cmp.Compare(a.Sequence, b.Sequence)
	})
	for i, f := range ordered {
		if i == 0 || f.Sequence != ordered[i-1].Sequence {
			starts, rows = append(starts, i), append(rows, 0)
		}
		rows[len(rows)-1] += f.Rows
		total += f.Rows
	}
	return ordered, starts, rows, total
}

// PlanNewest merges sooner than Plan, for tables whose batches have a row or two of each series. Those mostly replace
// each other, and a query for scattered devices decodes all of their pages. It returns the newest batches, as long as
// the next is at most growth times as large as those together, or nil.
func PlanNewest(files []File) []File {
	files, starts, rows, _ := batchesOf(files)
	if len(rows) < 2 || rows[len(rows)-1] < newestRowsMin {
		return nil
	}
	from := len(rows) - 1
	for sum := rows[from]; from > 0 && len(rows)-from < batchesMax && rows[from-1] <= growth*sum; {
		from--
		sum += rows[from]
	}
	if from == len(rows)-1 {
		return nil
	}
	return files[starts[from]:]
}

// similar returns the longest range of batches in which none is much larger than the others together, or an empty one.
func similar(rows []int64) (from, to int) {
	for i := range rows {
		var sum, largest int64
		for j := i; j < min(len(rows), i+batchesMax); j++ {
			sum, largest = sum+rows[j], max(largest, rows[j])
			if n := j + 1 - i; n >= batchesMin && n > to-from && largest*growth <= sum {
				from, to = i, j+1
			}
		}
	}
	return from, to
}

// smallest returns the range of batchesMin batches with the fewest rows. It bounds the batches whatever their sizes.
func smallest(rows []int64) (from, to int) {
	var least int64
	for i := 0; i+batchesMin <= len(rows); i++ {
		var sum int64
		for _, n := range rows[i : i+batchesMin] {
			sum += n
		}
		if i == 0 || sum < least {
			from, least = i, sum
		}
	}
	return from, from + batchesMin
}
