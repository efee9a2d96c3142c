package influx

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/connect"
	"sluice/core/payload"
)

func TestDifferentReadingsAreDifferentPointsOrReported(t *testing.T) {
	reading := func(nanos int32, value int64, labels ...payload.Label) payload.Reading {
		return payload.Reading{Time: 7, Nanos: nanos, Measure: "m", Value: payload.Int(value), Labels: labels}
	}
	phase := func(name string) payload.Label { return payload.Label{Name: "phase", Value: name} }
	phases := []payload.Reading{reading(0, 1, phase("L1")), reading(0, 1, phase("L2")), reading(0, 1, phase("L1"))}
	inferred := []payload.Reading{{Time: 7, Measure: "m", Value: payload.Int(1), Unit: "kWh", UnitInferred: true}}
	for name, c := range map[string]struct {
		tags     []string
		readings []payload.Reading
		want     string
		reported []int
	}{
		"labels without tags": {nil, phases,
			"ms|,measure=m value=1 7|,measure=m value=1 7|,measure=m value=1 7", []int{1}},
		"labels as tags": {[]string{"phase"}, phases[:2],
			"ms|,measure=m,phase=L1 value=1 7|,measure=m,phase=L2 value=1 7", nil},
		"all labels": {[]string{"*"}, []payload.Reading{reading(0, 1, payload.Label{Name: "device", Value: "a b"},
			payload.Label{Name: "x=y", Value: "z"})}, `ms|,measure=m,label_device=a\ b,x\=y=z value=1 7`, nil},
		"inferred unit":        {nil, inferred, "ms|,measure=m value=1 7", nil},
		"inferred unit as tag": {[]string{"unit"}, inferred, "ms|,measure=m,unit=kWh value=1 7", nil},
		"4 kHz": {nil, []payload.Reading{reading(0, 1), reading(250_000, 2)},
			"ns|,measure=m value=1 7000000|,measure=m value=2 7250000", nil},
		"one time": {nil, []payload.Reading{reading(0, 1), reading(0, 2)},
			"ms|,measure=m value=1 7|,measure=m value=2 7", []int{1}},
	} {
		sent := make(chan string, 1)
		s, err := openSink(t, Options{Database: "d", Tags: c.tags}, "", func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			sent <- r.URL.Query().Get("precision") + "\n" + string(body)
			w.WriteHeader(http.StatusNoContent)
		})
		if err == nil {
			err = s.Write(t.Context(), []connect.Row{{Value: s.ConvertReadings(nil, c.readings)}})
		}
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.ReplaceAll(<-sent, "\nreadings", "|"); got != c.want+"\n" {
			t.Errorf("%s: sent %s", name, got)
		}
		for range 2 { // a retry
			var reported []int
			for i := range c.readings {
				if s.Overwrites(&c.readings[i]) != "" {
					reported = append(reported, i)
				}
			}
			if !slices.Equal(reported, c.reported) {
				t.Errorf("%s: reported %v", name, reported)
			}
		}
	}
}

func TestValuesThatShareAnArrivalTime(t *testing.T) {
	const values, arrival = 500, 1782900000000
	for unique, want := range map[bool]int{false: 1, true: values} {
		s, err := New(Options{URL: "http://127.0.0.1", Database: "d", UniqueTimes: unique})
		if err != nil {
			t.Fatal(err)
		}
		times, reported := map[int32]bool{}, 0
		for i := range 2 * values { // the second half is a retry
			r := &kgo.Record{Offset: int64(999_900 + i%values), Timestamp: time.UnixMilli(arrival)}
			readings := []payload.Reading{{Time: arrival, Value: payload.Int(r.Offset)}, {Time: 7, Value: payload.Int(1)}}
			s.Space(r, readings)
			if strings.Contains(s.Overwrites(&readings[0]), "uniqueTimes") && i < values {
				reported++
			}
			points := s.ConvertReadings(r, readings).([]point)
			if times[points[0].nanos] = true; points[0].time != arrival || points[1].nanos != 0 {
				t.Fatalf("points %+v", points)
			}
		}
		if len(times) != want || reported != values-want {
			t.Errorf("uniqueTimes %t: %d points, and %d reported as overwritten", unique, len(times), reported)
		}
	}
}
