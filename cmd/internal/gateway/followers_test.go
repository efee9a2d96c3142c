package gateway_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/backup"
	"sluice/bridge/fleet"
	"sluice/bridge/health"
	"sluice/bridge/position"
	"sluice/cmd/internal/cli/consume"
	"sluice/cmd/internal/coreconf"
	"sluice/cmd/internal/gateway"
	"sluice/cmd/internal/node"
	"sluice/core/admin"
	"sluice/core/devicemsg"
	"sluice/core/objstore"
	"sluice/core/porttest"
	"sluice/core/record"
	"sluice/core/systopic"
	"sluice/core/topiclog"
	"sluice/core/vfs"
	"sluice/edge/device"
)

// follower is a reader that keeps its position from one call of names to the next.
type follower struct {
	name string
	// holdsState is set if it forgets what the log has lost. The others have passed those records on.
	holdsState bool
	names      func() ([]string, error)
}

// TestFollowersOfChangingLogs is the contract of every reader of a topic: whatever happens to the log, it receives each
// committed record, and no aborted one.
func TestFollowersOfChangingLogs(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	c := &changingCore{commandCore: &commandCore{t: t, ctx: ctx}}
	c.broker, c.peer = porttest.Address(t), porttest.Address(t)
	c.run(t.TempDir(), c.broker)
	defer func() {
		cancel()
		c.consumers.Wait() // one that leaves its group needs the core
		c.stop()
	}()
	c.createTopics()

	c.write(kgo.TryCommit, "a")
	c.write(kgo.TryAbort, "aborted")
	c.write(kgo.TryCommit, "b")
	backups := c.newStore()
	_, err := backup.Save(ctx, backup.SaveOptions{Client: c.kafka, Store: backups, Timeout: time.Minute})
	c.must(err)
	c.followers = c.allFollowers() // after the backup, because a restore refuses the offsets of a group with members
	c.expect("transactions", "a b")

	c.stop()
	snapshot := c.copyOf(c.dir)
	c.run(c.dir, c.broker)
	c.append("c")
	c.expect("a restart", "a b c")
	for _, regrowth := range []string{"d", "e f"} {
		c.stop()
		c.run(c.copyOf(snapshot), porttest.Address(t)) // where no follower sees the log while it is short
		c.append(regrowth)
		c.stop()
		c.run(c.dir, c.broker)
		c.expect("a rollback", "a b "+regrowth)
	}

	c.deleteTopics()
	c.createTopics()
	c.append("g h i j k l m n o")
	c.expect("a recreation", "g h i j k l m n o")

	c.deleteTopics()
	_, err = backup.Restore(ctx, backup.RestoreOptions{
		Client: c.kafka, Store: backups, Timeout: time.Minute, Topics: followedTopics})
	c.must(err)
	c.append("p")
	c.expect("a restore", "a b p")
}

var followedTopics = []string{"plain", systopic.Devices, systopic.Presence, systopic.CommandsOf("gw")}

// recordsOf returns a record for each of followedTopics.
func recordsOf(name string) []*kgo.Record {
	p := devicemsg.Presence{Device: name, Gateway: "other", State: devicemsg.Offline, Since: time.Now(), Run: "1"}
	return []*kgo.Record{
		{Topic: "plain", Key: []byte(name), Value: []byte(name)},
		{Topic: systopic.Devices, Key: []byte(name), Value: fmt.Appendf(nil, `{"name":%q}`, name)},
		{Topic: systopic.Presence, Key: p.Key(), Value: p.Encode()},
		{Topic: systopic.CommandsOf("gw"), Value: fmt.Appendf(nil, `{"id":%q,"device":%[1]q}`, name)},
	}
}

// changingCore is a node that can be started from any copy of its directory.
type changingCore struct {
	*commandCore
	peer, dir, address string
	stop               func()
	followers          []follower
	consumers          sync.WaitGroup
}

