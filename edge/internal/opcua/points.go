package opcua

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/gopcua/opcua/ua"

	"sluice/core/payload"
	"sluice/core/payload/devicelist"
	"sluice/edge/internal/cell"
)

const (
	// pointsMax is more than the largest controllers allow as monitored items.
	// Limit: Points of one OPC UA server.
	pointsMax = 100_000
	// pointNameBytesMax leaves room for the index of an array's element.
	pointNameBytesMax = payload.NameBytesMax - 8
)

// columns of a point list. The gateway ignores type and access, which Browse writes for the reader.
var columns = []string{"name", "node", "type", "access", "unit", "states", "writable", "min", "max"}

// point is a row of a point list.
type point struct {
	name, node, unit string
	states           cell.States
	writable         bool
	min, max         payload.Value // of kind None if not set
}

// pointList is immutable.
type pointList struct {
	points []point
	sum    uint64 // of the file
}

// CheckFiles reads the point lists that exist.
func CheckFiles(servers []Server) error {
	for i, s := range servers {
		if _, err := loadPoints(s.Points); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("opcua[%d].points: %w", i, err)
		}
	}
	return nil
}

func loadPoints(file string) (*pointList, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	points, err := parsePoints(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return &pointList{points, hashText(hashSeed, string(data))}, nil
}

// parsePoints also accepts the encodings and separators that spreadsheets use.
func parsePoints(data []byte) (points []point, err error) {
	if bytes.HasPrefix(data, []byte("PK\x03\x04")) {
		return nil, errors.New("the file is a spreadsheet: save it as CSV")
	}
	text := devicelist.DecodeText(data)
	r := csv.NewReader(strings.NewReader(text))
	r.Comment, r.FieldsPerRecord, r.Comma = '#', -1, separatorOf(text)
	header, err := readHeader(r)
	if err != nil {
		return nil, err
	}
	for names := map[string]bool{}; ; {
		row, err := r.Read()
		switch {
		case errors.Is(err, io.EOF) && len(points) == 0:
			return nil, errors.New("the list has no points")
		case errors.Is(err, io.EOF):
			return points, nil
		case err != nil:
			return nil, err
		case strings.TrimSpace(strings.Join(row, "")) == "":
			continue
		case len(points) == pointsMax:
			return nil, fmt.Errorf("the list has more than %d points: split it between several entries", pointsMax)
		}
		p, err := parsePoint(header, row, r.Comma == ';')
		if err == nil && names[p.name] {
			err = fmt.Errorf("name: %q is used twice", p.name)
		}
		if err != nil {
			line, _ := r.FieldPos(0)
			return nil, fmt.Errorf("line %d: %w", line, err)
		}
		points, names[p.name] = append(points, p), true
	}
}

// separatorOf returns the first separator outside comments, which is that of the header.
func separatorOf(text string) rune {
	for line := range strings.Lines(text) {
		if i := strings.IndexAny(line, ",;\t"); i >= 0 && line[0] != '#' {
			return rune(line[i])
		}
	}
	return ','
}

// readHeader rejects unknown columns, because a misspelt max would remove the bound of a write.
func readHeader(r *csv.Reader) ([]string, error) {
	header, err := r.Read()
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	for i, name := range header {
		header[i] = strings.ToLower(strings.TrimSpace(name))
		if header[i] == "" || header[i] == "description" {
			continue
		}
		if !slices.Contains(columns, header[i]) || slices.Contains(header[:i], header[i]) {
			return nil, fmt.Errorf("column %q is unknown or repeated: the columns are %s and description",
				payload.Abbreviate(name), strings.Join(columns, ", "))
		}
	}
	if !slices.Contains(header, "name") || !slices.Contains(header, "node") {
		return nil, errors.New("the first line must name the columns, among them name and node")
	}
	return header, nil
}

func parsePoint(header, row []string, semicolons bool) (p point, err error) {
	if len(row) > len(header) {
		return p, fmt.Errorf("%d fields for %d columns: quote a field that contains the separator",
			len(row), len(header))
	}
	for i, text := range row {
		if text = strings.TrimSpace(text); text != "" {
			if err := p.set(header[i], text, semicolons); err != nil {
				return p, fmt.Errorf("%s: %q: %w", cmp.Or(header[i], "column"), payload.Abbreviate(text), err)
			}
		}
	}
	switch {
	case p.name == "" || p.node == "":
		return p, errors.New("name and node are required")
	case p.min.Kind() != payload.None && p.max.Kind() != payload.None && compare(p.min, p.max) > 0:
		return p, fmt.Errorf("min: %s is greater than max", p.min)
	}
	return p, nil
}

func (p *point) set(column, text string, semicolons bool) (err error) {
	switch column {
	case "":
		err = errors.New("its column needs a title")
	case "name":
		p.name, err = text, checkText(text, pointNameBytesMax)
	case "unit":
		p.unit, err = text, checkText(text, payload.UnitBytesMax)
	case "node":
		p.node = text
		_, err = resolve(text, nil)
	case "states":
		p.states, err = cell.ParseStates(text)
	case "writable":
		p.writable, err = cell.Flag(text)
	case "min":
		p.min, err = cell.Number(text, semicolons)
	case "max":
		p.max, err = cell.Number(text, semicolons)
	}
	return err
}

func checkText(text string, bytesMax int) error {
	if len(text) > bytesMax || text != payload.CleanText(text) {
		return fmt.Errorf("must be at most %d bytes of UTF-8 text", bytesMax)
	}
	return nil
}

var errNodeID = errors.New("must be a node id such as ns=2;s=Speed, ns=2;i=1001 or nsu=urn:vendor;s=Speed")

// resolve parses a node id. A namespace URI that the server lacks gets an index that it lacks too, so that the server
// rejects the node like any other unknown one.
func resolve(text string, namespaces []string) (*ua.NodeID, error) {
	namespace, identifier := "ns=0", text
	if strings.HasPrefix(text, "ns") {
		namespace, identifier, _ = strings.Cut(text, ";")
	}
	if uri, ok := strings.CutPrefix(namespace, "nsu="); ok {
		i := slices.Index(namespaces, uri)
		if plain, err := url.PathUnescape(uri); i < 0 && err == nil {
			i = slices.Index(namespaces, plain)
		}
		if i < 0 {
			i = math.MaxUint16
		}
		namespace = "ns=" + strconv.Itoa(i)
	}
	if len(identifier) < 3 || identifier[1] != '=' || !strings.Contains("isgb", identifier[:1]) {
		return nil, errNodeID
	}
	node, err := ua.ParseNodeID(namespace + ";" + replaceEnd(identifier, "%20", " ", "%2520", "%20"))
	if err != nil {
		return nil, errNodeID
	}
	return node, nil
}

// nodeText names a node's namespace by its URI, because the index can change when the server restarts.
func nodeText(node *ua.NodeID, namespaces []string) string {
	text, i := replaceEnd(node.String(), " ", "%20", "%20", "%2520"), int(node.Namespace())
	if i == 0 || i >= len(namespaces) {
		return text
	}
	_, identifier, _ := strings.Cut(text, ";")
	return "nsu=" + strings.NewReplacer("%", "%25", ";", "%3B").Replace(namespaces[i]) + ";" + identifier
}

// replaceEnd applies the first pair of an old and a new suffix that matches. Cells are trimmed, so the space at the end
// of a node id is written as %20.
func replaceEnd(text string, pairs ...string) string {
	for pair := range slices.Chunk(pairs, 2) {
		if rest, ok := strings.CutSuffix(text, pair[0]); ok {
			return rest + pair[1]
		}
	}
	return text
}
