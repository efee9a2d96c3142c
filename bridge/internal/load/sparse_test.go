package load

import (
	"testing"
	"time"
)

func TestMissingSteps(t *testing.T) {
	for name, c := range map[string]struct {
		minutes []int64
		want    int
	}{
		"a sample of ten-minute amounts": {[]int64{0, 30, 40, 90}, 6},
		"all of them":                    {[]int64{0, 10, 20}, 0},
		"irregular pulses":               {[]int64{0, 7, 30}, 0},
		"pulses dated to the minute":     {[]int64{0, 1, 30}, 0},
		"a single one":                   {[]int64{0}, 0},
	} {
		var points []point
		for _, minute := range c.minutes {
			points = append(points, point{nanos: minute * int64(time.Minute)})
		}
		if _, missing := missingSteps(points); missing != c.want {
			t.Errorf("%s: %d steps are missing, want %d", name, missing, c.want)
		}
	}
}
