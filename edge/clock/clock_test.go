package clock

import (
	"strconv"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"sluice/core/record"
	"sluice/core/vfs"
)

// box is a machine whose clocks the test sets, with a log of messages that are a second apart.
type box struct {
	t     *testing.T
	fs    *vfs.Mem
	now   Reading
	clock *Clock
	log   []int64 // the gateway's time of each message
}

const hour = 3600_000

// noon is the true time when the box starts.
const noon = 1_790_000_000_000

func newBox(t *testing.T, wall int64) *box {
	b := &box{t: t, fs: vfs.NewMem(), now: Reading{wall, 5000}}
	b.start()
	return b
}

func (b *box) start() {
	b.t.Helper()
	c, err := Open(Options{FS: b.fs, File: "clock", Read: func() Reading { return b.now }})
	if err != nil {
		b.t.Fatal(err)
	}
	b.clock = c
	c.Look(0, int64(len(b.log)), int64(len(b.log)))
}

func (b *box) wait(seconds int64) {
	b.now.Wall += seconds * 1000
	b.now.Running += seconds * 1000
}

// take has n messages arrive, one a second.
func (b *box) take(n int) {
	for range n {
		b.wait(1)
		end := int64(len(b.log))
		b.clock.Look(0, end, end+1)
		b.log = append(b.log, b.now.Wall)
	}
}

type sent struct {
	Time    int64
	Headers string
}

// send is what the uplink makes of the messages from one on. Every second one has a time of its own in its payload.
func (b *box) send(from int) (all []sent) {
	corrections := b.clock.Corrections(int64(from), int64(len(b.log)))
	for i := from; i < len(b.log); i++ {
		r := record.Record{Headers: []record.Header{{Key: "mqtt.client", Value: []byte("c")}, {Key: headerTime, Value: strconv.AppendInt(nil, b.log[i], 10)}}}
		ms := b.log[i]
		if i%2 == 1 {
			ms = 77
		}
		if corrections != nil {
			ms, r = b.clock.Correct(corrections, int64(i), ms, r)
		}
		s := sent{Time: ms}
		for _, h := range r.Headers[1:] {
			s.Headers += h.Key + "=" + string(h.Value) + " "
		}
		all = append(all, s)
	}
	return all
}

func same(t *testing.T, got, want any) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatalf("(-want +got)\n%s", diff)
	}
}

func TestAClockThatIsRightChangesNothing(t *testing.T) {
	b := newBox(t, noon)
	b.take(3)
	b.now.Wall += 400 // slewed
	b.take(2)
	b.start()
	b.take(1)
	if c := b.clock.Corrections(0, 6); c != nil {
		t.Errorf("corrections %x", c)
	}
}

// The box begins in 1970; the time server answers after three messages.
func TestBeforeTheTimeServerAnswers(t *testing.T) {
	b := newBox(t, 0)
	b.take(3)
	same(t, b.send(2), []sent{{-1, "gateway.time=3000 gateway.clock=not set "}}) // nobody knows the time yet: its age counts from its arrival in the core
	b.now.Wall = noon + 3000
	b.take(2)
	want := []sent{
		{noon + 1000, "gateway.time=1790000001000 gateway.clock=1790000000000 "},
		{77, "gateway.time=1790000002000 gateway.clock=1790000000000 "},
		{noon + 3000, "gateway.time=1790000003000 gateway.clock=1790000000000 "},
		{77, "gateway.time=1790000004000 "},
		{noon + 5000, "gateway.time=1790000005000 "},
	}
	same(t, b.send(0), want)
	b.start() // the process, not the machine
	same(t, b.send(0), want)
}

func TestCoreIsHeardBeforeTheFirstLook(t *testing.T) {
	b := newBox(t, noon)
	b.clock.Heard(time.UnixMilli(noon), 0)
	b.take(1)
	b.fs, b.now = b.fs.CrashClone(nil), Reading{noon + 5000, 5000} // two days later, with the last saved time
	c, err := Open(Options{FS: b.fs, File: "clock", Read: func() Reading { return b.now }})
	if err != nil {
		t.Fatal(err)
	}
	b.clock = c
	same(t, c.Status().(Status).ToldByCore, false)
	c.Heard(time.UnixMilli(noon+5000+48*hour), 0)
	b.take(2)
	same(t, b.send(2)[0].Time, int64(noon+7000+48*hour))
}

// The power goes before the time server has answered: the time of the first start is only known to lie before the second.
func TestPowerCutBeforeTheTimeServerAnswers(t *testing.T) {
	b := newBox(t, 0)
	b.take(2)
	b.fs = b.fs.CrashClone(nil)
	b.now = Reading{0, 5000}
	b.start()
	b.take(1)
	b.now.Wall = noon + 1000
	b.take(1)
	got := b.send(0)
	if got[0].Time >= noon || got[0].Time < noon-2*time.Minute.Milliseconds() || got[0].Headers != "gateway.time="+strconv.FormatInt(got[0].Time, 10)+" gateway.clock="+strconv.FormatInt(got[0].Time-1000, 10)+" guessed " {
		t.Errorf("the first message: %+v", got[0])
	}
	if got[2].Time != noon+1000 || got[3].Headers != "gateway.time=1790000002000 " {
		t.Errorf("after the second start: %+v", got[2:])
	}
}

