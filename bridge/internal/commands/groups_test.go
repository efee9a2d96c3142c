package commands

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/bridge/internal/access/grant"
	"sluice/bridge/internal/commands/group"
	"sluice/core/devicemsg"
	"sluice/core/inventory"
	"sluice/core/systopic"
)

func TestGroupIsConfirmedPacedAndReported(t *testing.T) {
	withTown(t, func(w *town) {
		w.install("north", "", "lamp-10", "lamp-9", "lamp-1")
		b := w.start(0)
		const request = `{"id":"g","select":"lamp-*","rate":2,"command":{"payload":{"a": "<b>"}}`
		w.expect(b.post(operator, "command-groups", request+`}`), `"devices" is required`)
		w.expect(b.post(operator, "command-groups", request+`,"devices":2}`), "now has 3 devices, but 2 were confirmed")
		w.expect(b.post(operator, "command-groups", `{"select":" ","devices":3}`), "a selector is required")
		w.expect(b.post(operator, "command-groups", request+`,"devices":3}`), `"state":"sending"`)
		w.install("north", "", "lamp-2") // after the start
		w.expect(b.post(operator, "command-groups", request+`,"devices":3}`), `"devices":3`)
		w.expect(b.post(operator, "command-groups", `{"id":"g","select":"*","devices":4}`), "a different group command")
		w.pass(5 * time.Second)
		w.expect(w.received(), `[lamp-1:{"a": "<b>"} lamp-9:{"a": "<b>"} lamp-10:{"a": "<b>"}]`)
		sent := w.commands("depot")
		w.expect(fmt.Sprint(sent[1].at.Sub(sent[0].at), sent[2].at.Sub(sent[1].at).Round(time.Second)), "0s 1s")

		w.report(devicemsg.Succeeded, sent[0])
		w.report(devicemsg.Failed, sent[1])
		w.expect(b.results("g"), "[waiting lamp-1:succeeded lamp-9:failed lamp-10:queued]")
		w.pass(16 * time.Minute)
		b.stop()
		run, _ := w.start(0).o.Groups.Get("g")
		w.expect(fmt.Sprint(run.State, run.Summary), "done{map[expired:1 failed:1 succeeded:1] 1 0}")
	})
}

// The bridge dies at each of its writes in turn. The core has either stored that write or not.
func TestGroupSurvivesAKillAtEveryWrite(t *testing.T) {
	for kill := range 14 {
		withTown(t, func(w *town) {
			w.install("north", "", lamps(6)...)
			first := w.start(0)
			first.send("g", "*", "ON", 6, 2)
			writes, stored, killed := 0, kill%2 == 1, make(chan struct{})
			w.fake.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
				if writes++; writes <= kill/2 {
					return nil, nil, false
				}
				w.fake.DropControl()
				w.fake.SleepControl(first.stop)
				defer close(killed)
				if stored {
					return nil, nil, false
				}
				return nil, errors.New("the request is lost"), true
			})
			<-killed
			w.announce(devicemsg.Presence{Gateway: "depot", Device: "lamp-3", State: devicemsg.Offline},
				devicemsg.Presence{Gateway: "yard", Device: "lamp-3", State: devicemsg.Online})
			before := w.commands("depot")
			w.report(devicemsg.Succeeded, before[:len(before)/2]...)
			second, _ := w.start(0), w.start(0)
			w.pass(30 * time.Second)

			values := map[string]string{}
			for i, c := range w.commands("depot") {
				// A gateway ignores a record that is identical to one that it remembers.
				if earlier, ok := values[c.Device]; ok && earlier != c.value {
					w.Errorf("kill %d: %s and %s", kill, earlier, c.value)
				}
				if i >= len(before) && slices.ContainsFunc(before[:len(before)/2],
					func(done written) bool { return done.ID == c.ID }) {
					w.Errorf("kill %d: the finished command %s was written again", kill, c.ID)
				}
				values[c.Device] = c.value
			}
			if len(values) != 6 || len(w.commands("depot")) > 8 || len(w.commands("yard")) > 0 {
				w.Errorf("kill %d: %s", kill, w.received())
			}
			w.expect(second.results("g"), "[waiting ")
		})
	}
}

