package edge

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"

	"sluice/core/vfs"
	"sluice/edge/device"
	"sluice/edge/statefile"
)

// leave subscribes in a persistent session and disconnects.
func (g *gateway) leave(h hello, filters ...string) {
	g.t.Helper()
	d, _ := g.connect(4, h)
	for _, filter := range filters {
		d.subscribe(filter, 1)
	}
	d.send([]byte{0xE0, 0})
	d.ends()
	g.await(func() bool { return !strings.Contains(g.sessions(), h.id+" online") })
}

// sessions describes each session as: client id, state, subscriptions, queued and dropped messages.
func (g *gateway) sessions() string {
	var all []string
	for _, s := range g.mqtt.Sessions() {
		state := map[bool]string{true: "online", false: "offline"}[s.Online]
		if s.Client != "sender" {
			all = append(all, fmt.Sprint(s.Client, " ", state, " ", s.Subscriptions, s.Queued, s.Dropped))
		}
	}
	return strings.Join(all, "; ")
}

func (g *gateway) expectSessions(want string) {
	g.t.Helper()
	if got := g.sessions(); got != want {
		g.t.Fatalf("sessions: %s, want %s", got, want)
	}
}

// sendNumbers publishes the numbers from first to last. An open gateway ignores the credentials.
func (g *gateway) sendNumbers(topic string, first, last int) {
	g.t.Helper()
	d, _ := g.connect(4, hello{id: "sender", clean: true, user: "sender", password: "x"})
	for i := first; i <= last; i++ {
		d.publish(publish{topic: topic, payload: fmt.Sprint(i), qos: 1, id: uint16(i)})
	}
	for i := first; i <= last; i++ {
		d.acked(puback, uint16(i))
	}
}

func (g *gateway) restart() *gateway {
	g.t.Helper()
	g.mustStop()
	return startGateway(g.t, vfs.OS, g.config)
}

