package publish

import (
	"errors"
	"testing"

	"sluice/core/commitlog"
	"sluice/core/record"
	"sluice/core/vfs"
)

// Packed batches count with their unpacked size, and the records stay valid after the read.
func TestReadOfPackedBatchesIsBounded(t *testing.T) {
	log, err := commitlog.Open(vfs.NewMem(), "log", commitlog.Config{})
	if err != nil {
		t.Fatal(err)
	}
	for i := range byte(5) {
		b := record.NewBuilder(record.BuilderOptions{})
		b.Add(0, []byte{i}, make([]byte, readBytes/2), nil)
		if _, err := log.Append(b.BuildPacked(nil), 0); err != nil {
			t.Fatal(err)
		}
	}
	var keys [][]byte
	next, err := read(log, 1, 5, func(_ int64, r record.Record) { keys = append(keys, r.Key) })
	if err = errors.Join(err, log.Close()); err != nil || next != 3 || len(keys) != 2 || keys[0][0] != 1 {
		t.Errorf("read %v up to offset %d, error %v", keys, next, err)
	}
}
