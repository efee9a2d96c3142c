package bench

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestTurnsMediansRatio(t *testing.T) {
	r, err := fakes(t, nil).Run(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	x := r.Rows[0]
	// Runs 1 to 12 are the warm-up.
	ours, theirs := numbers(x.values(0, "mb_s")), numbers(x.values(1, "mb_s"))
	if ours != "13.0 16.0 19.0" || theirs != "14.0 17.0 20.0" {
		t.Errorf("runs %s and %s", ours, theirs)
	}
	if f := x.Figures[0]; f.Unit != "MB/s" || f.Medians != [2]float64{16, 17} || f.FsyncRatio != 16.0/18 {
		t.Errorf("%+v", f)
	}
	if x.Systems != [2]System{{"Sluice", "1.2.3"}, {"Apache Kafka", "4.3.1"}} {
		t.Errorf("%+v", x.Systems)
	}
	var text bytes.Buffer
	const want = "produce-1k MB/s 16.0 17.0 0.94 18.0 0.89 13.0 16.0 19.0 | 14.0 17.0 20.0 | 15.0 18.0 21.0"
	if err := r.Text(&text); err != nil || !strings.Contains(strings.Join(strings.Fields(text.String()), " "), want) {
		t.Errorf("%v\n%s", err, &text)
	}
}

func TestAgainstAnotherBuild(t *testing.T) {
	c := fakes(t, map[string]string{"peers/kafka": "exit 1"})
	c.Against, c.Turns = c.Sluice, 1
	r, err := c.Run(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if f := r.Rows[0].Figures[0]; f.Medians != [2]float64{1, 2} {
		t.Errorf("%+v", f)
	}
}

func TestPeerThatDoesNotStart(t *testing.T) {
	_, err := fakes(t, map[string]string{"peers/kafka": "echo Kafka did not start: no Java >&2; exit 1"}).Run(t.Context())
	if err == nil || !strings.Contains(err.Error(), "start Apache Kafka: ") || !strings.Contains(err.Error(), "no Java") {
		t.Error(err)
	}
}

// A load that had errors has measured something else.
func TestLoadWithErrors(t *testing.T) {
	r, err := fakes(t, map[string]string{"load/kafka-load": `echo '{"errors":7,"mb_s":900}'`}).Run(t.Context())
	if err == nil || !strings.Contains(err.Error(), "7 errors") || len(r.Rows) > 0 {
		t.Errorf("%v, %+v", err, r)
	}
}

func TestRowsAfterAFailedRowStillRun(t *testing.T) {
	c := fakes(t, map[string]string{
		"load/kafka-load": `case "$*" in *produce-100b*) echo broken >&2; exit 1; esac; echo '{"mb_s":1}'`,
	})
	c.Alone, c.Turns, c.Only = true, 1, []string{"produce-1k", "produce-100b", "produce-zstd"}
	var finished []string
	c.Finished = func(r *Report) { finished = append(finished, r.Rows[len(r.Rows)-1].Name) }
	_, err := c.Run(t.Context())
	if want := "produce-100b: Sluice: load/kafka-load: exit status 1: broken"; err == nil || err.Error() != want {
		t.Errorf("error %v, want %s", err, want)
	}
	if got := strings.Join(finished, " "); got != "produce-1k produce-zstd" {
		t.Errorf("finished: %s", got)
	}
}

// An interrupt ends the load, both clusters and the servers that the kit has started: the clean-up of fakes looks for them.
func TestInterrupt(t *testing.T) {
	// Each script tells that it is under way, and then stays.
	const stay = `echo >$(dirname $0)/runs; exec tail -f $0`
	for at, script := range map[string]string{"load/kafka-load": stay, "peers/kafka": startKafka + stay} {
		t.Run(at, func(t *testing.T) {
			c := fakes(t, map[string]string{at: script})
			runs := filepath.Join(c.Kit, filepath.Dir(at), "runs")
			if err := syscall.Mkfifo(runs, 0o600); err != nil {
				t.Fatal(err)
			}
			ctx, interrupt := context.WithCancel(t.Context())
			go func() {
				_, _ = os.ReadFile(runs)
				interrupt()
			}()
			if _, err := c.Run(ctx); !errors.Is(err, context.Canceled) {
				t.Error(err)
			}
			nothingRuns(t, c.Kit)
			if left, _ := filepath.Glob(filepath.Join(c.Data, "*", "*")); len(left) > 0 {
				t.Errorf("left on the disk: %v", left)
			}
		})
	}
}

func TestRunsThatCannotBegin(t *testing.T) {
	for what, change := range map[string]func(*Config){
		"conformance kit not found":  func(c *Config) { c.Kit = t.TempDir() },
		`unknown workload "produce"`: func(c *Config) { c.Only = []string{"produce"} },
		"the number of runs":         func(c *Config) { c.Turns = 0 },
	} {
		c := fakes(t, nil)
		change(&c)
		if _, err := c.Run(t.Context()); !errors.Is(err, ErrUnfit) || !strings.Contains(err.Error(), what) {
			t.Errorf("%s: %v", what, err)
		}
	}
}

// A run that was killed leaves Kafka, and files: the next one ends and removes both.
func TestAfterKilledRun(t *testing.T) {
	c := fakes(t, nil)
	k := &apacheKafka{kafkaIn(c.Data, kit(c.Kit))}
	if err := errors.Join(os.MkdirAll(filepath.Join(c.Data, oursDir, "core-1"), 0o755), k.start(t.Context())); err != nil {
		t.Fatal(err)
	}
	if len(k.pids()) != 1 {
		t.Fatalf("servers %v", k.pids())
	}
	release, err := claim(c.Data)
	if err != nil {
		t.Fatal(err)
	}
	release()
	if left, _ := filepath.Glob(filepath.Join(c.Data, "*", "*")); len(k.pids()) > 0 || len(left) > 0 {
		t.Errorf("left: servers %v, files %v", k.pids(), left)
	}
}

func TestTwoRunsInOneDirectory(t *testing.T) {
	c := fakes(t, nil)
	release, err := claim(c.Data)
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	if _, err := c.Run(t.Context()); !errors.Is(err, ErrUnfit) || !strings.Contains(err.Error(), "another run uses "+c.Data) {
		t.Error(err)
	}
}
