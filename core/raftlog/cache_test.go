package raftlog

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"sluice/core/vfs"
)

func TestCacheKeepsOnlyRecentEntries(t *testing.T) {
	for size, want := range map[int]struct{ least, most int }{1 << 10: {50, 50}, 100 << 10: {10, 20}} {
		synctest.Test(t, func(t *testing.T) {
			s := mustOpen(t, vfs.NewMem(), Options{})
			for i := range uint64(50) {
				if err := s.StoreLog(&raft.Log{Index: i + 1, Term: 1, Data: make([]byte, size)}); err != nil {
					t.Fatal(err)
				}
				time.Sleep(cacheAge / 10)
			}
			if n := len(s.mu.cache.entries) - s.mu.cache.head; n < want.least || n > want.most {
				t.Errorf("%d entries of %d bytes are cached, want %v", n, size, want)
			}
			var first raft.Log
			if err := s.GetLog(1, &first); err != nil || len(first.Data) != size {
				t.Errorf("the first entry has %d bytes, error %v", len(first.Data), err)
			}
		})
	}
}
