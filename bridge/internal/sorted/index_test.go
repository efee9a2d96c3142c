package sorted

import (
	"slices"
	"testing"
)

func TestTheLargestDirectoryOfEarlierReleases(t *testing.T) {
	const n = 2048
	data := appendDirectory(nil, slices.Repeat([]group{{extent: extent{rows: 1}}}, n))
	groups, err := parseDirectory(data[:len(data)-len(appendDirectory(nil, nil))])
	if len(groups) != n || err != nil {
		t.Errorf("%d of %d row groups: %v", len(groups), n, err)
	}
}
