//go:build e2e

package e2e

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice/core/objstore"
	"sluice/core/serde"
	"sluice/core/serde/avro"
	"sluice/core/vfs"
)

func icebergSink(t *testing.T) sinkUnderTest {
	dir := filepath.Join(t.TempDir(), "lake")
	return sinkUnderTest{
		section: fmt.Sprintf("iceberg: {location: %q, flushInterval: 100ms}", dir),
		read: func() (entries []string, err error) {
			files, err := icebergFiles(dir + "/" + contractTopic)
			for _, data := range files {
				more, invalid := parquetEntries(data)
				entries, err = append(entries, more...), errors.Join(err, invalid)
			}
			return entries, err
		},
		faults: map[string]func() func(){
			"denied": readOnly(t, dir), // the files are written, but cannot be committed
			"down":   readOnly(t, dir+"/"+contractTopic+"/data"),
		},
		snapshot: func() func() {
			store, err := objstore.Open(vfs.OS, dir, os.Getenv)
			pointer, failure := os.ReadFile(dir + "/pointer.json")
			noError(t, err, failure)
			return func() {
				wait(t, "the pointer is restored between two merges", func() error {
					_, version, err := store.Load(t.Context(), "pointer.json")
					return errors.Join(err, store.Swap(t.Context(), "pointer.json", pointer, version))
				})
				noError(t, os.Remove(dir+"/"+contractTopic+"/metadata/version-hint.text")) // it names a later version
			}
		},
	}
}

// icebergFiles returns the data files of a table in a directory. It finds them as any reader without a catalog does.
func icebergFiles(table string) (files [][]byte, err error) {
	version, err := os.ReadFile(table + "/metadata/version-hint.text")
	if err != nil {
		return nil, err
	}
	var metadata struct {
		Snapshots []struct {
			List string `json:"manifest-list"`
		}
	}
	text, err := os.ReadFile(fmt.Sprintf("%s/metadata/v%s.metadata.json", table, version))
	if err = errors.Join(err, json.Unmarshal(text, &metadata)); err != nil || len(metadata.Snapshots) == 0 {
		return nil, err
	}
	manifests, err := avroStrings(metadata.Snapshots[len(metadata.Snapshots)-1].List, "manifest_path")
	for _, manifest := range manifests {
		names, failure := avroStrings(manifest, "data_file.file_path")
		for _, name := range names {
			data, missing := os.ReadFile(name)
			files, failure = append(files, data), errors.Join(failure, missing)
		}
		err = errors.Join(err, failure)
	}
	return files, err
}

// avroStrings returns one field of all records in an Avro container file with the codec deflate.
func avroStrings(name, path string) (values []string, err error) {
	const magicBytes, syncBytes = 4, 16
	rest, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	long := func() int64 { n, size := binary.Varint(rest); rest = rest[size:]; return n }
	take := func(n int64) (data []byte) { data, rest = rest[:n], rest[n:]; return data }
	header := map[string]string{}
	take(magicBytes)
	for range long() {
		key := string(take(long()))
		header[key] = string(take(long()))
	}
	schema, err := avro.Parse(`{"type":"array","items":`+header["avro.schema"]+`}`, nil)
	for take(1 + syncBytes); err == nil && len(rest) > 0; take(syncBytes) {
		count := binary.AppendVarint(nil, long())
		block, failure := io.ReadAll(flate.NewReader(bytes.NewReader(take(long()))))
		records, invalid := schema.Decode(append(append(count, block...), 0))
		if err = errors.Join(failure, invalid); err != nil {
			break
		}
		for _, v := range records.Data.([]any) {
			for member := range strings.SplitSeq(path, ".") {
				v, _ = v.(serde.Object).Get(member)
			}
			values = append(values, v.(string))
		}
	}
	return values, err
}