func TestGroupIsNotContinuedLate(t *testing.T) {
	withTown(t, func(w *town) {
		w.install("north", "", lamps(3)...)
		b := w.start(0)
		b.send("g", "*", "ON", 3, 1)
		w.pass(1500 * time.Millisecond)
		b.stop()
		w.pass(3 * time.Hour)
		b = w.start(0)
		w.pass(30 * time.Second)
		w.expect(w.received(), "[lamp-1:ON]")
		w.expect(b.results("g"), "[done lamp-1:expired lamp-2:expired lamp-3:expired]")
		run, _ := b.o.Groups.Get("g")
		w.expect(run.Problem, "expired before the bridge had sent it")
	})
}

func TestCancelGroupThroughAnotherBridge(t *testing.T) {
	withTown(t, func(w *town) {
		w.install("north", "", lamps(4)...)
		first, second := w.start(0), w.start(0)
		first.send("g", "*", "ON", 4, 2)
		w.pass(1500 * time.Millisecond)
		w.report(devicemsg.Succeeded, w.commands("depot")[0])
		w.expect(second.post(contractor, "command-groups/cancel", `{"id":"g"}`), "no group command has the id")
		w.expect(second.post(operator, "command-groups/cancel", `{"id":"g"}`), `"cancelled_by":"ana"`)
		w.pass(5 * time.Second)
		w.expect(w.received(), "[lamp-1:ON lamp-2:ON lamp-2:cancel]")
		w.report(devicemsg.Cancelled, w.commands("depot")[1])
		w.pass(5 * time.Second)
		w.expect(second.results("g"), "[done lamp-1:succeeded lamp-2:cancelled lamp-3:cancelled lamp-4:cancelled]")
	})
}

// pauseByRestore sends a group command to two of four lamps, pauses it as bridge/backup does, and starts a new bridge.
func (w *town) pauseByRestore() *bridge {
	w.install("north", "", lamps(4)...)
	b := w.start(0)
	b.send("g", "*", "ON", 4, 2)
	w.pass(1500 * time.Millisecond)
	b.stop()
	w.report(devicemsg.Succeeded, w.commands("depot")[0])
	run, _ := b.o.Groups.Get("g")
	run.State, run.Paused = group.Cancelling, true
	value, err := json.Marshal(map[string]any{"format": 1, "kind": "command-group", "id": "g", "version": 9, "value": run})
	w.must(err)
	record := &kgo.Record{Topic: systopic.Documents, Key: []byte("command-group/g/9/x"), Value: value}
	w.must(w.kafka.ProduceSync(w.Context(), record).FirstErr())
	b = w.start(0)
	w.pass(time.Minute)
	w.report(devicemsg.Cancelled, w.commands("depot")[1])
	w.pass(5 * time.Second)
	w.expect(w.received(), "[lamp-1:ON lamp-2:ON lamp-2:cancel]")
	w.expect(b.results("g"), "[waiting lamp-1:succeeded lamp-2:cancelled lamp-3:pending lamp-4:pending]")
	run, _ = b.o.Groups.Get("g")
	w.expect(b.shown(run).State, "paused")
	return b
}

func TestResumedGroupReachesTheRemainingDevices(t *testing.T) {
	withTown(t, func(w *town) {
		b := w.pauseByRestore()
		w.expect(b.post(contractor, "command-groups/resume", `{"id":"g"}`), "no group command has the id")
		w.expect(b.post(operator, "command-groups/resume", `{"id":"g"}`), `"state":"sending"`)
		w.expect(b.post(operator, "command-groups/resume", `{"id":"g"}`), "is not paused")
		w.pass(10 * time.Second)
		w.expect(w.received(), "[lamp-1:ON lamp-2:ON lamp-2:cancel lamp-3:ON lamp-4:ON lamp-2:ON]")
		w.expect(b.results("g:resumed"), "[waiting lamp-2:queued]")
	})
}

