package sheet

import (
	"bufio"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strconv"
)

const (
	// tokenBytesMax limits one tag or text. It has room for the 32,767 characters of a cell, as entities.
	tokenBytesMax = 512 << 10
	// depthMax is several times the nesting of a real part.
	depthMax = 64
)

// errLimit marks the errors of a workbook that is valid but too large.
var errLimit = errors.New("remove what the import does not need, or save the sheet as CSV")

func limitError(format string, args ...any) error {
	return fmt.Errorf("%s, which is the limit: %w", fmt.Sprintf(format, args...), errLimit)
}

// element is a position in a part: the start or the end of an element, or text in it.
type element struct {
	path  []string // local names, from the root
	token xml.Token
}

func (e *element) is(parent, name string) bool {
	n := len(e.path)
	return n >= 2 && e.path[n-1] == name && e.path[n-2] == parent
}

func (e *element) starts(parent, name string) bool {
	_, ok := e.token.(xml.StartElement)
	return ok && e.is(parent, name)
}

func (e *element) ends(parent, name string) bool {
	_, ok := e.token.(xml.EndElement)
	return ok && e.is(parent, name)
}

// value returns text that belongs to the value of a cell or to a shared string. Phonetic hints do not.
func (e *element) value() []byte {
	text, ok := e.token.(xml.CharData)
	if ok && (e.is("c", "v") || e.is("is", "t") || e.is("si", "t") || e.is("r", "t")) {
		return text
	}
	return nil
}

func (e *element) attribute(name string) string {
	start, _ := e.token.(xml.StartElement)
	for _, a := range start.Attr {
		if a.Name.Local == name {
			return a.Value
		}
	}
	return ""
}

// number returns 0 for an attribute that is missing or invalid.
func (e *element) number(name string) int {
	n, err := strconv.Atoi(e.attribute(name))
	if err != nil {
		return 0
	}
	return n
}

// walk calls visit for each token of a part. It holds one token at a time, whatever the part expands to.
func (w *Workbook) walk(name string, bytesMax int64, visit func(*element) error) error {
	file := w.parts[name]
	if file == nil {
		return fs.ErrNotExist
	}
	if file.UncompressedSize64 > uint64(bytesMax) { // package zip fails on a part that is longer than it declares
		return limitError("the workbook's part %.80s expands to more than %d MiB", name, bytesMax>>20)
	}
	part, err := file.Open()
	if err != nil {
		return err
	}
	defer func() { _ = part.Close() }() // it was only read
	limited := &io.LimitedReader{R: part}
	decoder := xml.NewDecoder(bufio.NewReader(limited))
	var e element
	for {
		limited.N = tokenBytesMax
		e.token, err = decoder.RawToken()
		switch {
		case limited.N == 0:
			return limitError("the workbook has a cell or tag of more than %d KiB", tokenBytesMax>>10)
		case errors.Is(err, io.EOF) && len(e.path) == 0:
			return nil
		case err != nil:
			return err
		}
		if start, ok := e.token.(xml.StartElement); ok {
			e.path = append(e.path, start.Name.Local)
		}
		end, isEnd := e.token.(xml.EndElement)
		if len(e.path) > depthMax || isEnd && (len(e.path) == 0 || e.path[len(e.path)-1] != end.Name.Local) {
			return errNoWorkbook
		}
		if err := visit(&e); err != nil {
			return err
		}
		if isEnd {
			e.path = e.path[:len(e.path)-1]
		}
	}
}
