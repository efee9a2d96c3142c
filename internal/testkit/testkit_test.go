package testkit

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// failing is a test whose failure is expected.
type failing struct {
	testing.TB
	message string
}

func (f *failing) Fatalf(format string, args ...any) {
	f.message = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func expectFailure(t *testing.T, want string, test func(testing.TB)) {
	t.Helper()
	f, done := &failing{TB: t}, make(chan struct{})
	go func() {
		defer close(done)
		test(f)
	}()
	<-done
	if !strings.Contains(f.message, want) {
		t.Errorf("the test failed with %q, want %q", f.message, want)
	}
}

func TestWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		checks := 0
		Until(t, "the third check", func() bool {
			checks++
			return checks >= 3
		})
		if checks != 3 {
			t.Errorf("%d checks", checks)
		}
		expectFailure(t, "waited 2m0s for a leader: there is none", func(t testing.TB) {
			Await(t, "a leader", func() error { return errors.New("there is none") })
		})
		c := make(chan int, 1)
		c <- 7
		if got := Receive(t, "a number", c); got != 7 {
			t.Errorf("received %d", got)
		}
		expectFailure(t, "waited 2m0s for a number", func(t testing.TB) { Receive(t, "a number", c) })
	})
}

func TestClusters(t *testing.T) {
	topic := kfake.SeedTopics(1, "mqtt")
	roundTrip := func(t *testing.T, c *Cluster) {
		client := c.Client(kgo.DefaultProduceTopic("mqtt"), kgo.ConsumeTopics("mqtt"))
		if err := client.ProduceSync(t.Context(), kgo.StringRecord("21.5")).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if got := client.PollFetches(t.Context()).Records(); len(got) != 1 || string(got[0].Value) != "21.5" {
			t.Errorf("consumed %v", got)
		}
	}
	roundTrip(t, NewCluster(t, topic))
	synctest.Test(t, func(t *testing.T) { roundTrip(t, NewVirtualCluster(t, new(kfake.VirtualNetwork), topic)) })
}

func shell(script string) *exec.Cmd { return exec.Command("sh", "-c", script) }

func TestProcesses(t *testing.T) {
	const server = "trap 'echo stopped; exit %d' TERM; echo serves >&2; while :; do sleep 0.01; done"
	p := Launch(t, shell(fmt.Sprintf(server, 0)), "serves")
	p.Stop()
	if got := p.Output(); got != "serves\nstopped\n" {
		t.Errorf("it printed %q", got)
	}
	expectFailure(t, "exit status 3", func(t testing.TB) { Launch(t, shell(fmt.Sprintf(server, 3)), "serves").Stop() })
	expectFailure(t, `ended before it printed "serves"`, func(t testing.TB) { Launch(t, shell("true"), "serves") })
	expectFailure(t, "exit status 4\nfull", func(t testing.TB) { Run(t, shell("echo full >&2; exit 4")) })
}

func TestChildrenEndWithTheTest(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Run("launch", func(t *testing.T) {
		parent := shell("sleep 1000 & echo serves; wait")
		parent.ExtraFiles = []*os.File{w}
		Launch(t, parent, "serves")
	})
	closed := make(chan error, 1)
	go func() {
		err := w.Close()
		_, readErr := io.ReadAll(r) // returns when the child, too, has closed the pipe
		closed <- errors.Join(err, readErr, r.Close())
	}()
	if err := Receive(t, "the child to end", closed); err != nil {
		t.Error(err)
	}
}