func TestPausedGroupExpires(t *testing.T) {
	withTown(t, func(w *town) {
		b := w.pauseByRestore()
		w.pass(20 * time.Minute)
		w.expect(b.post(operator, "command-groups/resume", `{"id":"g"}`), "has expired")
		w.expect(b.results("g"), "[done lamp-1:succeeded lamp-2:cancelled lamp-3:expired lamp-4:expired]")
	})
}

func TestPausedGroupIsCancelled(t *testing.T) {
	withTown(t, func(w *town) {
		b := w.pauseByRestore()
		w.expect(b.post(operator, "command-groups/cancel", `{"id":"g"}`), `"cancelled_by":"ana"`)
		w.pass(5 * time.Second)
		w.expect(b.results("g"), "[done lamp-1:succeeded lamp-2:cancelled lamp-3:cancelled lamp-4:cancelled]")
	})
}

func TestLaterGroupDoesNotOvertake(t *testing.T) {
	withTown(t, func(w *town) {
		w.install("north", "", append(lamps(3), "pump")...)
		b := w.start(0)
		b.send("z", "lamp-*", "ON", 3, 1)
		w.pass(10 * time.Millisecond)
		b.send("a", "lamp-3", "OFF", 1, 1)
		b.send("b", "pump", "GO", 1, 1)
		w.pass(10 * time.Second)
		w.expect(w.received(), "[lamp-1:ON pump:GO lamp-2:ON lamp-3:ON lamp-3:OFF]")
	})
}

func TestGroupCancelsOlderCommandsOfRoamingDevices(t *testing.T) {
	withTown(t, func(w *town) {
		w.install("north", "", lamps(2)...)
		b := w.start(0)
		b.send("on", "lamp-1", "ON", 1, 1)
		w.pass(5 * time.Second)
		w.report(devicemsg.AtGateway, w.commands("depot")...) // and then depot loses its link
		for _, name := range lamps(2) {
			w.announce(devicemsg.Presence{Gateway: "depot", Device: name, State: devicemsg.Offline},
				devicemsg.Presence{Gateway: "yard", Device: name, State: devicemsg.Online})
		}
		b.send("off", "*", "OFF", 2, 2)
		w.pass(5 * time.Second)
		w.expect(w.received(), "[lamp-1:ON lamp-1:cancel]")
		w.expect(b.results("off"), "lamp-1:skipped unordered lamp-2:queued]")
		w.expect(w.commands("yard")[0].Device, "lamp-2")
	})
}

func TestCommandsStayWithinTheirScope(t *testing.T) {
	withTown(t, func(w *town) {
		w.install("north", "", "lamp-n")
		w.install("south", "", "lamp-s")
		w.install("north", "own-hub", "hall", "porch")
		w.install("north", "shared-hub", "gate")
		w.install("south", "shared-hub", "vault")
		b := w.start(0)
		for name, want := range map[string]string{
			"lamp-n": `true "id"`, "own-hub": `true "id"`, "shared-hub": `true ""`, "lamp-s": "false", "stranger": "false",
		} {
			p := inventory.DevicePresence{Device: name, Gateway: "depot", Client: "id"}
			shown := b.reach(contractor.Scope(grant.View)).show(&p)
			w.expect(fmt.Sprintf("%t %q", shown, p.Client), want)
		}
		for body, want := range map[string]string{
			`{"device":"lamp-s"}`:                    `no gateway has reported the device "lamp-s"`,
			`{"device":"lamp-s","gateway":"depot"}`:  `no gateway has reported the device "lamp-s"`,
			`{"device":"lamp-x"}`:                    `no gateway has reported the device "lamp-x"`,
			`{"device":"gate","topic":"vault/set"}`:  "also carries devices that your role does not cover",
			`{"device":"shared-hub","topic":"open"}`: "also carries devices that your role does not cover",
		} {
			w.expect(b.post(contractor, "commands", body), want)
		}
		w.expect(b.post(operator, "commands", `{"id":"s","device":"lamp-s","payload":"1"}`), `"queued"`)
		w.expect(b.post(contractor, "commands/cancel", `{"id":"s"}`), "no command has the id s")
		if got := b.post(contractor, "commands", `{"id":"s","device":"lamp-n"}`); strings.Contains(got, "lamp-s") {
			w.Error(got)
		}
		w.expect(b.post(contractor, "commands", `{"device":"lamp-n","payload":"2"}`), `"queued"`)

		const all = `{"id":%q,"select":"*","devices":4,"command":{"payload":"3","topic":%q}}`
		w.expect(b.post(contractor, "command-groups", fmt.Sprintf(all, "a", "")), `"devices":4`)
		w.expect(b.post(contractor, "command-groups", fmt.Sprintf(all, "b", "{device}/set")), `"devices":4`)
		w.pass(5 * time.Second)
		w.expect(b.results("a"), "gate:skipped scope hall:skipped hub lamp-n:queued porch:skipped hub]")
		w.expect(w.received(), "[lamp-s:1 lamp-n:2 lamp-n:3 own-hub:3 lamp-n:3 own-hub:3]")
		w.expect(w.commands("depot")[5].Topic, "porch/set")
	})
}

