package schema

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"sluice/cmd/internal/cli"
)

// fileFlags describe a schema in a file.
type fileFlags struct {
	kind       string
	references []string
}

func (f *fileFlags) add(c *cobra.Command) {
	c.Flags().StringVar(&f.kind, "type", "",
		"schema type: avro, protobuf or json (JSON Schema); by default taken from the file's extension: .avsc, "+
			".proto or .json")
	c.Flags().StringArrayVar(&f.references, "reference", nil,
		"a registered schema that this one imports, as NAME=SUBJECT:VERSION; repeatable")
}

func (f *fileFlags) read(c *cobra.Command, file string) (s sr.Schema, err error) {
	if s.References, err = parseReferences(c, f.references); err != nil {
		return s, err
	}
	if s.Schema, err = readText(c, file); err != nil {
		return s, err
	}
	kind := strings.ToLower(f.kind)
	if kind == "" {
		kind = strings.ToLower(filepath.Ext(file))
	}
	if kind == ".json" && isAvroRecord(s.Schema) {
		kind = "avro"
	}
	var ok bool
	s.Type, ok = map[string]sr.SchemaType{
		"avro": sr.TypeAvro, ".avsc": sr.TypeAvro, "protobuf": sr.TypeProtobuf, ".proto": sr.TypeProtobuf,
		"json": sr.TypeJSON, ".json": sr.TypeJSON,
	}[kind]
	if !ok {
		return s, cli.Usagef(c, "unknown schema type for %s: use --type avro, protobuf or json", file)
	}
	return s, nil
}

// isAvroRecord recognizes the Avro schemas that people save as .json. JSON Schema has no type record.
func isAvroRecord(text string) bool {
	var s struct{ Type any }
	return json.Unmarshal([]byte(text), &s) == nil && s.Type == "record"
}

// readText reads a file, or standard input for "-", in UTF-8 or, with a byte order mark, in UTF-16.
func readText(c *cobra.Command, file string) (string, error) {
	var data []byte
	var err error
	if file == "-" {
		data, err = io.ReadAll(c.InOrStdin())
	} else {
		data, err = os.ReadFile(file)
	}
	if err != nil {
		return "", err
	}
	if data, _, err = transform.Bytes(unicode.BOMOverride(transform.Nop), data); err != nil || !utf8.Valid(data) {
		return "", fmt.Errorf("read %s: it is not UTF-8 text: save it as UTF-8", file)
	}
	return strings.ReplaceAll(string(data), "\r\n", "\n"), nil
}
