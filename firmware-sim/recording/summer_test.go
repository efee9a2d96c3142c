package recording

import (
	"strings"
	"testing"
	"time"
)

func TestRepeatedHourFollowsTheOrderOfTheRows(t *testing.T) {
	paris, err := time.LoadLocation("Europe/Paris")
	if err != nil {
		t.Fatal(err)
	}
	const file = "time,v\n2025-10-26 02:00,1\n2025-10-26 02:30,1\n2025-10-26 02:00,1\n2025-10-26 02:30,1\n"
	r, err := Open(strings.NewReader(file), Options{Location: paris})
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"00:00", "00:30", "01:00", "01:30"} {
		if row, err := r.Next(); err != nil || row.At.UTC().Format("15:04") != want {
			t.Errorf("got %v, %v, want %s UTC", row.At.UTC(), err, want)
		}
	}
}
