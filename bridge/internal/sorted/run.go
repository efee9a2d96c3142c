package sorted

import (
	"math"
	"math/bits"
	"slices"
)

// Row is one row without its series. A column that was not set since Reset is null.
type Row struct {
	Time int64

	has, texts uint32 // masks of columns
	values     [columnsMax]uint64
	words      [columnsMax]string
}

// Reset sets the time and makes all columns null.
func (r *Row) Reset(time int64) { r.Time, r.has, r.texts = time, 0, 0 }

func (r *Row) set(col int, v uint64) {
	r.has |= 1 << col
	r.values[col] = v
}

// SetFloat sets a column of the type Float.
func (r *Row) SetFloat(col int, v float64) { r.set(col, math.Float64bits(v)) }

// SetInt sets a column of the type Int or Time.
func (r *Row) SetInt(col int, v int64) { r.set(col, uint64(v)) }

// SetBool sets a column of the type Bool.
func (r *Row) SetBool(col int, v bool) {
	r.set(col, 0)
	if v {
		r.values[col] = 1
	}
}

// SetText sets a column of the type Text.
func (r *Row) SetText(col int, v string) {
	r.has |= 1 << col
	r.texts |= 1 << col
	r.words[col] = v
}

// Run holds rows of one series in time order, by column. The zero Run is empty. Reading a null gives the zero value.
type Run struct {
	Measure, Device string
	Times           []int64

	has []uint32 // for each row, the mask of the columns that are not null
	// used is the mask of the columns that have an element for each row. The others are null throughout, and cost
	// nothing. An element of a column in texts is an index into words.
	used, texts uint32
	columns     [columnsMax][]uint64
	words       []string
	wordBytes   int
}

// Len returns the number of rows.
func (r *Run) Len() int { return len(r.Times) }

// Reset empties the run, keeps its memory, and sets its series.
func (r *Run) Reset(measure, device string) {
	r.Measure, r.Device = measure, device
	r.Times, r.has, r.words = r.Times[:0], r.has[:0], r.words[:0]
	r.used, r.texts, r.wordBytes = 0, 0, 0
}

// Any returns false only if the column is null in all rows.
func (r *Run) Any(col int) bool { return r.used>>col&1 != 0 }

// Has reports whether the column of row i is not null.
func (r *Run) Has(col, i int) bool { return r.has[i]>>col&1 != 0 }

func (r *Run) value(col, i int) uint64 {
	if !r.Has(col, i) {
		return 0
	}
	return r.columns[col][i]
}

// Float returns a column of the type Float.
func (r *Run) Float(col, i int) float64 { return math.Float64frombits(r.value(col, i)) }

// Int returns a column of the type Int or Time.
func (r *Run) Int(col, i int) int64 { return int64(r.value(col, i)) }

// Bool returns a column of the type Bool.
func (r *Run) Bool(col, i int) bool { return r.value(col, i) != 0 }

// Text returns a column of the type Text.
func (r *Run) Text(col, i int) string {
	if !r.Has(col, i) {
		return ""
	}
	return r.words[r.columns[col][i]]
}

func (r *Run) set(col, i int, v uint64) {
	r.use(1<<col, 0)
	r.has[i] |= 1 << col
	r.columns[col][i] = v
}

// SetFloat changes a column of the type Float.
func (r *Run) SetFloat(col, i int, v float64) { r.set(col, i, math.Float64bits(v)) }

// SetInt changes a column of the type Int or Time.
func (r *Run) SetInt(col, i int, v int64) { r.set(col, i, uint64(v)) }

// SetNull makes some columns of row i null.
func (r *Run) SetNull(i int, columns ...int) {
	for _, col := range columns {
		r.has[i] &^= 1 << col
	}
}

// SetText changes a column of the type Text.
func (r *Run) SetText(col, i int, v string) {
	r.use(1<<col, 1<<col)
	r.set(col, i, r.word(col, i, v))
}

