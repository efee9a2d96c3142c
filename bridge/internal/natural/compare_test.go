package natural

import (
	"cmp"
	"testing"
)

func TestCompareIsATotalOrder(t *testing.T) {
	ordered := []string{
		"", "1", "2", "10", "99999999999999999999999", "dock", "École", "room", "room 02", "room 2", "room 2b", "room 9",
		"Room 10", "zone",
	}
	for i, a := range ordered {
		for j, b := range ordered {
			if got := Compare(a, b); got != cmp.Compare(i, j) {
				t.Errorf("Compare(%q, %q) = %d", a, b, got)
			}
		}
	}
}
