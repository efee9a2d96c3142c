package sim

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

func TestLiveSegments(t *testing.T) {
	files := []string{
		"/data/t-0/00.log", "/data/t-0/00.index", "/data/t-0/07.log", "/data/t-0/12.log.part", "/data/t-0/28.log",
		"/data/t-0/32.log", "/data/t-1/00.log", "/data/t-1/07.log", "/data/u-0.31-deleted/00.log",
	}
	starts := kadm.ListedOffsets{"t": {0: {Topic: "t", Offset: 30}}}
	want := []string{"/data/t-0/28.log", "/data/t-0/32.log", "/data/t-1/00.log", "/data/t-1/07.log"}
	if got := liveSegments(files, starts); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
