package modbus

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"math"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"sluice/edge/command"
)

var python = flag.String("python", "", "Python with pymodbus and pyserial; the tests also need mbpoll and socat")

const (
	pymodbusTimeout = 400 * time.Millisecond
	// pymodbusDelay makes a response arrive after the line has been drained, while another unit is being read.
	pymodbusDelay = pymodbusTimeout * 5 / 2
)

// bench is a pymodbus server on a TCP port, or at one end of a serial line that socat provides.
type bench struct {
	t                  *testing.T
	mode, server, line string // line is the master's end
	stops              []func()
}

func (b *bench) run(name string, args ...string) *bufio.Reader {
	cmd := exec.Command(name, args...)
	cmd.Stderr = b.t.Output()
	out, err := cmd.StdoutPipe()
	must(b.t, errors.Join(err, cmd.Start()))
	stop := sync.OnceFunc(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
	})
	b.stops = append(b.stops, stop)
	b.t.Cleanup(stop)
	return bufio.NewReader(out)
}

func (b *bench) start(seed int) {
	if b.mode == "rtu" {
		b.run("socat", "pty,raw,echo=0,link="+b.server, "pty,raw,echo=0,link="+b.line)
		await(b.t, "socat has created the line", func() bool { _, err := os.Stat(b.line); return err == nil })
	}
	out := b.run(*python, "testdata/server.py", b.mode, b.server, fmt.Sprint(seed), fmt.Sprint(pymodbusDelay.Seconds()))
	_, err := out.ReadString('\n')
	must(b.t, err)
}

// stop also removes the serial port, like unplugging a USB adapter.
func (b *bench) stop() {
	for _, stop := range slices.Backward(b.stops) {
		stop()
	}
}

func (b *bench) url() string {
	if b.mode == "rtu" {
		return "rtu://" + b.line
	}
	return "tcp://127.0.0.1:" + b.server
}

// series is a run of points, with the arguments that make mbpoll read the same.
type series struct {
	table, kind, order string
	first, count, step int
	mbpoll             string
}

var allSeries = []series{
	{"holding", "uint16", "", 0, 100, 1, "-t 4"},
	{"holding", "uint16", "", 100, 100, 1, "-t 4"}, // more than one request holds
	{"input", "int16", "", 0, 8, 1, "-t 3"},
	{"input", "int32", "ABCD", 20, 4, 2, "-t 3:int -B"},
	{"input", "int32", "CDAB", 40, 4, 2, "-t 3:int"},
	{"input", "float32", "ABCD", 60, 4, 2, "-t 3:float -B"}, // these requests differ only in their addresses
	{"input", "float32", "CDAB", 80, 4, 2, "-t 3:float"},
	{"coil", "bool", "", 3, 19, 1, "-t 0"},
	{"discrete", "bool", "", 0, 9, 1, "-t 1"},
}

func (b *bench) mapFile() string {
	file := "name,table,address,type,order,writable\n"
	for _, s := range allSeries {
		for address := s.first; address < s.first+s.count*s.step; address += s.step {
			file += fmt.Sprintf("%s-%d,%[1]s,%[2]d,%s,%s,%t\n", s.table, address, s.kind, s.order,
				s.table == "holding" || s.table == "coil")
		}
	}
	return mapFile(b.t, file+"float,holding,250,float32,CDAB,true\n")
}

// mbpollLine matches an address and its value, which has its signed form beside it if that differs.
var mbpollLine = regexp.MustCompile(`(?m)^\[(\d+)\]:\s+(\S+)(?: \((-\d+)\))?`)

func (b *bench) mbpoll(all ...series) map[string]float64 {
	values := map[string]float64{}
	for _, s := range all {
		args := strings.Fields(fmt.Sprintf("-1 -0 -o 10 -a 1 -r %d -c %d %s", s.first, s.count, s.mbpoll))
		if b.mode == "rtu" {
			args = append(args, "-m", "rtu", "-P", "none", b.line)
		} else {
			args = append(args, "-p", b.server, "127.0.0.1")
		}
		out, err := exec.Command("mbpoll", args...).CombinedOutput()
		lines := mbpollLine.FindAllStringSubmatch(string(out), -1)
		if err != nil || len(lines) != s.count {
			b.t.Fatalf("mbpoll %v: %v\n%s", args, err, out)
		}
		for _, line := range lines {
			if s.kind == "int16" && line[3] != "" {
				line[2] = line[3]
			}
			values[s.table+"-"+line[1]], err = strconv.ParseFloat(line[2], 64)
			must(b.t, err)
		}
	}
	return values
}

// agrees allows for the six digits with which mbpoll prints a float.
func agrees(value string, want float64) bool {
	got, err := strconv.ParseFloat(strings.NewReplacer("true", "1", "false", "0").Replace(value), 64)
	return err == nil && (got == want || strings.Contains(value, ".") && math.Abs(got-want) <= 1e-5*math.Abs(want))
}

func TestPymodbusAgreesWithMbpoll(t *testing.T) {
	if *python == "" {
		t.Skip("it needs other programs: run make modbus")
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, errors.Join(err, l.Close()))
	dir := t.TempDir()
	for _, b := range []*bench{
		{mode: "tcp", server: strconv.Itoa(l.Addr().(*net.TCPAddr).Port)},
		{mode: "rtu", server: filepath.Join(dir, "unit"), line: filepath.Join(dir, "master")},
	} {
		t.Run(b.mode, func(t *testing.T) {
			t.Parallel()
			b.t = t
			b.compare(t)
		})
	}
}

