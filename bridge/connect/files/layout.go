package files

import (
	"bufio"
	"encoding/binary"
	"io"
	"iter"
	"unique"

	"github.com/parquet-go/parquet-go"

	"sluice/core/serde"
)

const (
	// rowGroupBytes limits the memory that writing a Parquet file takes. It applies to the encoded rows.
	rowGroupBytes = 8 << 20
	// rowsPerWrite spreads the writer's cost per call and column. A row of largeRowBytes is written at once.
	rowsPerWrite  = 64
	largeRowBytes = 4 << 10
	// pageBytes is the buffer of a column. All columns together get at most pagesBytes, for schemas with thousands.
	pageBytes  = 64 << 10
	pagesBytes = 4 << 20
)

// layout is the format of a file together with its columns.
type layout struct {
	suffix string
	head   string // the first line of a text file

	// These are set for Parquet.
	schema  *parquet.Schema
	kinds   []parquet.Kind        // of the leaf columns
	columns unique.Handle[string] // equal for layouts that can share a file
	fields  []serde.Field         // of a record's schema, with their own names and stored types
	record  string                // the name of that schema's record or message, if it is known
	options []parquet.WriterOption
}

func parquetLayout(schema *parquet.Schema) *layout {
	l := &layout{suffix: parquetSuffix, schema: schema, columns: unique.Make(schema.String())}
	for _, path := range schema.Columns() {
		leaf, _ := schema.Lookup(path...) // the path is the schema's own
		l.kinds = append(l.kinds, leaf.Node.Type().Kind())
	}
	return l
}

// encodeRow returns the form in which a Parquet row is buffered. The values must be sorted by column. Each is a varint
// with its levels and a bit for "not null", followed by its length and bytes unless it is null.
func encodeRow(values parquet.Row) []byte {
	var scratch [64]byte
	data := make([]byte, 0, 8*len(values))
	for _, v := range values {
		levels := uint64(v.RepetitionLevel()<<9 | v.DefinitionLevel()<<1)
		if v.IsNull() {
			data = binary.AppendUvarint(data, levels)
			continue
		}
		bytes := v.AppendBytes(scratch[:0])
		data = append(binary.AppendUvarint(binary.AppendUvarint(data, levels|1), uint64(len(bytes))), bytes...)
	}
	return data
}

// decodeRow appends the values of an encoded row. Only the first value of a column has the repetition level 0.
func (l *layout) decodeRow(values parquet.Row, data []byte) parquet.Row {
	for column := -1; len(data) > 0; {
		levels, n := binary.Uvarint(data)
		repetition, definition := int(levels>>9), int(levels>>1&0xff)
		if data = data[n:]; repetition == 0 {
			column++
		}
		v := parquet.NullValue()
		if levels&1 != 0 {
			var bytes []byte
			bytes, data = cutSized(data)
			v = l.kinds[column].Value(bytes)
		}
		values = append(values, v.Level(repetition, definition, column))
	}
	return values
}

// write writes a file with these rows.
func (l *layout) write(w io.Writer, rows iter.Seq[[]byte]) error {
	if l.schema != nil {
		return l.writeParquet(w, rows)
	}
	text := bufio.NewWriter(w) // it keeps its first error for Flush
	_, _ = text.WriteString(l.head)
	for line := range rows {
		_, _ = text.Write(line)
	}
	return text.Flush()
}

func (l *layout) writeParquet(to io.Writer, rows iter.Seq[[]byte]) error {
	w := parquet.NewWriter(to, append([]parquet.WriterOption{l.schema, parquet.Compression(&parquet.Zstd),
		parquet.PageBufferSize(min(pageBytes, pagesBytes/len(l.kinds)))}, l.options...)...)
	group, n, size := make([]parquet.Row, rowsPerWrite), 0, 0
	for data := range rows {
		group[n] = l.decodeRow(group[n][:0], data)
		if n, size = n+1, size+len(data); n < len(group) && size < rowGroupBytes && len(data) < largeRowBytes {
			continue
		}
		_, err := w.WriteRows(group[:n])
		if len(data) >= largeRowBytes {
			group[n-1] = nil // frees its values
		}
		if n = 0; size >= rowGroupBytes && err == nil {
			size, err = 0, w.Flush()
		}
		if err != nil {
			return err
		}
	}
	if _, err := w.WriteRows(group[:n]); err != nil {
		return err
	}
	return w.Close()
}
