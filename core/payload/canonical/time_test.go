package canonical

import (
	"testing"
	"time"
)

func TestTimeHasThreeDecimals(t *testing.T) {
	for _, ms := range []int64{0, 7, 90, -1, 1790000000123, -1e14, 1e15} {
		at := time.UnixMilli(ms).UTC()
		if got, want := string(appendTime(nil, at)), at.Format("2006-01-02T15:04:05.000Z"); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