func (b *bench) compare(t *testing.T) {
	b.start(1)
	before, file := b.mbpoll(allSeries...), b.mapFile()
	unit := func(name string, id int) Unit {
		return Unit{Name: name, ID: &id, Map: file, Interval: 500 * time.Millisecond, Writes: true}
	}
	line := Line{URL: b.url(), Timeout: pymodbusTimeout}
	line.Units = []Unit{unit("good", 1), unit("slow", 2), unit("dead", 3)}
	r := start(t, line)
	// Every other response of the slow unit is late, so three complete polls need at least two repeated reads.
	await(t, "the good and the slow unit have been read completely, despite late responses", func() bool {
		s := r.statuses()
		return s[0].Polls > s[0].FailedPolls && s[1].Polls >= s[1].FailedPolls+3
	})
	if err := r.write("dead", `{"coil-3":true}`); !errors.Is(err, command.ErrNoAnswer) {
		t.Errorf("a write to a dead unit: %v", err)
	}

	// The server restarts with other values.
	b.stop()
	r.awaitLast("good", "coil-3", "bad: ")
	b.start(2)
	var back Status
	await(t, "the unit is back", func() bool { back = r.statuses()[0]; return back.BadPoints == 0 })
	values := map[string]map[string][]string{}
	await(t, "its readings are stored", func() bool {
		for _, u := range line.Units {
			values[u.Name] = r.values(u.Name)
		}
		return len(values["good"]["float"]) >= int(back.Polls)
	})
	r.stop()
	b.stop() // mbpoll would read a late response of the slow unit
	b.start(2)
	after := b.mbpoll(allSeries...)
	for name := range before {
		first := func(v string) bool { return agrees(v, before[name]) }
		second := func(v string) bool { return agrees(v, after[name]) }
		bad := func(v string) bool { return strings.HasPrefix(v, "bad: ") }
		wrong := func(v string) bool { return !first(v) && !second(v) && !bad(v) }
		good, slow, dead := values["good"][name], values["slow"][name], values["dead"][name]
		if slices.ContainsFunc(slices.Concat(good, slow), wrong) || !slices.ContainsFunc(slow, first) ||
			!slices.ContainsFunc(good, first) || !slices.ContainsFunc(good, second) ||
			len(dead) == 0 || len(slices.DeleteFunc(dead, bad)) > 0 {
			t.Fatalf("%s: mbpoll read %v and then %v\ngood: %q\nslow: %q\ndead: %q",
				name, before[name], after[name], good, slow, dead)
		}
	}
	b.compareWrites(t, Line{URL: b.url(), Timeout: time.Minute, Units: line.Units[:1]})
	b.comparePartialWrites(t)
}

func (b *bench) compareWrites(t *testing.T, line Line) {
	r := start(t, line)
	// Until a read has shown that the line has no echo, a write takes the whole timeout.
	await(t, "the first poll", func() bool { return r.statuses()[0].Polls > 0 })
	for _, body := range []string{`{"coil-3":true}`, `{"coil-4":false}`, `{"holding-7":4711}`, `{"float":-21.5}`} {
		must(t, r.write("good", body))
	}
	r.awaitLast("good", "float", "-21.5")
	r.stop()
	equal(t, b.mbpoll(
		series{table: "coil", first: 3, count: 2, mbpoll: "-t 0"},
		series{table: "holding", first: 7, count: 1, mbpoll: "-t 4"},
		series{table: "holding", first: 250, count: 1, mbpoll: "-t 4:float"},
	), map[string]float64{"coil-3": 1, "coil-4": 0, "holding-7": 4711, "holding-250": -21.5})
}

func (b *bench) comparePartialWrites(t *testing.T) {
	file := mapFile(t, "name,table,address,type,bit,bits,scale,states,writable\nword,holding,10,,,,,,x\n"+
		"run,holding,10,,0,,,,x\nmode,holding,10,,4,2,,0=off;2=auto,x\ncount,holding,11,bcd16,,,,,x\n"+
		"watts,holding,12,int16,,,sf,,x\nsf,holding,15,sunssf\npower,holding,15,int16,,,,,x\n"+
		"c0,coil,0,,,,,,x\nc1,coil,1,,,,,,x")
	r := start(t, Line{URL: b.url(), Timeout: time.Minute, Units: []Unit{{Name: "u", Map: file, Writes: true}}})
	await(t, "the first poll", func() bool { return r.statuses()[0].Polls > 0 })
	must(t, r.write("u", `{"word":4112,"count":1234,"power":-2,"c0":true,"c1":false}`))
	must(t, r.write("u", `{"run":true,"mode":"auto"}`))
	must(t, r.write("u", `{"watts":12.5}`))
	for measure, want := range map[string]string{"watts": "12.5", "mode": "auto", "count": "1234"} {
		r.awaitLast("u", measure, want)
	}
	r.stop()
	equal(t, b.mbpoll(
		series{table: "coil", count: 2, mbpoll: "-t 0"}, series{table: "holding", first: 10, count: 3, mbpoll: "-t 4"},
	), map[string]float64{"coil-0": 1, "coil-1": 0, "holding-10": 0x1021, "holding-11": 0x1234, "holding-12": 1250})
}