func (c *changingCore) run(dir, address string) {
	config := coreconf.DefaultCore()
	config.Data, config.Kafka, config.Node, config.HTTP = dir, address, c.peer, ""
	config.FoundAfter, config.Topics.OffsetsPartitions = 0, 1
	ctx, cancel := context.WithCancel(context.Background())
	ready, done := make(chan struct{}), make(chan error, 1)
	go func() {
		done <- node.Run(ctx, config, slog.New(slog.DiscardHandler), func(node.Addresses) { close(ready) })
	}()
	select {
	case <-ready:
	case err := <-done:
		c.t.Fatal(err)
	}
	c.dir, c.address = dir, address
	c.kafka = c.connect()
	c.stop = sync.OnceFunc(func() { c.kafka.Close(); cancel(); c.must(<-done) })
}

func (c *changingCore) connect(options ...kgo.Opt) *kgo.Client {
	options = append(options, kgo.SeedBrokers(c.address), kgo.MetadataMinAge(10*time.Millisecond))
	client, err := kgo.NewClient(options...)
	c.must(err)
	return client
}

func (c *changingCore) copyOf(dir string) string {
	to := c.t.TempDir()
	c.must(os.CopyFS(to, os.DirFS(dir)))
	return to
}

func (c *changingCore) newStore() *objstore.Store {
	store, err := objstore.Open(vfs.OS, c.t.TempDir(), nil)
	c.must(err)
	return store
}

func (c *changingCore) createTopics() {
	for _, topic := range followedTopics {
		configs := map[string]*string{}
		for key, value := range systopic.Standard(topic).Configs {
			configs[key] = &value
		}
		_, err := kadm.NewClient(c.kafka).CreateTopic(c.ctx, 1, 1, configs, topic)
		c.must(err)
	}
}

func (c *changingCore) deleteTopics() {
	deleted, err := kadm.NewClient(c.kafka).DeleteTopics(c.ctx, followedTopics...)
	c.must(err)
	c.must(deleted.Error())
	c.kafka.PurgeTopicsFromClient(followedTopics...)
}

func (c *changingCore) append(names string) {
	client := c.connect()
	defer client.Close()
	for name := range strings.FieldsSeq(names) {
		c.must(client.ProduceSync(c.ctx, recordsOf(name)...).FirstErr())
	}
}

func (c *changingCore) write(end kgo.TransactionEndTry, name string) {
	client := c.connect(kgo.TransactionalID("writer"))
	defer client.Close()
	c.must(client.BeginTransaction())
	c.must(client.ProduceSync(c.ctx, recordsOf(name)...).FirstErr())
	c.must(client.EndTransaction(c.ctx, end))
}

// expect polls each follower until it has the names.
func (c *changingCore) expect(after, names string) {
	c.t.Helper()
	want := strings.Fields(names)
	for _, f := range c.followers {
		for tick, deadline := time.Tick(50*time.Millisecond), time.Now().Add(time.Minute); ; <-tick {
			got, err := f.names()
			missing := slices.ContainsFunc(want, func(name string) bool { return !slices.Contains(got, name) })
			if slices.Contains(got, "aborted") || time.Now().After(deadline) {
				c.t.Fatalf("after %s, %s has %q, want %q; %v", after, f.name, got, want, err)
			}
			if err == nil && !missing && (!f.holdsState || len(got) == len(want)) {
				break
			}
		}
	}
}

func (c *changingCore) allFollowers() []follower {
	var presence admin.PresenceLog
	commands := admin.NewCommandLog(admin.CommandQuery{})
	return []follower{
		{"fleet", true, c.fleetFollower()},
		{"the shared device list", true, c.deviceFollower()},
		{"presence", true, func() (names []string, err error) {
			err = presence.Refresh(c.ctx, admin.New(c.kafka, time.Minute))
			for _, d := range presence.Devices("other", "", time.Now()) {
				names = append(names, d.Device)
			}
			return names, err
		}},
		{"the command log", true, func() (names []string, err error) {
			err = commands.Refresh(c.ctx, admin.New(c.kafka, time.Minute))
			for _, command := range commands.Commands("", "", time.Now()) {
				names = append(names, command.ID)
			}
			return names, err
		}},
		{"downlink", false, c.downlinkFollower()},
		{"position", false, c.positionFollower()},
		{"backup", true, c.backupFollower()},
		{"consume", false, c.consumeFollower()},
		{"consume in a group", false, c.consumeFollower("--group", "g")},
	}
}

func keyTable() *topiclog.Table[bool] {
	return &topiclog.Table[bool]{Decode: func(*kgo.Record) (bool, error) { return true, nil }}
}

