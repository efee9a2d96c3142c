package fleet

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func number(n int64) *int64 { return &n }

// usual is a report with all fields.
func usual() Report {
	return Report{
		Name: "pump-7", ID: "1a2b3c4d", Version: "1.2", Time: time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC), Uptime: 100, Next: 3600,
		Backlog: Backlog{Records: 5000, Bytes: 1 << 20, Age: 600, Drain: number(60)}, Alarms: []string{"one"}, Refused: 3, DeadLetters: 2,
		Clock: Clock{Synchronised: true, Offset: number(12)}, Disk: Disk{Free: 1 << 30, Total: 1 << 34}, Configuration: &Configuration{Revision: 7, Last: 7, Outcome: "applied"},
	}
}

func TestReportsComeBackWhole(t *testing.T) {
	r := usual()
	text := r.Encode()
	if len(text) > 600 {
		t.Errorf("a usual report has %d bytes: %s", len(text), text)
	}
	got, err := DecodeReport(text)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(r, got); diff != "" {
		t.Error(diff)
	}
}

func TestReportsStaySmall(t *testing.T) {
	r := usual()
	long := strings.Repeat("ä", 1000)
	r.LinkError, r.Configuration.Reason, r.Alarms = long, long, []string{long, "", "", "", "", "", "", "", "", long, long}
	got, err := DecodeReport(r.Encode())
	if err != nil || len(r.Encode()) > 2500 || len(got.Alarms) != alarmsMax || got.LinkError != strings.Repeat("ä", 100)+"…" {
		t.Errorf("%d bytes: %+v, %v", len(r.Encode()), got, err)
	}
	if len(r.Alarms) != 11 || r.Configuration.Reason != long {
		t.Error("the report itself was cut")
	}
}

func TestWhatIsNoReportIsRefused(t *testing.T) {
	for text, want := range map[string]string{
		"": "unexpected end", "[]": "cannot unmarshal", `{"name":""}`: "must not be empty",
		`{"name":"a/b"}`: "without a slash", `{"name":"*"}`: "must not be *",
		`{"name":"a\u001b[2J"}`: "printable", `{"name":"` + strings.Repeat("a", 101) + `"}`: "longer than 100", strings.Repeat(" ", reportBytesMax+1): "longer than",
	} {
		if _, err := DecodeReport([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: the error is %v, want %q", text, err, want)
		}
	}
	if _, err := DecodeReport([]byte(`{"name":"a","of_a_later_release":1}`)); err != nil {
		t.Error(err)
	}
}

func TestEndOfASmallBacklogIsReported(t *testing.T) {
	small, inTransit := Backlog{Records: 146, Age: 70}, Backlog{Records: 3, Age: 1}
	for _, c := range []struct {
		last, now Backlog
		want      bool
	}{
		{small, Backlog{}, true}, {small, inTransit, true}, {small, small, false},
		{inTransit, Backlog{}, false}, {Backlog{}, inTransit, false},
	} {
		last, now := Report{Backlog: c.last}, Report{Backlog: c.now}
		if got := now.Changed(&last); got != c.want {
			t.Errorf("from %v to %v: changed is %v", c.last, c.now, got)
		}
	}
}

func TestChanged(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Report)
		want   bool
	}{
		"nothing":                  {func(*Report) {}, false},
		"time passes":              {func(r *Report) { r.Uptime += 300; r.Time = r.Time.Add(time.Hour) }, false},
		"a restart":                {func(r *Report) { r.Uptime = 1 }, true},
		"another release":          {func(r *Report) { r.Version = "1.3" }, true},
		"an alarm":                 {func(r *Report) { r.Alarms = append(r.Alarms, "two") }, true},
		"an alarm is over":         {func(r *Report) { r.Alarms = nil }, true},
		"the backlog moves a bit":  {func(r *Report) { r.Backlog.Records += 900; r.Backlog.Age += 30 }, false},
		"the backlog doubles":      {func(r *Report) { r.Backlog.Records *= 2 }, true},
		"the backlog is gone":      {func(r *Report) { r.Backlog = Backlog{} }, true},
		"one more refused device":  {func(r *Report) { r.Refused++ }, false},
		"many more of them":        {func(r *Report) { r.Refused = 100 }, true},
		"a dead letter":            {func(r *Report) { r.DeadLetters++ }, true},
		"the clock is not in time": {func(r *Report) { r.Clock.Synchronised = false }, true},
		"the clock jumps":          {func(r *Report) { r.Clock.Offset = number(-7200_000) }, true},
		"the disk fills":           {func(r *Report) { r.Disk.Free /= 2 }, true},
		"a trial begins":           {func(r *Report) { r.Configuration = &Configuration{Revision: 7, Trial: 8} }, true},
		"the same configuration":   {func(r *Report) { r.Configuration = &Configuration{Revision: 7, Last: 7, Outcome: "applied"} }, false},
	} {
		last, now := usual(), usual()
		c.change(&now)
		if got := now.Changed(&last); got != c.want {
			t.Errorf("%s: changed is %v", name, got)
		}
	}
	if first := usual(); !first.Changed(nil) {
		t.Error("the first report is none")
	}
	healthy := Report{Name: "a"}
	refusing := healthy
	refusing.Refused = 1
	if !refusing.Changed(&healthy) {
		t.Error("the first refused device is no change")
	}
}

