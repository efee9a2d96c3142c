//go:build unix

package sorted

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"sluice/core/inventory"
	"sluice/core/payload"
)

const (
	cityStart      = 1_800_057_600_000 // midnight, in milliseconds
	cityPartitions = 12
	cityDistricts  = 80
	flushMinutes   = 5
)

// cityDevice reports five measures once a minute, up to 200 ms late.
type cityDevice struct {
	id                                  string
	phase                               int64
	temperature, humidity, load, energy float64
	open                                bool
}

func newCity(rng *rand.Rand, n int) []cityDevice {
	devices := make([]cityDevice, n)
	for i := range devices {
		address := inventory.Address{Name: fmt.Sprint("sensor-", i), Zone: fmt.Sprint("district-", i%cityDistricts)}
		devices[i] = cityDevice{
			id: address.ID(), phase: rng.Int64N(59_000), temperature: 10 + 15*rng.Float64(),
			humidity: 30 + 50*rng.Float64(), load: 100 + 2000*rng.Float64(), energy: 50_000 * rng.Float64(),
		}
	}
	return devices
}

func (d *cityDevice) report(rng *rand.Rand, minute int, out *[5]payload.Reading) {
	round := func(v, scale float64) payload.Value { return payload.Float(math.Round(v*scale) / scale) }
	power := d.load * (1 + rng.NormFloat64()/20)
	d.temperature += rng.NormFloat64() * 0.03
	d.humidity += rng.NormFloat64() * 0.1
	d.energy += power / 60_000
	d.open = d.open != (rng.IntN(50) == 0)
	at := cityStart + int64(minute)*60_000 + d.phase + rng.Int64N(200)
	for i, v := range [...]payload.Value{round(d.temperature+rng.NormFloat64()*0.05, 100),
		round(d.humidity+rng.NormFloat64()*0.3, 10), round(power, 10), round(d.energy, 100), payload.Bool(d.open)} {
		out[i].Time, out[i].Value = at, v
	}
}

func cpuTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // cannot fail with these arguments
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func liveHeap() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // the first one only ages pools
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}

func totals(files []File) (bytes, rows float64) {
	for _, f := range files {
		bytes, rows = bytes+float64(f.Size), rows+float64(f.Rows)
	}
	return bytes, rows
}

// city writes and merges as a bridge does.
type city struct {
	*table
	b       *testing.B
	rng     *rand.Rand
	devices []cityDevice
	files   []File

	appending, flushing, merging time.Duration
	flushed, merged              []File
}

func (c *city) fill(minute int) (buffers []*Buffer) {
	for range cityPartitions {
		buffers = append(buffers, NewBuffer(Readings))
	}
	readings := [...]payload.Reading{{Measure: "temperature", Unit: "Cel"}, {Measure: "humidity", Unit: "%RH"},
		{Measure: "power", Unit: "W"}, {Measure: "energy", Unit: "kWh"}, {Measure: "door"}}
	var row Row
	for m := minute; m < minute+flushMinutes; m++ {
		for i := range c.devices {
			c.devices[i].report(c.rng, m, &readings)
			for j := range readings {
				row.SetReading(&readings[j])
				buffers[i%cityPartitions].Append(int64(m*len(c.devices)+i), readings[j].Measure, c.devices[i].id, &row)
			}
		}
	}
	return buffers
}

func (c *city) step(minute int) {
	began := cpuTime()
	var q Query
	for _, b := range c.fill(minute) {
		q.Buffers = append(q.Buffers, b.Seal())
	}
	filled := cpuTime()
	files := c.write(int64(minute), 0, q)
	c.appending, c.flushing = c.appending+filled-began, c.flushing+cpuTime()-filled
	c.files, c.flushed = append(c.files, files...), append(c.flushed, files...)
	c.merge(false)
}

func (c *city) merge(closed bool) {
	began := cpuTime()
	for inputs := Plan(c.files, closed); inputs != nil; inputs = Plan(c.files, closed) {
		files := c.write(inputs[len(inputs)-1].Sequence, 0, Query{Files: inputs})
		c.files = slices.DeleteFunc(c.files, func(f File) bool { return slices.Contains(inputs, f) })
		c.files, c.merged = append(c.files, files...), append(c.merged, files...)
		for _, f := range inputs {
			if err := os.Remove(filepath.Join(c.dir, f.Name)); err != nil {
				c.Fatal(err)
			}
		}
	}
	c.merging += cpuTime() - began
}

// queries reports the CPU time for one measure of a device and of a district, each time another one.
func (c *city) queries(state string, minutes int) {
	for _, kind := range []struct {
		name          string
		stride, turns int
	}{{"device", len(c.devices), 200}, {"district", cityDistricts, 5}} {
		began := cpuTime()
		for range kind.turns {
			q := Query{Schema: Readings, Files: c.files, Measures: []string{"temperature"}}
			for i := c.rng.IntN(kind.stride); i < len(c.devices); i += kind.stride {
				q.Devices = append(q.Devices, c.devices[i].id)
			}
			rows := 0
			for run, err := range c.Scan(c.Context(), q) {
				if err != nil {
					c.Fatal(err)
				}
				rows += run.Len()
			}
			if rows != minutes*len(q.Devices) {
				c.Fatalf("got %d rows for %d devices", rows, len(q.Devices))
			}
		}
		c.b.ReportMetric((cpuTime()-began).Seconds()*1000/float64(kind.turns), state+"-"+kind.name+"-ms")
	}
	bytes, rows := totals(c.files)
	c.b.ReportMetric(bytes/rows, state+"-B/reading")
}

// BenchmarkCity gives the figures of DESIGN.md. All times are CPU times. Run it with -benchtime 1x.
func BenchmarkCity(b *testing.B) {
	for _, size := range []struct{ devices, minutes int }{{100_000, 60}, {1_000, 1440}} {
		b.Run(fmt.Sprintf("%d-devices-%d-minutes", size.devices, size.minutes), func(b *testing.B) {
			c := &city{table: newTable(b, Readings), b: b, rng: rand.New(rand.NewPCG(1, 2))}
			c.devices = newCity(c.rng, size.devices)
			for minute := 0; minute < size.minutes; minute += flushMinutes {
				c.step(minute)
			}
			c.queries("open", size.minutes)
			c.merge(true)
			c.queries("closed", size.minutes)

			bytes, rows := totals(c.flushed)
			_, rewritten := totals(c.merged)
			b.ReportMetric(bytes/rows, "flushed-B/reading")
			b.ReportMetric(rewritten/rows, "rewrites")
			b.ReportMetric(float64(c.appending)/rows, "append-ns/reading")
			b.ReportMetric(float64(c.flushing)/rows, "flush-ns/reading")
			b.ReportMetric(float64(c.merging)/rows, "merge-ns/reading")
			before, estimate := liveHeap(), 0
			buffers := c.fill(0)
			b.ReportMetric((liveHeap()-before)/1e6, "buffer-MB")
			for _, buffer := range buffers {
				estimate += buffer.Bytes()
			}
			b.ReportMetric(float64(estimate)/1e6, "buffer-estimate-MB")
			runtime.KeepAlive(c)
		})
	}
}
