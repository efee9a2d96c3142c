package commands

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/devicemsg"
	"sluice/core/systopic"
	"sluice/core/topiclog"
	"sluice/core/wait"
)

// nightly is due five minutes after the start of virtual time, and then every day.
const nightly = `{"id":"s","name":"Night","select":"lamp-*","command":{"payload":"ON"},"at":"01:05",` +
	`"timezone":"Europe/Paris"`

func withSchedule(t *testing.T, test func(*town, *bridge)) {
	withTown(t, func(w *town) {
		w.install("north", "", "lamp-1")
		w.install("south", "", "lamp-2")
		b := w.start(0)
		w.expect(b.post(contractor, "command-schedules", nightly+`,"devices":2}`), "now has 1 devices")
		w.expect(b.post(contractor, "command-schedules", nightly+`}`), `"next":"2000-01-01T01:05:00+01:00"`)
		test(w, b)
	})
}

func TestTwoBridgesRunAScheduleOnce(t *testing.T) {
	withSchedule(t, func(w *town, b *bridge) {
		w.start(0)
		w.install("north", "", "lamp-3")
		w.pass(4*time.Minute + 55*time.Second)
		w.expect(w.received(), "[]")
		w.pass(time.Minute)
		w.expect(w.received(), "[lamp-1:ON lamp-3:ON]")
		w.expect(w.commands("depot")[0].Expires, "2000-01-01 00:20:00")
		w.expect(b.o.Schedules.Problem(), "<nil>")
	})
}

func TestMissedRunsAreReportedAndNotExecuted(t *testing.T) {
	withSchedule(t, func(w *town, b *bridge) {
		b.stop()
		w.pass(27 * time.Hour)
		b = w.start(0)
		w.pass(time.Minute)
		w.expect(w.received(), "[]")
		w.expect(b.o.Schedules.Problem(),
			`missed runs: 2; the schedule "Night" was due at 2000-01-02 01:05 CET, but no bridge was running`)
		w.expect(b.post(operator, "command-schedules", nightly+`,"version":1}`), `"version":2`)
		w.expect(b.o.Schedules.Problem(), "<nil>")

		b.stop()
		w.pass(21*time.Hour + 10*time.Minute) // six minutes late
		w.start(0)
		w.pass(time.Minute)
		w.expect(w.received(), "[lamp-1:ON]") // the operator's edit has not widened it
		w.expect(w.commands("depot")[0].Expires, "2000-01-03 00:20:00")
	})
}

func TestRunMissedInAnOutageNamesTheOutage(t *testing.T) {
	for want, bridgeStops := range map[string]bool{"but no bridge was running": true, "but no gateway with": false} {
		withSchedule(t, func(w *town, b *bridge) {
			if bridgeStops {
				b.stop()
			} else {
				w.announce(devicemsg.Presence{Gateway: "depot", State: devicemsg.Offline},
					devicemsg.Presence{Gateway: "yard", State: devicemsg.Offline})
				b.stop()
				b = w.start(0)
			}
			wait.Sleep(w.Context(), time.Hour)
			if bridgeStops { // it returns before the gateways
				b = w.start(0)
				wait.Sleep(w.Context(), time.Minute)
			}
			w.pass(2 * time.Minute)
			w.expect(w.received(), "[]")
			w.expect(b.o.Schedules.Problem(), `missed runs: 1; the schedule "Night" was due at 2000-01-01 01:05 CET, `+want)
		})
	}
}

func TestScheduleStopsWithoutItsAuthorsPermission(t *testing.T) {
	for name, revoke := range map[string]func(*town){
		"removed": func(w *town) { w.owners.Delete(contractor.ID) },
		"moved":   func(w *town) { w.owners.Store(contractor.ID, role("nora", "place=south")) },
	} {
		t.Run(name, func(t *testing.T) {
			withSchedule(t, func(w *town, b *bridge) {
				revoke(w)
				w.pass(6 * time.Minute)
				w.expect(w.received(), "[]")
				w.expect(b.o.Schedules.Problem(), "its author nora may no longer command these devices")
			})
		})
	}
}

func TestPausedAndForeignSchedules(t *testing.T) {
	withSchedule(t, func(w *town, b *bridge) {
		other := role("sue", "place=south")
		w.expect(b.post(other, "command-schedules", nightly+`,"version":1}`), "no schedule has the id")
		w.expect(b.post(other, "command-schedules/delete", `{"id":"s","version":1}`), "no schedule has the id")
		w.expect(b.post(contractor, "command-schedules", nightly+`,"version":1,"paused":true}`), `"paused":true`)
		w.pass(6 * time.Minute)
		w.expect(b.post(contractor, "command-schedules", nightly+`,"version":2}`), `"next":"2000-01-02`)
		w.pass(time.Minute)
		w.expect(fmt.Sprint(w.received(), b.o.Schedules.Problem()), "[]<nil>")
	})
}

func TestScheduleFollowsTheCoresClock(t *testing.T) {
	for _, skew := range []time.Duration{-3 * time.Hour, 16 * time.Minute, 400 * 24 * time.Hour} {
		withSchedule(t, func(w *town, b *bridge) {
			b.stop()
			b = w.start(skew)
			w.pass(4*time.Minute + 50*time.Second)
			w.expect(w.received(), "[]")
			w.pass(time.Minute)
			w.expect(fmt.Sprint(w.received(), b.o.Schedules.Problem()), "[lamp-1:ON]<nil>")
			w.expect(b.o.Groups.Problem(), "the bridge's clock differs from the core's by "+skew.Abs().String())
		})
	}
}

func TestClockAlertEndsWhenTheCoresClockIsCorrected(t *testing.T) {
	withTown(t, func(w *town) {
		b := w.start(0)
		p := devicemsg.Presence{Gateway: "depot", State: devicemsg.Online}
		w.must(w.kafka.ProduceSync(w.Context(), &kgo.Record{
			Topic: systopic.Presence, Key: p.Key(), Value: p.Encode(), Timestamp: time.Now().Add(time.Hour),
		}).FirstErr())
		_, err := b.o.Groups.Now(w.Context())
		w.must(err)
		w.expect(b.o.Groups.Problem(), "differs from the core's by 1h")
		w.pass(2 * time.Minute)
		w.expect(b.o.Groups.Problem(), "<nil>")
	})
}

// The documents return to their state before a run. It is repeated only while a gateway ignores its commands.
func TestScheduleAfterARollback(t *testing.T) {
	for _, later := range []time.Duration{time.Minute, 20 * time.Minute} {
		withSchedule(t, func(w *town, b *bridge) {
			logs, err := topiclog.Describe(w.Context(), w.kafka, systopic.Documents)
			w.must(err)
			var backup []*kgo.Record
			w.must(logs[0].Scan(w.Context(), 0, 1, func(r *kgo.Record) {
				backup = append(backup, &kgo.Record{Topic: r.Topic, Key: r.Key, Value: r.Value})
			}))
			w.pass(5*time.Minute + later)
			admin := kadm.NewClient(w.kafka)
			_, err = admin.DeleteTopic(w.Context(), systopic.Documents)
			w.must(err)
			_, err = admin.CreateTopic(w.Context(), 1, 1, nil, systopic.Documents)
			w.must(err)
			w.must(w.kafka.ProduceSync(w.Context(), backup...).FirstErr())
			w.pass(time.Minute)
			if sent := w.commands("depot"); later == time.Minute {
				w.expect(len(sent) == 2 && sent[0].value == sent[1].value, "true")
			} else {
				w.expect(fmt.Sprint(len(sent), " ", b.o.Schedules.Problem()), "1 missed runs: 1")
			}
		})
	}
}
