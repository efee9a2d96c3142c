package opcua

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/gopcua/opcua/ua"
	"github.com/gopcua/opcua/uacp"

	"sluice/edge/internal/opcua/opcuatest"
)

func (r *rig) expectAlarm(after time.Duration, kind int, text string) {
	r.t.Helper()
	got := r.client.devices[0].alarms(time.Now().Add(after))[kind]
	if !strings.Contains(got, text) || text == "" && got != "" {
		r.t.Errorf("the alarm is %q, want %q", got, text)
	}
}

func TestSmallQueueShortensTheIntervalOrIsAnAlarm(t *testing.T) {
	for least, alarm := range map[time.Duration]string{intervalMin: "", 500 * time.Millisecond: "set sampling: 500ms"} {
		t.Run(least.String(), func(t *testing.T) {
			r := newRig(t, onePoint)
			r.server.SetFaults(opcuatest.Faults{QueueMax: 1, IntervalMin: least})
			r.running()
			equal(t, r.status().IntervalMs, milliseconds(least))
			r.expectAlarm(0, alarmQueue, alarm)
			_, subscriptions, _ := r.server.Counts()
			equal(t, subscriptions, 1)
		})
	}
}

func TestQueueThatStaysTooSmallIsAGap(t *testing.T) {
	r := newRig(t, onePoint)
	r.server.SetFaults(opcuatest.Faults{QueueMax: 1, IntervalMin: 500 * time.Millisecond})
	r.running()
	r.expectGap("", time.Time{})
	lost := time.Now()
	r.set(1, 2)
	r.awaitValues("a", "0", "2")
	r.set(3, 4)
	r.awaitValues("a", "0", "2", "4")
	r.expectGap(causeSmallQueue, lost) // the next is due in a minute, and begins where this one ends
	_, gaps := r.stored()
	r.stop()
	if complete := r.client.devices[0].memory.complete; complete > gaps[0].LastTimeMs {
		t.Errorf("the time up to %d counts as complete, after the gap %+v", complete, gaps[0])
	}
}

// lastOfFive has the point "a" last, so that it is in the last subscription.
const lastOfFive = "name,node\nb,ns=1;s=b\nc,ns=1;s=b\nd,ns=1;s=b\ne,ns=1;s=b\na,ns=1;s=a"

func TestPointsBeyondTheLimitGetMoreSubscriptions(t *testing.T) {
	r := newRig(t, lastOfFive)
	r.server.Set("b", int32(0))
	r.server.SetFaults(opcuatest.Faults{ItemsMax: 2})
	r.running()
	r.awaitValues("b", "0")
	r.awaitValues("e", "0")
	r.loseResponse(func() {}, 1, 2)
	r.awaitValues("a", "0", "1", "2")
	r.crash()
	r.server.ExpireSessions()
	r.set(3)
	r.server.Set("b", int32(1))
	r.start()
	r.awaitValues("a", "0", "1", "2", "3")
	r.awaitValues("b", "0", "1")
	r.awaitValues("e", "0", "1")
	r.expectGap("", time.Time{})
	await(t, "all is acknowledged", func() bool { _, _, kept := r.server.Counts(); return kept == 0 })
	_, subscriptions, _ := r.server.Counts()
	equal(t, [2]int{subscriptions, r.status().RejectedPoints}, [2]int{3, 0})

	lost := time.Now()
	r.loseResponse(r.server.Forget, 4)
	r.expectGap(causeMessage, lost)
}

func TestPointsBeyondTheLimitOfASessionAreAnAlarm(t *testing.T) {
	r := newRig(t, lastOfFive)
	r.server.Set("b", int32(0))
	r.server.SetFaults(opcuatest.Faults{ItemsMax: 2, SessionItemsMax: 4})
	r.start()
	r.awaitValues("e", "0")
	r.awaitValues("a", "badTooManyMonitoredItems")
	r.expectAlarm(0, alarmPoints, "rejects 1 of its points")
	_, subscriptions, _ := r.server.Counts()
	equal(t, subscriptions, 2)
}

func TestRequestsStayWithinTheAnnouncedSize(t *testing.T) {
	t.Parallel()
	limits := &uacp.Acknowledge{ReceiveBufSize: 8192, SendBufSize: 8192, MaxChunkCount: 8, MaxMessageSize: 65536}
	r, list := &rig{t: t, server: opcuatest.StartLimited(t, limits)}, "name,node\n"
	r.config = Server{Name: "plc", URL: "opc.tcp://" + r.server.Address(), Security: securityNone, Timeout: time.Minute}
	for n := range 1200 {
		node := fmt.Sprintf("DB_Conveyor.Section_%d.Motor_Current", n)
		list += fmt.Sprintf("p%d,ns=1;s=%s\n", n, node)
		r.server.Set(node, int32(n))
	}
	r.prepare(list)
	r.start()
	await(t, "all values have arrived", func() bool { return r.status().Readings == 1200 })
	equal(t, r.status().Connections, 1)
}