// Alike reports whether all rows have nulls in the same columns, and the same texts. It may miss equal texts.
func (r *Run) Alike() bool {
	if len(r.has) == 0 || slices.ContainsFunc(r.has, func(has uint32) bool { return has != r.has[0] }) {
		return false
	}
	for m := r.has[0] & r.texts; m != 0; m &= m - 1 {
		column := r.columns[bits.TrailingZeros32(m)]
		if slices.ContainsFunc(column, func(word uint64) bool { return word != column[0] }) {
			return false
		}
	}
	return true
}

// Row copies row i to row.
func (r *Run) Row(i int, row *Row) {
	row.Time, row.has, row.texts = r.Times[i], r.has[i], r.has[i]&r.texts
	for m := row.has; m != 0; m &= m - 1 {
		col := bits.TrailingZeros32(m)
		row.values[col] = r.columns[col][i]
		if row.texts>>col&1 != 0 {
			row.words[col] = r.words[row.values[col]]
		}
	}
}

// Append adds a row, which must not be earlier than the last one.
func (r *Run) Append(row *Row) {
	n := r.Len()
	r.use(row.has, row.texts)
	for m := r.used; m != 0; m &= m - 1 {
		col := bits.TrailingZeros32(m)
		v := row.values[col]
		if row.texts>>col&1 != 0 {
			v = r.word(col, n, row.words[col])
		}
		r.columns[col] = append(r.columns[col], v)
	}
	r.Times, r.has = append(r.Times, row.Time), append(r.has, row.has)
}

// Filter removes the rows for which keep returns false. keep may read only the row that it is asked about.
func (r *Run) Filter(keep func(i int) bool) {
	n := 0
	for i := range r.Times {
		if !keep(i) {
			continue
		}
		r.Times[n], r.has[n] = r.Times[i], r.has[i]
		for m := r.has[i]; m != 0; m &= m - 1 {
			column := r.columns[bits.TrailingZeros32(m)]
			column[n] = column[i]
		}
		n++
	}
	r.Times, r.has = r.Times[:n], r.has[:n]
	for m := r.used; m != 0; m &= m - 1 {
		col := bits.TrailingZeros32(m)
		r.columns[col] = r.columns[col][:n]
	}
}

// use gives the columns of a mask an element for each row.
func (r *Run) use(mask, texts uint32) {
	for m := mask &^ r.used; m != 0; m &= m - 1 {
		col := bits.TrailingZeros32(m)
		r.columns[col] = resize(r.columns[col], r.Len())
	}
	r.used |= mask
	r.texts |= texts
}

// word returns the index of a text for row i. Most texts, such as units, repeat that of the row before.
func (r *Run) word(col, i int, text string) uint64 {
	if i > 0 && r.Has(col, i-1) && r.words[r.columns[col][i-1]] == text {
		return r.columns[col][i-1]
	}
	r.words = append(r.words, text)
	r.wordBytes += len(text)
	return uint64(len(r.words) - 1)
}

// appendRows adds the rows [from, to) of src.
func (r *Run) appendRows(src *Run, from, to int) {
	n := r.Len()
	r.use(src.used, src.texts)
	r.Times, r.has = append(r.Times, src.Times[from:to]...), append(r.has, src.has[from:to]...)
	for m := r.used; m != 0; m &= m - 1 {
		col := bits.TrailingZeros32(m)
		if !src.Any(col) {
			r.columns[col] = resize(r.columns[col], r.Len())
			continue
		}
		r.columns[col] = append(r.columns[col], src.columns[col][from:to]...)
		if src.texts>>col&1 != 0 {
			r.adoptWords(col, n, src.words)
		}
	}
}

// adoptWords translates the elements of a column, from a row on, from indexes into words to the run's own.
func (r *Run) adoptWords(col, from int, words []string) {
	column := r.columns[col]
	theirs, ours := uint64(math.MaxUint64), uint64(0)
	for i := from; i < len(column); i++ {
		if !r.Has(col, i) {
			continue
		}
		if column[i] != theirs {
			theirs, ours = column[i], r.word(col, i, words[column[i]])
		}
		column[i] = ours
	}
}

// resize returns s with the length n. Elements that it adds have any value.
func resize[T any](s []T, n int) []T {
	if n > cap(s) {
		s = slices.Grow(s, n-len(s))
	}
	return s[:n]
}
