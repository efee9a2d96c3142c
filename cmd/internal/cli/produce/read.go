package produce

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/hint"
)

// lineBytesMax is the longest line that produce reads: the largest batch a topic can take is smaller.
const lineBytesMax = 100 << 20

// recordsAhead limits unacknowledged records. It is enough small records to fill the next batches during an fsync.
const recordsAhead = 500_000

// inputPosition is the location of a record in the input.
type inputPosition struct {
	file  string // empty for standard input
	line  int    // 0 for a whole file
	bytes int
	blank bool // the line has only white space
}

func (p inputPosition) String() string {
	switch {
	case p.line == 0 && p.file == "":
		return "standard input"
	case p.line == 0:
		return p.file
	case p.file == "":
		return fmt.Sprintf("line %d", p.line)
	}
	return fmt.Sprintf("%s line %d", p.file, p.line)
}

func (o *produce) read(c *cobra.Command, files []string, each func(*kgo.Record, inputPosition) error) error {
	if each = o.encoding(each); len(files) == 0 {
		return o.readOne(c.InOrStdin(), "", each)
	}
	for _, name := range files {
		if name == "-" {
			if err := o.readOne(c.InOrStdin(), "", each); err != nil {
				return err
			}
			continue
		}
		file, err := os.Open(name)
		if err != nil {
			return err
		}
		err = o.readOne(file, name, each)
		file.Close()
		if err != nil {
			return err
		}
	}
	return nil
}

func (o *produce) readOne(in io.Reader, name string, each func(*kgo.Record, inputPosition) error) error {
	at := inputPosition{file: name}
	if o.whole {
		all, err := io.ReadAll(io.LimitReader(in, lineBytesMax+1))
		if err != nil {
			return err
		}
		if at.bytes = len(all); at.bytes > lineBytesMax {
			return fmt.Errorf("%v exceeds the limit of %d bytes", at, lineBytesMax)
		}
		return each(o.record(all), at)
	}
	lines := bufio.NewScanner(in)
	lines.Buffer(make([]byte, 64<<10), lineBytesMax)
	if o.delimiter != "\n" {
		lines.Split(splitAt([]byte(o.delimiter)))
	}
	for at.line = 1; lines.Scan(); at.line++ {
		at.bytes, at.blank = len(lines.Bytes()), len(bytes.TrimSpace(lines.Bytes())) == 0
		r := o.record(bytes.Clone(lines.Bytes()))
		if o.json {
			line := bytes.TrimSpace(bytes.TrimPrefix(lines.Bytes(), []byte(ByteOrderMark)))
			if len(line) == 0 {
				continue
			}
			var err error
			if r, err = o.jsonRecord(line); err != nil {
				return hint.With(fmt.Errorf("%v: read record: %w", at, err), JSONHint)
			}
		}
		if err := each(r, at); err != nil {
			return err
		}
	}
	if errors.Is(lines.Err(), bufio.ErrTooLong) {
		return fmt.Errorf("%v exceeds the limit of %d bytes", at, lineBytesMax)
	}
	return lines.Err()
}

// splitAt is bufio.ScanLines for another delimiter.
func splitAt(delimiter []byte) bufio.SplitFunc {
	return func(data []byte, atEOF bool) (int, []byte, error) {
		if i := bytes.Index(data, delimiter); i >= 0 {
			return i + len(delimiter), data[:i], nil
		}
		if atEOF && len(data) > 0 {
			return len(data), data, nil
		}
		return 0, nil, nil
	}
}

// record makes a record of one line.
func (o *produce) record(line []byte) *kgo.Record {
	r := &kgo.Record{Value: line, Partition: o.partition}
	if o.key != "" {
		r.Key = []byte(o.key)
	}
	if o.separator != "" {
		if key, value, ok := bytes.Cut(line, []byte(o.separator)); ok {
			r.Key, r.Value = key, value
		}
	}
	if o.null && len(r.Value) == 0 {
		r.Value = nil
	}
	return r
}