// editSessions opens the sessions of a stopped gateway.
func editSessions(t *testing.T, c Config, fn func(*statefile.Binary) error) {
	t.Helper()
	file, err := statefile.OpenBinary(vfs.OS, filepath.Join(c.DataDir, "sessions.state"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if err := fn(file); err != nil {
		t.Fatal(err)
	}
}

func expectStored(t *testing.T, c Config, want string) {
	t.Helper()
	count := map[string]int{}
	editSessions(t, c, func(file *statefile.Binary) error {
		return file.Each("", func(key string, _ []byte) error {
			bucket, _, _ := strings.Cut(key, "/")
			count[bucket]++
			return nil
		})
	})
	got := fmt.Sprintf("%d entries, %d runs, %d messages", count["queue"], count["runs"], count["messages"])
	if got != want {
		t.Errorf("the store has %s, want %s", got, want)
	}
}

func TestSessionLeftWithAnUnsetClock(t *testing.T) {
	t.Parallel()
	g := startGateway(t, vfs.OS, testConfig(t))
	g.leave(hello{id: "expired"}, "cmd")
	g.leave(hello{id: "valve"}, "cmd")
	g.sendNumbers("cmd", 1, 1)
	g.mustStop()
	editSessions(t, g.config, func(file *statefile.Binary) error {
		lifetime := g.config.MQTT.SessionExpiryMax
		left := map[string]time.Time{"valve": time.Unix(100, 0), "expired": time.Now().Add(-lifetime - time.Hour)}
		return file.Each("sessions/", func(key string, value []byte) error {
			var state map[int]any
			if err := cbor.Unmarshal(value, &state); err != nil {
				return err
			}
			state[2] = left[strings.TrimPrefix(key, "sessions/")].Add(lifetime).UnixMilli()
			value, err := cbor.Marshal(state)
			if err != nil {
				return err
			}
			return file.Commit([]statefile.Change{{Key: key, Value: value}})
		})
	})
	g = startGateway(t, vfs.OS, g.config)
	g.await(func() bool { return !strings.Contains(g.sessions(), "expired") })
	g.expectSessions("valve offline [cmd] 1 0")
	d, _ := g.connect(4, hello{id: "valve"})
	d.gets("cmd", "1")
}

func TestOfflineSessionsShareTheirMessages(t *testing.T) {
	t.Parallel()
	g := startGateway(t, vfs.OS, testConfig(t))
	for _, id := range []string{"a", "b", "c"} {
		g.leave(hello{id: id}, "#")
	}
	g.sendNumbers("t", 1, 300)
	g = g.restart()
	g.sendNumbers("t", 301, 600)
	g.mustStop()
	expectStored(t, g.config, "0 entries, 9 runs, 600 messages")

	g = startGateway(t, vfs.OS, g.config)
	d, _ := g.connect(4, hello{id: "a"})
	g.sendNumbers("t", 601, 610)
	for i := 1; i <= 610; i++ {
		d.gets("t", fmt.Sprint(i))
	}
	d.subscribe("#", 1) // the gateway has now read all acknowledgements
	g.expectSessions("a online [#] 0 0; b offline [#] 610 0; c offline [#] 610 0")
	if err := g.mqtt.DeleteSessions(t.Context(), []string{"b", "a"}); err == nil {
		t.Error("deleted the session of a connected client")
	}
	if err := g.mqtt.DeleteSessions(t.Context(), []string{"b", "c"}); err != nil {
		t.Fatal(err)
	}
	g.mustStop()
	expectStored(t, g.config, "0 entries, 0 runs, 0 messages")
}

func TestQueuesKeepTheOldFormatUntilTheUpgradeIsFinal(t *testing.T) {
	t.Parallel()
	g := startGatewayWith(t, Options{FormatAllows: func(version int) bool { return version <= 2 }}, testConfig(t))
	g.leave(hello{id: "a"}, "#")
	g.sendNumbers("t", 1, 3)
	g.mustStop()
	g.expectSessionFiles("sessions.db")
	startGateway(t, vfs.OS, g.config).mustStop() // migrates the entries as they are
	expectStored(t, g.config, "3 entries, 0 runs, 0 messages")
	g = startGateway(t, vfs.OS, g.config)
	g.sendNumbers("t", 4, 5)
	d, _ := g.restart().connect(4, hello{id: "a"})
	for i := 1; i <= 5; i++ {
		d.gets("t", fmt.Sprint(i))
	}
}

func TestFullSubscriberQueueRaisesAnAlarm(t *testing.T) {
	t.Parallel()
	c := testConfig(t)
	c.MQTT.QueueMessages = 10
	g := startGateway(t, vfs.OS, c)
	g.leave(hello{id: "historian"}, "#")
	g.sendNumbers("t", 1, 12)
	g.expectSessions("historian offline [#] 10 2")
	g = g.restart()
	if a := g.SubscriberAlarms(); len(a) != 1 || !strings.Contains(a[0], `subscriber "historian" is full`) {
		t.Fatalf("alarms: %q", a)
	}
	d, _ := g.connect(4, hello{id: "historian"})
	for i := 1; i <= 10; i++ {
		d.gets("t", fmt.Sprint(i))
	}
	g.await(func() bool { return len(g.SubscriberAlarms()) == 0 })
}

func TestPermissionsApplyToOfflineSessions(t *testing.T) {
	t.Parallel()
	for _, stopped := range []bool{false, true} {
		c, _ := withDevices(t)
		g := startGateway(t, vfs.OS, c)
		g.addWithPassword("x", nil, "sender", "narrowed", "removed", "revoked")
		for _, name := range []string{"narrowed", "removed", "revoked"} {
			g.leave(hello{id: name, user: name, password: "x"}, "own", "cmd/#")
		}
		g.sendNumbers("cmd/other", 1, 1)
		g.sendNumbers("own", 2, 2)
		if stopped {
			g.mustStop()
		}
		store := device.StoreIn(c.DataDir)
		err := store.Add([]string{"narrowed"}, time.Hour, func(d *device.Device, _ device.Issue) error {
			d.Subscribe = []string{"own"}
			return nil
		})
		if err == nil {
			err = store.Remove([]string{"removed"}, nil)
		}
		if err != nil {
			t.Fatal(err)
		}
		g.revoke("revoked")
		if stopped {
			g = startGateway(t, vfs.OS, c)
		}
		g.await(func() bool { return g.sessions() == "narrowed offline [own] 1 0" })
		g.sendNumbers("cmd/other", 3, 3)
		g.sendNumbers("own", 4, 4)
		d, _ := g.restart().connect(4, hello{id: "narrowed", user: "narrowed", password: "x"})
		d.gets("own", "2")
		d.gets("own", "4")
	}
}

func TestSessionsRequireTheAdminToken(t *testing.T) {
	t.Parallel()
	g := startGateway(t, vfs.OS, testConfig(t))
	g.leave(hello{id: "a"}, "#")
	for _, header := range []string{"", "Bearer ", "Bearer wrong"} {
		if code, body := g.post(SessionsPath, "", `["a"]`, "Authorization", header); code != 401 {
			t.Errorf("%q: %d %s", header, code, body)
		}
	}
	g.expectSessions("a offline [#] 0 0")
}