func TestValuesUnderAFrozenTimestampGetTheirOwnTimes(t *testing.T) {
	r := newRig(t, onePoint)
	r.server.SetFaults(opcuatest.Faults{Source: time.Now().Add(-time.Hour)})
	r.set(0)
	r.running()
	r.expectAlarm(0, alarmFrozen, "")
	r.set(1, 2, 3)
	r.awaitValues("a", "0", "1", "2", "3")
	all := r.readings("a")
	for i := 1; i < len(all); i++ {
		if all[i].Time <= all[i-1].Time || all[i].At().Sub(all[0].At()) < time.Hour {
			t.Errorf("reading %d is at %v, after one at %v", i, all[i].At(), all[i-1].At())
		}
	}
	r.expectAlarm(0, alarmFrozen, "timestamp: server")
}

func TestServerTimestampCanBeChosen(t *testing.T) {
	r := newRig(t, onePoint)
	r.config.Timestamp = timestampServer
	r.server.SetFaults(opcuatest.Faults{Source: time.Now().Add(-24 * time.Hour)})
	r.set(0)
	r.running()
	equal(t, time.Since(r.readings("a")[0].At()).Round(time.Hour), 0)
}

func TestSamplesFromBeforeAClockWasSetKeepTheirTimes(t *testing.T) {
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, wrong := range []time.Duration{-400 * 24 * time.Hour, time.Hour} {
		var k serverClock
		k.observe(now.Add(wrong), now)
		k.observe(now.Add(10*time.Second), now.Add(10*time.Second))
		equal(t, k.correct(now.Add(wrong+time.Second)), now.Add(time.Second))
		equal(t, k.correct(now.Add(9*time.Second)), now.Add(9*time.Second))
	}
}

func TestBadQualityReachesEachElementAndRaisesAnAlarm(t *testing.T) {
	r := newRig(t, onePoint+"\nlevels,ns=1;s=levels")
	r.server.Set("levels", []int32{1, 2})
	r.running()
	r.server.Set("levels", ua.StatusBadSensorFailure)
	r.awaitValues("levels.0", "1", "badSensorFailure")
	r.awaitValues("levels.1", "2", "badSensorFailure")
	r.expectAlarm(alarmAfter, alarmPoints, "points without a value")
	r.server.Set("levels", []int32{3, 4})
	r.awaitValues("levels.1", "2", "badSensorFailure", "4")
	r.expectAlarm(alarmAfter, alarmPoints, "")
}

func TestValueThatBecameBadDuringAnOutageReachesEachElement(t *testing.T) {
	r := newRig(t, onePoint+"\nlevels,ns=1;s=levels")
	r.server.Set("levels", []int32{1, 2})
	r.running()
	r.awaitValues("levels.1", "2")
	r.loseResponse(func() { r.server.Set("levels", ua.StatusBadSensorFailure) }, 1)
	r.awaitValues("levels.1", "2", "badSensorFailure")
}

func TestInvalidListStopsOnlyItsServerUntilItIsCorrected(t *testing.T) {
	r := newRig(t, "name\na")
	r.start()
	r.expectAlarm(0, alarmList, "points.csv")
	must(t, os.WriteFile(r.config.Points, []byte(onePoint), 0o600))
	must(t, r.client.Reload())
	r.awaitValues("a", "0")
	r.expectAlarm(0, alarmList, "")
}

func TestBrowseListsAnArrayOrItsElements(t *testing.T) {
	b := &browser{session: &session{}}
	b.namespaces.Store(new([]string))
	var rows []row
	for name, omitted := range map[string]string{"short": "", "long": "too long"} {
		array := &found{id: ua.NewStringNodeID(0, name), path: name}
		element := &found{id: ua.NewStringNodeID(0, name+"[0]"), path: name + ".0", array: array}
		rows = append(rows, row{found: array, kind: "Double[]", omitted: omitted}, row{found: element, kind: "Double"})
	}
	must(t, b.list(rows))
	text := string(b.CSV)
	if b.Points != 2 || !strings.Contains(text, "\nshort,") || !strings.Contains(text, "\nlong.0,") {
		t.Errorf("the list is\n%s", text)
	}
}