func TestPrint(t *testing.T) {
	r := usual()
	r.Alarms = append(r.Alarms, "two\x1b[2J")
	r.Clock.Offset = number(-1500)
	var out strings.Builder
	if err := r.Print(&out); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"gateway          pump-7/1a2b3c4d\n", "version          1.2, up 1m40s\n",
		"backlog          5000 records, 1.0 MB, the oldest 10m old, expected to drain in about 1m\n",
		"alarms           one\n                 two�[2J\n", "refused devices  3 since the gateway started\n",
		"clock            synchronised, 1.5s behind the core\n",
		"disk             1.1 GB of 17 GB free\n", "configuration    remote revision 7\n",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is missing in\n%s", want, out.String())
		}
	}
}

func TestSizesAndTimes(t *testing.T) {
	for n, want := range map[int64]string{0: "0 B", 999: "999 B", 1000: "1.0 kB", 9_949: "9.9 kB", 12_345: "12 kB", 999_499: "999 kB", 999_600: "1.0 MB", 83_000_000_000: "83 GB"} {
		if got := Bytes(n); got != want {
			t.Errorf("%d bytes are %q, want %q", n, got, want)
		}
	}
	for n, want := range map[int64]string{-5: "0s", 0: "0s", 59: "59s", 60: "1m", 61: "1m1s", 3600: "1h", 3661: "1h1m", 90_000: "1d1h", 86_401: "1d"} {
		if got := Duration(n); got != want {
			t.Errorf("%d s are %q, want %q", n, got, want)
		}
	}
}

// box writes what a system says of itself.
func box(t *testing.T, files map[string]string) string {
	t.Helper()
	root := t.TempDir()
	for name, text := range files {
		if err := os.MkdirAll(filepath.Join(root, filepath.Dir(name)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(root, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

func TestMachine(t *testing.T) {
	root := box(t, map[string]string{
		"etc/machine-id": "m\n", "proc/device-tree/serial-number": "100000\x00",
		"sys/class/net/eth0/address": "02:00:00:00:00:01\n", "sys/class/net/eth0/addr_assign_type": "0\n", "sys/devices/pci0/eth0/x": "",
		"sys/class/net/wwan0/address": "02:00:00:00:00:02\n", "sys/class/net/wwan0/addr_assign_type": "0\n", "sys/devices/usb1/wwan0/x": "",
		"sys/class/net/wlan0/address": "02:00:00:00:00:03\n", "sys/class/net/wlan0/addr_assign_type": "3\n", "sys/devices/pci0/wlan0/x": "",
		"sys/class/net/lo/address": "00:00:00:00:00:00\n", "sys/class/net/lo/addr_assign_type": "0\n",
	})
	for card, device := range map[string]string{"eth0": "pci0/eth0", "wwan0": "usb1/wwan0", "wlan0": "pci0/wlan0"} {
		if err := os.Symlink(filepath.Join(root, "sys/devices", device), filepath.Join(root, "sys/class/net", card, "device")); err != nil {
			t.Fatal(err)
		}
	}
	if diff := cmp.Diff([]string{"m", "100000", "02:00:00:00:00:01"}, machine(root)); diff != "" {
		t.Error(diff)
	}
}

func TestCopiesOfADirectoryHaveAnIdentityOfTheirOwn(t *testing.T) {
	one, two := t.TempDir(), t.TempDir()
	id := Identity(one)
	if again, other := Identity(one), Identity(two); id != again || id == other {
		t.Errorf("%s, %s, %s", id, again, other)
	}
	moved := one + "-moved"
	if err := os.Rename(one, moved); err != nil {
		t.Fatal(err)
	}
	if Identity(moved) != id {
		t.Error("a directory that was moved is another one")
	}
}
