package query

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"

	"sluice/core/inventory"
)

// mixedCity has devices that start late, fall silent, report bad values, change their unit or move.
func mixedCity(t *testing.T) *rig {
	r := newRig(t, DefaultLimits())
	for d := range 2*readerSeriesMin + 1 {
		device := fmt.Sprint([]string{"north", "south", "east"}[d%3], "/", d)
		for i := d % 5; i < 20-d%7; i++ {
			more := []string{[]string{`"unit":"m"`, `"unit":"cm"`}[d%2]}
			if (i+d)%11 == 0 {
				more = append(more, `"quality":"bad"`)
			}
			if d%4 != 0 || i < 6 || i > 14 {
				after := time.Duration(i)*5*time.Minute + time.Duration(d%3-1)*time.Millisecond
				r.add(device, "level", after+time.Minute*time.Duration(d%2), float64(d*i%17)/8-0.5, more...)
			}
		}
		r.add(device, "mode", time.Minute, []any{"on", "off", 1}[d%3])
	}
	r.send()
	r.edit(inventory.Edit{Device: "1", Set: map[string]string{"place": "north/school"}, Moved: start.Add(time.Hour)})
	return r
}

// samplesOf returns the values by labels and time.
func samplesOf(t *testing.T, data vector) map[string]float64 {
	samples := map[string]float64{}
	for _, s := range data.Result {
		if s.Values == nil {
			s.Values = [][2]any{s.Value}
		}
		for _, p := range s.Values {
			v, err := strconv.ParseFloat(p[1].(string), 64)
			must(t, err)
			samples[fmt.Sprint(s.Metric, p[0])] = v
		}
	}
	return samples
}

func TestCombinedGroupsEqualTheEngines(t *testing.T) {
	r := mixedCity(t)
	for _, query := range []string{
		"avg(<level>)", "sum by (zone) (<level>)", "min by (zone, unit) (<level>)", "max by (place, absent) (<level>)",
		"avg(<level offset 7m>)", "avg(<level offset -1ms>)", "sum(<level @ end()>)", "min(-<level>)", "count(<level>)",
		"max without (device) (<level>)", "avg by (zone) (<level:hour:mean>)", "avg(<level:minute:coverage>)",
		"sum by (value) (<mode>)", `sum(<mode{value=""}>)`, "max_over_time(avg(<level>)[9m:2m])",
	} {
		for _, path := range []string{"query", "query_range"} {
			ask := func(before, after string) map[string]float64 {
				query := strings.NewReplacer("<", before, ">", after).Replace(query)
				data, _ := call[vector](r, path, "query", query, "time", at(4*time.Minute), "start", at(-time.Hour),
					"end", at(3*time.Hour+time.Second), "step", "150")
				return samplesOf(t, data)
			}
			want := ask("(", " * 1)")
			diff := cmp.Diff(want, ask("", ""), cmpopts.EquateApprox(0, 1e-14)) // the order of a sum decides its rounding
			if diff != "" {
				t.Errorf("%s %s (-want +got):\n%s", path, query, diff)
			}
			if len(want) == 0 && path == "query_range" {
				t.Errorf("%s has no result", query)
			}
		}
	}
}

func TestEngineGetsOneSeriesForEachGroup(t *testing.T) {
	r := mixedCity(t)
	view, err := r.snapshot()
	must(t, err)
	defer view.close()
	view.paced, view.regular = true, true
	first := start.Add(30 * time.Minute).UnixMilli()
	hints := &storage.SelectHints{
		Start: first - pacedLookback.Milliseconds() + 1, End: first, Func: "avg", By: true, Grouping: []string{labelZone},
	}
	level := labels.MustNewMatcher(labels.MatchEqual, labelName, "level")
	set, groups := querier{snapshot: view}.Select(t.Context(), false, hints, level), map[string]bool{}
	for set.Next() {
		groups[set.At().Labels().String()] = true
	}
	must(t, set.Err())
	equal(t, "series", groups, map[string]bool{`{zone="north"}`: true, `{zone="south"}`: true, `{zone="east"}`: true})
}
