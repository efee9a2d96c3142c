package grant

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestCacheKeepsScopesAndVersionsApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cache, built := Cache[int]{Longest: 10 * time.Second}, 0
		get := func(selector string, version int64, want int) {
			t.Helper()
			build := func() int {
				time.Sleep(time.Second)
				built++
				return built
			}
			if got := cache.Get(ScopeOf([]string{selector}), version, build); got != want {
				t.Errorf("got value %d, want %d", got, want)
			}
		}
		get("place=north", 1, 1)
		get("place=south", 1, 2)
		get("place=north", 1, 1)
		get("place=north", 2, 3)
		time.Sleep(cache.Longest)
		get("place=north", 2, 4)
	})
}
