package doctor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"sluice/core/vfs"
)

func TestJudgeFiles(t *testing.T) {
	for _, c := range []struct {
		limit, wanted uint64
		want          string
	}{
		{100, 8192, "error: sluice may open 100 files, which is too few"},
		{1024, 8192, "warning: sluice may open 1024 files: too few for the expected number of connections"},
		{8192, 8192, "ok: sluice may open 8192 files"},
		{math.MaxUint64, 8192, "ok: sluice may open any number of files"},
	} {
		judged(t, fmt.Sprint(c.limit), judgeFiles("sluice", c.limit, c.wanted), c.want)
	}
}

func TestParseFileLimit(t *testing.T) {
	const head = "Limit                     Soft Limit           Hard Limit           Units     \n"
	for text, want := range map[string]uint64{
		head + "Max open files            1024                 524288               files     \n": 524288,
		head + "Max open files            1024                 unlimited            files     \n": math.MaxUint64,
		head: 0,
	} {
		if got, err := parseFileLimit(text); got != want || (err != nil) != (want == 0) {
			t.Errorf("%q: %d, %v", text, got, err)
		}
	}
	if got := OpenFiles(&Machine{Files: 1}).Look(t.Context()); !strings.Contains(got[0].Text, "may open") {
		t.Errorf("of this process: %+v", got)
	}
}

func TestJudgeClock(t *testing.T) {
	now := time.Date(2026, 5, 1, 0, 0, 0, 0, time.UTC)
	judged(t, "right", judgeClock(true, now), "ok: the clock of this machine is synchronized")
	judged(t, "alone", judgeClock(false, now), "warning: the clock of this machine is not synchronized")
	judged(t, "never set", judgeClock(true, time.Unix(90, 0)), "error: the clock of this machine was never set: it shows 1970-01-01 00:01:30")
}

func TestJudgeSpace(t *testing.T) {
	const gb = 1e9
	for _, c := range []struct {
		free uint64
		want string
	}{
		{50 * gb, "ok: 50 GB of 100 GB are free on the disk of d, the reserve is 1.0 GB"},
		{1.5 * gb, "warning: 1.5 GB of 100 GB are free on the disk of d, close to the reserve of 1.0 GB (`reserveBytes`)"},
		{0.5 * gb, "error: 500 MB of 100 GB are free on the disk of d, less than the reserve of 1.0 GB (`reserveBytes`): " +
			"new writes may be rejected"},
		{0, "error: the disk of d has no free space or no free inodes"},
	} {
		judged(t, fmt.Sprint(c.free), judgeSpace("d", c.free, 100*gb, gb), c.want)
	}
	if got := (&Machine{}).reserve(10 << 30); got != 512<<20 {
		t.Errorf("the reserve of a small disk is %d", got)
	}
	if got := (&Machine{}).reserve(1 << 40); got != 1<<30 {
		t.Errorf("the reserve of a large disk is %d", got)
	}
}

func TestSpaceOfADirectoryThatIsNotThereYet(t *testing.T) {
	m := &Machine{FS: vfs.OS, Data: t.TempDir() + "/not/yet", ReserveBytes: 1}
	if got := Space(m).Look(t.Context()); got[0].State != OK {
		t.Errorf("%+v", got)
	}
	judged(t, "speed", Speed(m).Look(t.Context()),
		"warning: not checked: "+m.Data+" does not exist yet")
	if m.Begun() {
		t.Error("a directory that is not there has begun")
	}
}

func TestJudgeSpeed(t *testing.T) {
	for _, c := range []struct {
		speed speed
		err   error
		want  string
	}{
		{speed{time.Millisecond, 3 * time.Millisecond, 200e6}, nil,
			"ok: fsync takes 1ms on the disk of d (slowest: 3ms); write throughput is 200 MB/s"},
		{speed{200 * time.Millisecond, time.Second, 200e6}, nil,
			"warning: fsync takes 200ms on the disk of d (slowest: 1s); every write waits for an fsync"},
		{speed{500 * time.Millisecond, time.Second, 200e6}, nil,
			"error: fsync takes 500ms on the disk of d (slowest: 1s); every write waits for an fsync"},
		{speed{2 * time.Second, 3 * time.Second, 1e6}, nil,
			"error: fsync takes 2s on the disk of d (slowest: 3s); every write waits for an fsync"},
		{speed{time.Millisecond, time.Millisecond, 2e6}, nil, "warning: the disk of d writes only 2.0 MB/s"},
		{speed{}, syscall.EROFS, "error: the disk of d cannot be written to: read-only file system"},
		{speed{}, fs.ErrPermission, "warning: not checked: permission denied"},
		{speed{}, context.DeadlineExceeded, "error: the disk of d did not finish a short test in time"},
	} {
		judged(t, c.want, judgeSpeed("d", c.speed, c.err), c.want)
	}
}

