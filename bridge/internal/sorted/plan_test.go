package sorted

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// partition follows Plan, with batches of two files. It counts the rows that merges write.
type partition struct {
	*testing.T
	files              []File
	sequence           int64
	written, rewritten int64
}

func (p *partition) put(sequence, rows int64) {
	p.files = append(p.files, File{Sequence: sequence, Rows: rows / 2}, File{Sequence: sequence, Rows: rows - rows/2})
}

func (p *partition) add(rows int64) {
	p.sequence++
	p.put(p.sequence, rows)
	p.written += rows
}

// settle returns the number of batches that remain.
func (p *partition) settle(closed bool) int {
	for inputs := Plan(p.files, closed); inputs != nil; inputs = Plan(p.files, closed) {
		first, last, before, rows := inputs[0].Sequence, inputs[len(inputs)-1].Sequence, len(p.files), int64(0)
		p.files = slices.DeleteFunc(p.files, func(f File) bool { return f.Sequence >= first && f.Sequence <= last })
		if first == last || before-len(p.files) != len(inputs) || len(inputs) > 2*batchesMax {
			p.Fatalf("%v are not a few whole, adjacent batches", inputs)
		}
		for _, f := range inputs {
			rows += f.Rows
		}
		p.put(last, rows)
		p.rewritten += rows
	}
	return len(p.files) / 2
}

func TestADayIsRewrittenFewTimesAndEndsAsOneBatch(t *testing.T) {
	for _, c := range []struct{ flushes, batchesMax, rewritesMax int }{{288, 17, 4}, {2880, 23, 6}} {
		p := partition{T: t}
		rng := rand.New(rand.NewPCG(1, 1))
		most := 0
		for range c.flushes {
			p.add(2_400_000 + rng.Int64N(200_000))
			most = max(most, p.settle(false))
		}
		left := p.settle(true)
		if rewrites := float64(p.rewritten) / float64(p.written); left != 1 || most > c.batchesMax ||
			rewrites > float64(c.rewritesMax) {
			t.Errorf("%d flushes: up to %d batches, %d at the end, %.1f rewrites", c.flushes, most, left, rewrites)
		}
	}
}

func TestLateRowsDoNotRewriteALargeDay(t *testing.T) {
	p := partition{T: t}
	p.add(700_000_000)
	for range 1000 {
		if p.add(10); p.settle(true) > 20 || p.rewritten > 100_000 {
			t.Fatalf("%d files, %d rows rewritten", len(p.files), p.rewritten)
		}
	}
}

func TestABacklogOfAnySizesIsMerged(t *testing.T) {
	p := partition{T: t}
	rng := rand.New(rand.NewPCG(1, 1))
	for range 200 {
		p.add(2 << rng.IntN(40))
	}
	if left := p.settle(false); left > batchesMax {
		t.Errorf("%d batches remain", left)
	}
}

func TestTheNewestBatchesAreMergedWhileTheyAreSimilar(t *testing.T) {
	const n = newestRowsMin
	for _, c := range []struct {
		rows   []int64
		merged int
	}{
		{nil, 0}, {[]int64{n}, 0}, {[]int64{n - 1, n - 1}, 0}, {[]int64{n, n}, 2}, {[]int64{4 * n, n}, 2},
		{[]int64{4*n + 1, n}, 0}, {[]int64{80 * n, 12 * n, 2 * n, n}, 3},
		{slices.Repeat([]int64{n}, 2*batchesMax), batchesMax},
	} {
		var files []File
		for i, rows := range c.rows {
			files = append(files, File{Sequence: int64(i), Rows: rows})
		}
		if got := PlanNewest(files); !slices.Equal(got, files[len(files)-c.merged:]) {
			t.Errorf("%v: merged %d batches, want the last %d", c.rows, len(got), c.merged)
		}
	}
}
