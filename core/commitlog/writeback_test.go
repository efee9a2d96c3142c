package commitlog

import (
	"errors"
	"testing"

	"sluice/core/vfs"
)

// A log that has given up its cached pages reads them from the disk, so it must not trust them as its own.
func TestOnlyAnUnreadFollowerGivesUpItsPages(t *testing.T) {
	for name, c := range map[string]struct{ follows, read, givenUp bool }{
		"leader":                 {},
		"follower":               {follows: true, givenUp: true},
		"follower with a reader": {follows: true, read: true},
	} {
		t.Run(name, func(t *testing.T) {
			mem := vfs.NewMem()
			l, err := Open(mem, "log", Config{Follows: func() bool { return c.follows }})
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			const largeBatch = 100 << 10
			for range 3 * writeBackBytes / largeBatch {
				if offset := mustAppend(t, l, big(largeBatch, 1)); c.read {
					readOne(t, l, offset)
				}
			}
			flip(t, mem, l.path(0, dataSuffix), 1000, 1)
			chunk, err := l.Read(0, 1, l.End())
			chunk.Release()
			if errors.Is(err, ErrCorrupt) != c.givenUp {
				t.Errorf("reading the first batch: %v", err)
			}
		})
	}
}
