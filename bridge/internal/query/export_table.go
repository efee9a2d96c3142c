package query

import (
	"cmp"
	"encoding/csv"
	"encoding/json"
	"io"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"

	"sluice/bridge/internal/aggregate"
	"sluice/bridge/internal/sheet"
	"sluice/bridge/internal/sorted"
)

// rowGroupRows bounds the memory of a Parquet export.
const rowGroupRows = 200_000

// Names are the columns that all exports begin with. The Parquet library needs the type to be exported.
type Names struct {
	Time        int64  `parquet:"time,timestamp(microsecond)"`
	DeviceID    string `parquet:"device_id,dict"`
	Device      string `parquet:"device,dict"`
	DisplayName string `parquet:"display_name,optional,dict"`
	Zone        string `parquet:"zone,optional,dict"`
	Place       string `parquet:"place,optional,dict"`
	Measure     string `parquet:"measure,dict"`
	Unit        string `parquet:"unit,optional,dict"`
}

const namesHeader = "time,utc_offset_minutes,device_id,device,display_name,zone,place,measure,unit,"

func namesOf(d *device) Names {
	get := d.labels.Get
	return Names{
		DeviceID: d.id, Device: get(labelDevice), DisplayName: get(labelDisplayName), Zone: get(labelZone),
		Place: get(labelPlace),
	}
}

func (n *Names) cells(line *csvLine, nanos int64) {
	t := time.UnixMicro(n.Time).Add(time.Duration(nanos)).In(line.zone)
	_, offset := t.Zone()
	line.cells = append(line.cells[:0], t.Format("2006-01-02 15:04:05.999999999"), strconv.Itoa(offset/60))
	line.texts(n.DeviceID, n.Device, n.DisplayName, n.Zone, n.Place, n.Measure, n.Unit)
}

// readingRow has the columns of the table of readings. In CSV, one column has the value of any type.
type readingRow struct {
	Names
	Value       *float64 `parquet:"value"`
	Integer     *int64   `parquet:"integer"`
	Boolean     *bool    `parquet:"boolean"`
	Text        *string  `parquet:"text,dict"`
	Quality     string   `parquet:"quality,optional,dict"`
	Labels      string   `parquet:"labels,optional,dict"`
	Nanos       int64    `parquet:"nanos,optional"`
	WindowCount *int64   `parquet:"window_count"`
	WindowMin   *float64 `parquet:"window_min"`
	WindowMax   *float64 `parquet:"window_max"`
}

func readingRowOf(n Names, run *sorted.Run, i int) readingRow {
	n.Time, n.Measure, n.Unit = run.Times[i], run.Measure, run.Text(sorted.ColUnit, i)
	return readingRow{
		Names: n, Quality: run.Text(sorted.ColQuality, i), Labels: run.Text(sorted.ColLabels, i),
		Nanos: run.Int(sorted.ColNanos, i),
		Value: column(run, run.Float, sorted.ColValue, i), Integer: column(run, run.Int, sorted.ColInteger, i),
		Boolean: column(run, run.Bool, sorted.ColBoolean, i), Text: column(run, run.Text, sorted.ColText, i),
		WindowCount: column(run, run.Int, sorted.ColWindowCount, i),
		WindowMin:   column(run, run.Float, sorted.ColWindowMin, i),
		WindowMax:   column(run, run.Float, sorted.ColWindowMax, i),
	}
}

func column[T any](run *sorted.Run, get func(col, i int) T, col, i int) *T {
	if !run.Has(col, i) {
		return nil
	}
	return new(get(col, i))
}

func (readingRow) header() string {
	return namesHeader + "value,quality,labels,window_count,window_min,window_max"
}

func (r readingRow) write(line *csvLine) {
	r.cells(line, r.Nanos)
	switch {
	case r.Integer != nil:
		line.integer(r.Integer)
	case r.Boolean != nil:
		line.texts(strconv.FormatBool(*r.Boolean))
	case r.Text != nil:
		line.texts(*r.Text)
	default:
		line.numbers(r.Value)
	}
	line.texts(r.Quality, r.Labels)
	line.integer(r.WindowCount)
	line.numbers(r.WindowMin, r.WindowMax)
}

// pointRow has the aggregates of an interval, which begins at Time.
type pointRow struct {
	Names
	Kind        string   `parquet:"kind,dict"`
	Mean        *float64 `parquet:"mean"`
	Min         *float64 `parquet:"min"`
	Max         *float64 `parquet:"max"`
	Count       int64    `parquet:"count"`
	Consumption *float64 `parquet:"consumption"`
	States      string   `parquet:"state_seconds,optional,dict"` // a JSON object

	Coverage     *float64 `parquet:"coverage"`
	Flags        string   `parquet:"flags,optional,dict"`
	Skipped      int64    `parquet:"skipped"`
	Integral     *float64 `parquet:"integral"` // of power or of a flow
	IntegralUnit string   `parquet:"integral_unit,optional,dict"`
}