func TestWhoMaySendToGroups(t *testing.T) {
	withTown(t, func(w *town) {
		w.install("north", "", "lamp")
		b := w.start(0)
		login := func(name string, granted bool) *grant.Caller {
			return &grant.Caller{Name: name, Granted: granted, Grants: []grant.Grant{{Rights: grant.View}}}
		}
		const send, plan = `{"select":"*","devices":1}`, `{"name":"a","select":"*","at":"01:00","timezone":"UTC"}`
		w.expect(b.post(login("", false), "command-groups", send), "sending commands is disabled")
		b.o.Config.Senders = []string{"sam"}
		w.expect(b.post(login("bob", false), "command-groups", send), "bob may not send commands")
		w.expect(b.post(login("bob", false), "command-schedules", plan), "bob may not send commands")
		w.expect(b.post(login("sam", true), "command-groups", send), "your role does not allow")
		w.expect(b.post(login("sam", false), "command-groups", send), `"sending"`)
		b.o.Config.Anonymous = true
		w.expect(b.post(login("", false), "command-groups", send), `"sending"`)
		w.expect(b.post(login("", false), "command-schedules", plan), "only if the dashboard listens on a loopback")
		b.o.Logins.Core = []string{"127.0.0.1:9092"}
		w.expect(b.post(login("command/alice", false), "command-groups", send), "need the role operator")
	})
}

// SLUICE_GROUP_DEVICES sets another size, such as 100000.
func TestLargeGroup(t *testing.T) {
	n, _ := strconv.Atoi(cmp.Or(os.Getenv("SLUICE_GROUP_DEVICES"), "2500"))
	withTown(t, func(w *town) {
		w.install("north", "", lamps(n)...)
		b := w.start(0)
		b.send("g", "*", "ON", n, 1000)
		w.pass(time.Duration(n/1000+3) * time.Second)
		sent, devices := w.commands("depot"), map[string]bool{}
		for _, c := range sent {
			devices[c.Device] = true
		}
		w.report(devicemsg.Succeeded, sent...)
		w.pass(5 * time.Second)
		run, _ := b.o.Groups.Get("g")
		w.expect(fmt.Sprint(len(sent), len(devices), run.OK, " ", run.State), fmt.Sprint(n, n, n, " done"))
	})
}

func TestRetiredAndUnreportedDevices(t *testing.T) {
	withTown(t, func(w *town) {
		w.install("north", "", lamps(2)...)
		w.announce(devicemsg.Presence{Gateway: "depot", Device: "valve", State: devicemsg.Online})
		b := w.start(0)
		_, err := b.o.State.Devices.Edit(w.Context(), w.kafka, "ana", []inventory.Edit{
			{Device: "lamp-2", Action: inventory.ActionRetire}, {Device: "valve", Action: inventory.ActionAdd},
			{Device: "spare", Action: inventory.ActionAdd},
		}, false)
		w.must(err)
		b.send("g", "*", "ON", 3, 5)
		w.pass(5 * time.Second)
		w.expect(b.results("g"), "[waiting spare:skipped unreported valve:queued lamp-1:queued]")
	})
}
