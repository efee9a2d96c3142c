package bench

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
)

// Report is what a run has measured.
type Report struct {
	Begun   time.Time `json:"begun"`
	Machine string    `json:"machine"`
	Turns   int       `json:"turns"`
	Seconds float64   `json:"seconds"`          // of one load
	Against bool      `json:"against"`          // another build of Sluice, and no peer
	Custom  bool      `json:"custom,omitempty"` // Sluice alone, or with settings other than its defaults
	Rows    []*Row    `json:"rows"`
}

// System names one that took part.
type System struct {
	Name    string `json:"name"`
	Version string `json:"version"`
}

// Row is what both systems did with one load: the one that is measured, and the one that it is compared with.
type Row struct {
	Name     string      `json:"name"`
	Load     string      `json:"load"`
	Protocol protocol    `json:"protocol"`
	Systems  [2]System   `json:"systems"`
	Figures  []Figure    `json:"figures"`
	Runs     [2][]Values `json:"runs"`                 // all that the loads have told, in the order of the turns
	Fsync    []Values    `json:"fsync_runs,omitempty"` // the runs of the peer with fsync
	finished bool

	fsyncName string
}

// Figure is one number of a row.
type Figure struct {
	Unit    string     `json:"unit"`
	Medians [2]float64 `json:"medians"`
	Ratio   float64    `json:"ratio"` // of the first to the second; 0 where there is none
	// FsyncMedian and FsyncRatio compare the first system with the peer with fsync, if the row has that column.
	FsyncMedian float64 `json:"fsync_median,omitempty"`
	FsyncRatio  float64 `json:"fsync_ratio,omitempty"`
	key         string
}

const (
	// fsyncColumn follows the two systems of a row.
	fsyncColumn    = 2
	withFsync      = " with fsync"
	kafkaWithFsync = "Kafka" + withFsync
	// none stands for a figure that a system does not have.
	none = "–"
)

func (x *Row) runs(column int) *[]Values {
	if column == fsyncColumn {
		return &x.Fsync
	}
	return &x.Runs[column]
}

// value returns the median of a figure, or its sum for lost messages. It is false if the system has no such figure.
func (x *Row) value(column int, key string) (v float64, ok bool) {
	values := x.values(column, key)
	if key != lost.key {
		return medianOf(values), len(values) > 0
	}
	for _, n := range values {
		v += n
	}
	return v, len(values) > 0
}

// cells returns a system's figure as text, and the ratio of the first system's to it.
func (x *Row) cells(column int, f Figure) (value, quotient string) {
	v, ok := x.value(column, f.key)
	if !ok {
		return none, none
	}
	value = figure{key: f.key}.format(v)
	if v == 0 {
		return value, none
	}
	return value, ratio(f.Medians[0] / v)
}

// summarize computes the figures of the runs that there are.
func (x *Row) summarize(figures []figure) {
	x.Figures = nil
	for _, f := range figures {
		one := Figure{Unit: f.unit, key: f.key}
		for i := range x.Runs {
			one.Medians[i], _ = x.value(i, f.key)
		}
		if one.Medians[1] != 0 {
			one.Ratio = one.Medians[0] / one.Medians[1]
		}
		if one.FsyncMedian, _ = x.value(fsyncColumn, f.key); one.FsyncMedian != 0 {
			one.FsyncRatio = one.Medians[0] / one.FsyncMedian
		}
		x.Figures = append(x.Figures, one)
	}
}

// values are those of one figure, by turns.
func (x *Row) values(system int, key string) []float64 {
	var list []float64
	for _, v := range *x.runs(system) {
		if value, ok := v[key]; ok {
			list = append(list, value)
		}
	}
	return list
}

// medianOf is the middle value, or the mean of the two in the middle; 0 without any.
func medianOf(values []float64) float64 {
	n := len(values)
	if n == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(n-1)/2] + sorted[n/2]) / 2
}

// Text writes a table for people, with each run, so that a difference can be told from noise.
func (r *Report) Text(w io.Writer) error {
	fmt.Fprintf(w, "%s; %d x %v s, %s\n", r.Machine, r.Turns, r.Seconds, r.Begun.Format(time.DateTime))
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	var before string
	for _, x := range r.Rows {
		names := []string{x.Systems[0].Name + " " + x.Systems[0].Version}
		if x.Systems[1].Name != "" {
			names = append(names, x.Systems[1].Name+" "+x.Systems[1].Version+"\tratio")
		}
		if len(x.Fsync) > 0 {
			names = append(names, x.fsyncName+"\tratio")
		}
		if head := strings.Join(names, "\t"); head != before {
			_, _ = fmt.Fprintf(t, "\n\t\t%s\truns\n", head)
			before = head
		}
		for _, f := range x.Figures {
			cells, runs := []string{x.Name, f.Unit}, []string{}
			for column := range names {
				value, quotient := x.cells(column, f)
				if cells = append(cells, value); column > 0 {
					cells = append(cells, quotient)
				}
				runs = append(runs, numbers(x.values(column, f.key)))
			}
			_, _ = fmt.Fprintf(t, "%s\t%s\n", strings.Join(cells, "\t"), strings.Join(runs, " | "))
		}
	}
	return t.Flush()
}

func numbers(values []float64) string {
	var list []string
	for _, v := range values {
		list = append(list, number(v))
	}
	return strings.Join(list, " ")
}

func ratio(v float64) string { return strconv.FormatFloat(v, 'f', 2, 64) }

// number writes three digits that count, at most two of them behind the point, and commas between thousands.
func number(v float64) string {
	if v == 0 || math.IsNaN(v) || math.IsInf(v, 0) {
		return strconv.FormatFloat(v, 'f', -1, 64)
	}
	behind := min(2, max(0, 2-int(math.Floor(math.Log10(math.Abs(v))))))
	if v >= 1000 {
		unit := math.Pow10(int(math.Floor(math.Log10(v))) - 2)
		v = math.Round(v/unit) * unit
	}
	text := strconv.FormatFloat(v, 'f', behind, 64)
	for at := len(text) - 3; behind == 0 && at > 0; at -= 3 {
		text = text[:at] + "," + text[at:]
	}
	return text
}