// Set ahead and back again: what came in between is corrected by what it was wrong, the rest stays.
func TestSetAheadAndBack(t *testing.T) {
	b := newBox(t, noon)
	b.take(1)
	b.now.Wall += 2 * hour
	b.take(1)
	b.now.Wall -= 2 * hour
	b.take(1)
	same(t, b.send(0), []sent{
		{noon + 1000, "gateway.time=1790000001000 "}, {77, "gateway.time=1790000002000 gateway.clock=-7200000 "}, {noon + 3000, "gateway.time=1790000003000 "},
	})
}

// A message is written together with others that came after the clock had been set: its own time says which clock it is of.
func TestSetWhileMessagesWait(t *testing.T) {
	b := newBox(t, noon-2*hour)
	b.take(1)
	b.log = append(b.log, b.now.Wall+300)
	b.now.Wall += 2 * hour
	b.wait(1)
	b.log = append(b.log, b.now.Wall)
	b.clock.Look(0, 1, 3)
	b.take(1)
	got := b.send(0)
	same(t, []int64{got[0].Time, got[2].Time}, []int64{noon + 1000, noon + 2000})
	same(t, got[1].Headers, "gateway.time=1790000001300 gateway.clock=7200000 ")
	same(t, got[3].Headers, "gateway.time=1790000003000 ")
}

// The core's clock counts more than the gateway's, also for what comes later, and until the gateway's is set right.
func TestAheadOfTheCore(t *testing.T) {
	b := newBox(t, noon+2*hour)
	b.take(1)
	b.clock.Heard(time.UnixMilli(noon+1000), 100*time.Millisecond)
	b.take(1)
	got := b.send(0)
	if d := got[0].Time - (noon + 1000); d < 0 || d > 100 || got[1].Time != 77 {
		t.Errorf("sent %+v", got)
	}
	if d := b.clock.Now().UnixMilli() - (noon + 2000); d < 0 || d > 100 {
		t.Errorf("now is %v", b.clock.Now())
	}
	before := got
	b.clock.Heard(time.UnixMilli(noon+1900), time.Second) // less exact, and no contradiction
	same(t, b.send(0), before)
	b.now.Wall += hour // a wrong hand: the core knows better
	b.take(1)
	if got := b.send(0); got[2].Time-(noon+3000) > 100 || got[0] != before[0] {
		t.Errorf("after the clock was set wrong: %+v", got)
	}
	b.now.Wall -= 3 * hour
	b.take(1)
	if got := b.send(0); got[0].Time != noon+1000 || got[3].Headers != "gateway.time=1790000004000 " {
		t.Errorf("after the clock was set right: %+v", got)
	}
}

// The core has confirmed the clock once. Whoever sets it wrong then is not believed.
func TestSetWrongAfterTheCoreHasTold(t *testing.T) {
	b := newBox(t, noon)
	b.take(1)
	b.clock.Heard(time.UnixMilli(noon+900), 200*time.Millisecond)
	b.now.Wall += 2 * hour
	b.take(2)
	same(t, b.send(0), []sent{
		{noon + 1000, "gateway.time=1790000001000 "}, {77, "gateway.time=1790000002000 gateway.clock=-7200000 "}, {noon + 3000, "gateway.time=1790000003000 gateway.clock=-7200000 "},
	})
}

// Where a rule leaves the headers out only a time before all times of readings is known to be the gateway's.
func TestWithoutHeaders(t *testing.T) {
	b := newBox(t, 0)
	b.take(1)
	b.now.Wall = noon
	b.take(1)
	c := b.clock.Corrections(0, 2)
	for ms, want := range map[int64]int64{1000: noon, noon - 5: noon - 5} {
		if got, r := b.clock.Correct(c, 0, ms, record.Record{}); got != want || r.Headers != nil {
			t.Errorf("%d becomes %d, want %d", ms, got, want)
		}
	}
}

func TestAgesDoNotJump(t *testing.T) {
	b := newBox(t, 0)
	b.take(1)
	if _, known := b.clock.At(0, b.log[0]); known {
		t.Error("the time of a message is known although the clock is not set")
	}
	b.now.Wall = noon
	b.take(1)
	if ms, known := b.clock.At(0, b.log[0]); !known || noon-ms > 1000 {
		t.Errorf("the message is of %d", ms)
	}
}

// The file holds what the log needs, and a damaged one is no reason not to start.
func TestTheFileStaysSmall(t *testing.T) {
	b := newBox(t, noon)
	for range 50 {
		b.now.Wall += hour
		b.take(1)
	}
	b.now.Wall += hour
	b.clock.Look(40, 50, 50)
	if n := len(b.clock.mu.Eras); n > 12 {
		t.Errorf("%d eras for 10 messages", n)
	}
	if err := vfs.WriteFile(b.fs, "clock", []byte("{")); err != nil {
		t.Fatal(err)
	}
	b.start()
}

func TestEarliestAfterTheClockIsLost(t *testing.T) {
	b := newBox(t, noon)
	b.wait(2 * 24 * 3600)
	b.take(1)
	want := b.now.Wall
	b.fs, b.now = b.fs.CrashClone(nil), Reading{100_000, 5000}
	b.start()
	if got, known := b.clock.Earliest(); known || got.UnixMilli() != want {
		t.Errorf("got %d, %v; want %d, false", got.UnixMilli(), known, want)
	}
}
