package natural

import (
	"cmp"
	"strings"
)

// Compare orders names by their Key. Only equal names compare as 0. To sort many names, compute each Key once.
func Compare(a, b string) int { return cmp.Or(strings.Compare(Key(a), Key(b)), strings.Compare(a, b)) }
