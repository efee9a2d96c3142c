package load

import (
	"bytes"
	"cmp"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"iter"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"sluice/bridge/internal/sheet"
)

// chunkBytesMax limits the memory for the pages and dictionaries of a row group of a Parquet file.
// Limit: Bytes of a row group of an imported Parquet file after decompression.
const chunkBytesMax = 256 << 20

// readRows reads a table from rows that are not text.
func (f *file) readRows(ctx context.Context, rows iter.Seq2[[]string, error], o Options) error {
	next, stop := iter.Pull2(rows)
	defer stop()
	in := &rowText{next: next}
	in.w = csv.NewWriter(&in.text)
	in.w.Comma, o.Separator, o.Encoding = '\t', "\t", "utf-8"
	return f.readTable(&limited{ctx, in, textBytesMax}, o)
}

// rowText writes rows as lines.
type rowText struct {
	next func() ([]string, error, bool)
	w    *csv.Writer
	text bytes.Buffer
}

func (r *rowText) Read(p []byte) (int, error) {
	for r.text.Len() < len(p) {
		row, err, more := r.next()
		if err != nil {
			return 0, err
		} else if !more {
			break
		}
		_ = r.w.Write(row) // a buffer takes everything
		r.w.Flush()
	}
	return r.text.Read(p)
}

func (f *file) readWorkbook(ctx context.Context, data []byte) error {
	book, err := sheet.OpenWorkbook(bytes.NewReader(data), int64(len(data)), textBytesMax)
	if err != nil {
		return err
	}
	sheets := book.Sheets()
	i := slices.Index(sheets, cmp.Or(f.o.Sheet, sheets[0]))
	if i < 0 {
		return fmt.Errorf("the workbook has no sheet %q: use one of %s", f.o.Sheet, listOf(sheets))
	}
	f.report.Format, f.report.Sheet = "XLSX", sheets[i]
	if f.o.Sheet == "" {
		f.report.note(noteSheets, len(sheets)-1, listOf(sheets[1:]))
	}
	err = f.readRows(ctx, func(yield func([]string, error) bool) {
		line := 1
		for row, err := range book.Rows(i) {
			for ; line < row.Number; line++ { // so that errors have the row's number
				if !yield(nil, nil) {
					return
				}
			}
			line++
			if !yield(row.Cells, err) {
				return
			}
		}
	}, f.o)
	if err != nil && len(sheets) > 1 {
		return fmt.Errorf("sheet %q (--sheet selects one of %s): %w", sheets[i], listOf(sheets), err)
	}
	return err
}

func (f *file) readParquet(ctx context.Context, data []byte) (err error) {
	defer func() {
		if recover() != nil { // the library panics on some damage
			err = errors.New("the Parquet file is damaged")
		}
	}()
	in, err := parquet.OpenFile(bytes.NewReader(data), int64(len(data)),
		parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true))
	if err != nil {
		return fmt.Errorf("read the Parquet file: %w", err)
	}
	for _, group := range in.Metadata().RowGroups {
		var size int64
		for _, c := range group.Columns {
			size += c.MetaData.TotalUncompressedSize
		}
		if size > chunkBytesMax {
			return fmt.Errorf("the Parquet file has a row group of more than %d MiB: write it with smaller ones",
				chunkBytesMax>>20)
		}
	}
	for _, path := range in.Schema().Columns() {
		if leaf, _ := in.Schema().Lookup(path...); leaf.MaxRepetitionLevel > 0 {
			return fmt.Errorf("column %q of the Parquet file is a list or a map: remove it", path[0])
		}
	}
	f.report.Format = "Parquet"
	o := f.o
	o.Decimal = "point"
	return f.readRows(ctx, parquetRows(in), o)
}

// parquetRows yields the names of the columns, and then their values as text.
func parquetRows(in *parquet.File) iter.Seq2[[]string, error] {
	return func(yield func([]string, error) bool) {
		var titles []string
		var types []format.LogicalTypeValue
		for _, path := range in.Schema().Columns() {
			leaf, _ := in.Schema().Lookup(path...)
			titles = append(titles, strings.Join(path, "."))
			types = append(types, cmp.Or(leaf.Node.Type().LogicalType(), &format.LogicalType{}).Value)
		}
		if !yield(titles, nil) {
			return
		}
		reader := parquet.NewReader(in)
		defer func() { _ = reader.Close() }() // it reads from memory
		rows, cells := make([]parquet.Row, 64), make([]string, len(titles))
		for {
			n, err := reader.ReadRows(rows)
			for _, row := range rows[:n] {
				for _, v := range row {
					cells[v.Column()] = parquetText(v, types[v.Column()])
				}
				if !yield(cells, nil) {
					return
				}
			}
			if err != nil {
				if !errors.Is(err, io.EOF) {
					yield(nil, fmt.Errorf("read the Parquet file: %w", err))
				}
				return
			}
		}
	}
}

func parquetText(v parquet.Value, logical format.LogicalTypeValue) string {
	if v.IsNull() {
		return ""
	}
	const (
		localLayout = "2006-01-02T15:04:05.999999999"
		julianDay   = 2_440_588 // of 1970-01-01
	)
	switch t := logical.(type) {
	case *format.TimestampType:
		at := time.Unix(0, v.Int64()*int64(t.Unit.Value.Duration())).UTC()
		if t.IsAdjustedToUTC {
			return at.Format(time.RFC3339Nano)
		}
		return at.Format(localLayout)
	case *format.DateType:
		return time.Unix(0, 0).UTC().AddDate(0, 0, int(v.Int32())).Format(time.DateOnly)
	case *format.DecimalType:
		return decimalDigits(v) + "e" + strconv.Itoa(-int(t.Scale))
	case *format.IntType:
		if !t.IsSigned && v.Kind() == parquet.Int32 {
			return strconv.FormatUint(uint64(v.Uint32()), 10)
		} else if !t.IsSigned {
			return strconv.FormatUint(v.Uint64(), 10)
		}
	}
	switch v.Kind() {
	case parquet.Int96: // a time, as Spark and Hive write it
		parts := v.Int96()
		day := time.Unix(0, 0).UTC().AddDate(0, 0, int(parts[2])-julianDay)
		return day.Add(time.Duration(parts[1])<<32 | time.Duration(parts[0])).Format(time.RFC3339Nano)
	case parquet.Double:
		return strconv.FormatFloat(v.Double(), 'g', -1, 64)
	}
	return v.String()
}

// decimalDigits returns a decimal without its scale.
func decimalDigits(v parquet.Value) string {
	if v.Kind() == parquet.Int32 || v.Kind() == parquet.Int64 {
		return v.String()
	}
	data := v.ByteArray() // big-endian, in two's complement
	n := new(big.Int).SetBytes(data)
	if len(data) > 0 && data[0] >= 0x80 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(data))))
	}
	return n.String()
}