// The file of the test has no name while it is written to, and is gone however the test ends.
func TestSpeedLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	disk := vfs.NewFault(vfs.OS)
	for _, c := range []struct {
		name string
		err  error
		want string
	}{
		{"measured", nil, "fsync takes"},
		{"full", syscall.ENOSPC, "no space left on device"},
		{"failing", syscall.EIO, "input/output error"},
	} {
		disk.SetHook(func(op vfs.Op, _ string) error {
			if op != vfs.OpWrite && op != vfs.OpSync {
				return nil
			}
			if names, err := os.ReadDir(dir); err != nil || len(names) != 0 {
				t.Errorf("%s: the directory holds %v while the disk is measured, %v", c.name, names, err)
			}
			return c.err
		})
		got := Speed(&Machine{FS: disk, Data: dir, ReserveBytes: 1}).Look(t.Context())
		if len(got) != 1 || !strings.Contains(got[0].Text, c.want) || (c.err != nil) != (got[0].State == Error) {
			t.Errorf("%s: %+v", c.name, got)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	disk.SetHook(func(op vfs.Op, _ string) error {
		if op == vfs.OpWrite {
			cancel()
		}
		return nil
	})
	if _, err := measure(ctx, disk, dir); !errors.Is(err, context.Canceled) {
		t.Errorf("an interrupted test ended with %v", err)
	}
	if names, err := os.ReadDir(dir); err != nil || len(names) != 0 {
		t.Errorf("the directory holds %v, %v", names, err)
	}
}

func TestSpeedWritesNothingOnAFullDisk(t *testing.T) {
	disk := vfs.NewFault(vfs.OS)
	dir := t.TempDir()
	disk.SetFree(1 << 20)
	judged(t, "full", Speed(&Machine{FS: disk, Data: dir, ReserveBytes: 1}).Look(t.Context()),
		"warning: not checked: "+dir+" has too little free space for the disk speed test")
	if n := disk.Calls(vfs.OpCreate); n != 0 {
		t.Errorf("%d files were made", n)
	}
}

func TestHere(t *testing.T) {
	for host, want := range map[string]bool{"127.0.0.1": true, "::1": true, "0.0.0.0": true, "192.0.2.1": false, "2001:db8::1": false} {
		if got := Here(t.Context(), host); got != want {
			t.Errorf("%s: %t", host, got)
		}
	}
}

func TestDialled(t *testing.T) {
	for listen, want := range map[string]string{":9092": "localhost:9092", "0.0.0.0:9092": "127.0.0.1:9092", "[::]:9092": "[::1]:9092", "core-1:9092": "core-1:9092", "nowhere": "nowhere"} {
		if got := Dialled(listen); got != want {
			t.Errorf("%s: %s", listen, got)
		}
	}
}

func TestJudgePorts(t *testing.T) {
	kafka, node := Address{"kafka", "127.0.0.1:9092"}, Address{"node", "127.0.0.1:9093"}
	us, java := Process{7, "sluice"}, Process{8, "java"}
	for _, c := range []struct {
		ports   []port
		answers bool
		want    string
	}{
		{[]port{{kafka, nil, Process{}}, {node, nil, Process{}}}, false,
			"ok: nothing runs here yet; available addresses: 127.0.0.1:9092 (kafka), 127.0.0.1:9093 (node)"},
		{[]port{{kafka, syscall.EADDRINUSE, us}, {node, syscall.EADDRINUSE, us}}, false, "ok: sluice (process 7) holds 127.0.0.1:9092 (kafka), 127.0.0.1:9093 (node)"},
		{[]port{{kafka, syscall.EADDRINUSE, Process{}}}, true,
			"ok: the running node or gateway holds 127.0.0.1:9092 (kafka)"},
		{[]port{{kafka, syscall.EADDRINUSE, Process{}}}, false,
			"warning: 127.0.0.1:9092 (kafka) is in use by a process of another user"},
		{[]port{{kafka, syscall.EADDRINUSE, java}, {node, nil, Process{}}}, false,
			"error: 127.0.0.1:9092 (kafka) is in use by java (process 8)"},
		{[]port{{kafka, syscall.EADDRINUSE, us}, {node, nil, Process{}}}, false,
			"warning: sluice (process 7) holds 127.0.0.1:9092 (kafka), but not 127.0.0.1:9093 (node): that process uses a " +
				"different configuration"},
		{[]port{{kafka, syscall.EADDRINUSE, us}, {node, syscall.EADDRINUSE, Process{9, "sluice"}}}, false,
			"warning: several Sluice processes hold the configured ports: sluice (process 7) holds 127.0.0.1:9092 " +
				"(kafka); sluice (process 9) holds 127.0.0.1:9093 (node)"},
		{[]port{{kafka, syscall.EADDRNOTAVAIL, Process{}}}, false, "warning: no interface of this machine has the address 127.0.0.1:9092 (kafka)"},
		{[]port{{kafka, syscall.EACCES, Process{}}}, false, "error: this user may not listen on 127.0.0.1:9092 (kafka)"},
		{[]port{{kafka, errors.New("nonsense"), Process{}}}, false,
			"error: cannot listen on 127.0.0.1:9092 (kafka): nonsense"},
		{nil, false, "ok: no fixed ports are configured"},
	} {
		judged(t, c.want, judgePorts(c.ports, c.answers), c.want)
	}
}

func TestPortsOfAStandby(t *testing.T) {
	us := Process{7, "sluice"}
	mqtt, http := Address{"mqtt.listen", ":1883"}, Address{"http.listen", ":8080"}
	for want, ports := range map[string][]port{
		"ok: sluice (process 7) holds :8080 (http.listen)": {{mqtt, nil, Process{}}, {http, syscall.EADDRINUSE, us}},
		"warning: sluice (process 7) holds :1883 (mqtt.listen), but not :8080 (http.listen): that process uses a " +
			"different configuration": {{mqtt, syscall.EADDRINUSE, us}, {http, nil, Process{}}},
	} {
		judged(t, want, judgePorts(withoutUnusedOnStandby(ports, "http.listen"), false), want)
	}
}

// Whoever listens is found, on the address itself and on all addresses.
func TestPortsNameTheProcess(t *testing.T) {
	for _, listen := range []string{"127.0.0.1:0", ":0"} {
		l, err := net.Listen("tcp", listen)
		if err != nil {
			t.Fatal(err)
		}
		_, number, _ := net.SplitHostPort(l.Addr().String())
		addr := "127.0.0.1:" + number
		m := &Machine{Listen: []Address{{"kafka", addr}, {"node", "127.0.0.1:0"}}, Answers: func(context.Context) bool { return false }}
		name, _ := os.ReadFile("/proc/self/comm")
		judged(t, listen, Ports(m).Look(t.Context()), fmt.Sprintf("error: %s (kafka) is in use by %s (process %d)",
			addr, strings.TrimSpace(string(name)), os.Getpid()))
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		judged(t, "closed", Ports(m).Look(t.Context()), "ok: nothing runs here yet; available addresses: "+addr+" (kafka)")
	}
}

// A port can be looked at while a program begins to listen there.
func TestBindable(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := l.Addr().(*net.TCPAddr).AddrPort()
	for _, host := range []string{"127.0.0.1", "0.0.0.0", "localhost", ""} {
		if err := bindable(t.Context(), net.JoinHostPort(host, fmt.Sprint(addr.Port()))); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("%q: a taken port gives %v", host, err)
		}
	}
	l.Close()
	for _, host := range []string{"127.0.0.1", "0.0.0.0", "localhost", ""} {
		if err := bindable(t.Context(), net.JoinHostPort(host, fmt.Sprint(addr.Port()))); err != nil {
			t.Errorf("%q: a free port gives %v", host, err)
		}
	}
	if err := bindable(t.Context(), "192.0.2.1:1"); !errors.Is(err, syscall.EADDRNOTAVAIL) {
		t.Errorf("an address of nobody gives %v", err)
	}
}

func TestListening(t *testing.T) {
	const table = `  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0100007F:2384 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 11 1 0000 100 0 0 10 0
   1: 0200007F:2384 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 12 1 0000 100 0 0 10 0
   2: 0100007F:2384 0100007F:E000 01 00000000:00000000 00:00000000 00000000     0        0 13 1 0000 100 0 0 10 0
   3: 00000000000000000000000000000000:2385 00000000000000000000000000000000:0000 0A 00000000:00000000 00:00000000 00000000 0 0 14 1 0000 100 0 0 10 0
   4: broken
`
	for addr, want := range map[string]string{
		"127.0.0.1:9092": "[socket:[11]]", "0.0.0.0:9092": "[socket:[11] socket:[12]]", "core-1:9092": "[socket:[11] socket:[12]]",
		"127.0.0.1:9093": "[socket:[14]]", "127.0.0.1:9094": "[]", "nowhere": "[]",
	} {
		if got := fmt.Sprint(listening(table, addr)); got != want {
			t.Errorf("%s: %s, want %s", addr, got, want)
		}
	}
}