func (c *changingCore) fleetFollower() func() ([]string, error) {
	var known *fleet.Directory
	var at topiclog.Position
	table := keyTable()
	return func() ([]string, error) {
		s, err := fleet.Dial([]string{c.broker}, known)
		c.must(err)
		defer s.Close()
		topic, err := fleet.FindTopic(c.ctx, s, "plain")
		if err == nil {
			err = s.CatchUp(c.ctx, topic, &at, table)
		}
		if known = s.Known(); err != nil {
			known = known.Stale()
		}
		return slices.Collect(maps.Keys(maps.Collect(table.All()))), err
	}
}

func (c *changingCore) deviceFollower() func() ([]string, error) {
	config := c.config()
	config.Devices.Topic = systopic.Devices
	return func() (names []string, err error) {
		if err := gateway.SyncDevices(c.ctx, config); err != nil {
			return nil, err
		}
		listed, err := device.StoreIn(config.DataDir).List()
		for _, d := range listed {
			names = append(names, d.Name)
		}
		return names, err
	}
}

// downlinkFollower runs a gateway until it has read its topic, and returns the commands that it has reported.
func (c *changingCore) downlinkFollower() func() ([]string, error) {
	config := c.config()
	return func() ([]string, error) {
		c.start(config).stop()
		table := keyTable()
		logs, err := topiclog.Describe(c.ctx, c.kafka, systopic.CommandStates)
		if err == nil {
			err = topiclog.Read(c.ctx, logs, new(topiclog.Position), table)
		}
		return slices.Collect(maps.Keys(maps.Collect(table.All()))), err
	}
}

func (c *changingCore) positionFollower() func() ([]string, error) {
	var names []string
	var stored map[position.Partition]position.Position
	return func() ([]string, error) {
		r := position.NewReader(position.ReaderOptions{Brokers: []string{c.broker}, ClientID: "test", Stored: stored,
			Topics: []string{"plain"}, Log: position.NewLog("test", nil, nil), Health: &health.Monitor{Name: "test"}})
		defer r.Close()
		for _, record := range r.Poll(c.ctx, 5*time.Second, 0) {
			names = append(names, string(record.Key))
		}
		stored = r.Positions()
		return names, nil
	}
}

// backupFollower makes an incremental backup, and returns the keys in its copy of a topic.
func (c *changingCore) backupFollower() func() ([]string, error) {
	dir := c.t.TempDir()
	store, err := objstore.Open(vfs.OS, dir, nil)
	c.must(err)
	return func() (names []string, err error) {
		state, err := backup.Save(c.ctx, backup.SaveOptions{Client: c.kafka, Store: store, Timeout: time.Minute})
		if err != nil {
			return nil, err
		}
		t := state.Topics[slices.IndexFunc(state.Topics, func(t backup.Topic) bool { return t.Name == "plain" })]
		files, err := filepath.Glob(filepath.Join(dir, "topics", t.Name, t.ID, "0", t.Partitions[0].Copy, "*"))
		for _, file := range files {
			data, err := os.ReadFile(file)
			for c.must(err); len(data) > 0; {
				var b record.Batch
				b, data, err = record.Next(data)
				c.must(err)
				c.must(b.Each(func(r record.Record) error { names = append(names, string(r.Key)); return nil }))
			}
		}
		return slices.Compact(slices.Sorted(slices.Values(names))), err
	}
}

// printed is the output of a running command.
type printed struct {
	sync.Mutex
	text []byte
}

func (p *printed) Write(b []byte) (int, error) {
	p.Lock()
	defer p.Unlock()
	p.text = append(p.text, b...)
	return len(b), nil
}

func (c *changingCore) consumeFollower(flags ...string) func() ([]string, error) {
	out, command := &printed{}, consume.Command()
	command.SetArgs(append(flags, "plain", "--bootstrap", c.broker, "--from", "earliest", "--read-committed"))
	command.Flags().String("output", "text", "") // the root command defines it
	command.SetOut(out)
	command.SetErr(io.Discard)
	done := make(chan error, 1)
	c.consumers.Go(func() { done <- command.ExecuteContext(c.ctx) })
	c.t.Cleanup(func() { c.must(<-done) })
	return func() ([]string, error) {
		out.Lock()
		defer out.Unlock()
		return strings.Fields(string(out.text)), nil
	}
}