// flagsOf lists why the values of a point need care.
func flagsOf(p *aggregate.Point) string {
	var flags []string
	for i, set := range [...]bool{p.Estimated, p.Edited, p.Suspect, p.Glitches > 0} {
		if set {
			flags = append(flags, [...]string{"estimated", "edited", "suspect", "glitch"}[i])
		}
	}
	return strings.Join(flags, " ")
}

func pointRowOf(n Names, measure string, p *aggregate.Point) pointRow {
	n.Time, n.Measure, n.Unit = p.Start*1000, measure, p.Unit
	row := pointRow{Names: n, Kind: p.Kind.String(), Count: p.Count, Flags: flagsOf(p), Skipped: p.Skipped}
	if hasNumber(p) {
		row.Mean, row.Min, row.Max = new(p.Mean), new(p.Min), new(p.Max)
	}
	if p.Consumed {
		row.Consumption = new(p.Consumption)
	}
	if !p.CoverageUnknown {
		row.Coverage = new(float64(share(p.Coverage)))
	}
	if integral := *p; integral.Integrate() && integral.Consumed {
		row.Integral, row.IntegralUnit = new(integral.Consumption), integral.Unit
	}
	if len(p.States) > 0 {
		seconds := map[string]float64{}
		for _, s := range p.States {
			seconds[s.State] = float64(s.Millis) / 1000
		}
		text, _ := json.Marshal(seconds) // finite numbers cannot fail
		row.States = string(text)
	}
	return row
}

func (pointRow) header() string {
	return namesHeader + "kind,mean,min,max,count,consumption,state_seconds,coverage,flags,skipped,integral,integral_unit"
}

func (r pointRow) write(line *csvLine) {
	line.rounded = true
	r.cells(line, 0)
	line.texts(r.Kind)
	line.numbers(r.Mean, r.Min, r.Max)
	line.integer(&r.Count)
	line.numbers(r.Consumption)
	line.texts(r.States)
	line.numbers(r.Coverage)
	line.texts(r.Flags)
	line.integer(&r.Skipped)
	line.numbers(r.Integral)
	line.texts(r.IntegralUnit)
}

// csvLine builds the cells of a row.
type csvLine struct {
	cells   []string
	zone    *time.Location
	french  bool
	rounded bool // numbers are computed, so their last digits are rounding errors
}

func (l *csvLine) texts(all ...string) {
	for _, text := range all {
		l.cells = append(l.cells, sheet.Text(text))
	}
}

func (l *csvLine) integer(v *int64) {
	if l.cells = append(l.cells, ""); v != nil {
		l.cells[len(l.cells)-1] = strconv.FormatInt(*v, 10)
	}
}

func (l *csvLine) numbers(all ...*float64) {
	for _, v := range all {
		text := ""
		switch {
		case v == nil:
		case l.rounded && *v != math.Trunc(*v):
			text = strconv.FormatFloat(*v, 'g', 12, 64)
		case math.Abs(*v) < 1e-9 || math.Abs(*v) >= 1e21:
			text = strconv.FormatFloat(*v, 'g', -1, 64)
		default:
			text = strconv.FormatFloat(*v, 'f', -1, 64)
		}
		if l.french {
			text = strings.Replace(text, ".", ",", 1)
		}
		l.cells = append(l.cells, text)
	}
}

type row interface {
	header() string
	write(*csvLine)
}

// table writes rows in the format of an export.
type table[R row] struct {
	add   func(R) error
	close func() error
}

func newTable[R row](e *exportRequest, to io.Writer) table[R] {
	if e.parquet {
		w := parquet.NewGenericWriter[R](to, parquet.Compression(&parquet.Zstd), parquet.MaxRowsPerRowGroup(rowGroupRows))
		var rows []R
		flush := func() error {
			_, err := w.Write(rows)
			rows = rows[:0]
			return err
		}
		add := func(r R) error {
			if rows = append(rows, r); len(rows) < 1000 {
				return nil
			}
			return flush()
		}
		return table[R]{add, func() error { return cmp.Or(flush(), w.Close()) }}
	}
	_, _ = io.WriteString(to, sheet.ByteOrderMark) // the buffer takes the first line, and keeps any error
	w, line := csv.NewWriter(to), &csvLine{zone: e.calendar.Zone, french: e.french}
	if e.french {
		w.Comma = ';'
	}
	var zero R
	_ = w.Write(strings.Split(zero.header(), ","))
	return table[R]{
		add:   func(r R) error { r.write(line); return w.Write(line.cells) },
		close: func() error { w.Flush(); return w.Error() },
	}
}
