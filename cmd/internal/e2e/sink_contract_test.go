//go:build e2e

package e2e

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/position"
)

// sinkUnderTest is what the contract test needs to know about a sink and its destination. To add a sink, write a
// function that returns one, as in sink_destinations_test.go, and pass it to runSinkContract.
type sinkUnderTest struct {
	// section is the sink's YAML. ADDRESS in it stands for a proxy in front of address.
	section string
	// env has further environment variables of the connector. It can contain ADDRESS too.
	env []string
	// address is the destination's, if it has one. The proxy takes it down, slows it, and finds the steps of a write.
	address string
	// read returns the content of the destination, as results of readingEntry or recordEntry.
	read func() ([]string, error)
	// rejects reports whether a record must become a dead letter. It is nil for a sink that stores readings.
	rejects     func(*kgo.Record) bool
	atLeastOnce bool
	// faults make every write fail until undo is called. There must be one named denied.
	faults map[string]func() (undo func())
	// snapshot saves the destination's state. Every sink that delivers exactly once has it.
	snapshot func() (rollBack func())
}

// runSinkContract puts each sink through all faults, with a core of its own. The sinks run concurrently whatever
// -parallel is, because they mostly wait.
func runSinkContract(t *testing.T, sinks map[string]func(*testing.T) sinkUnderTest) {
	var all sync.WaitGroup
	for i, name := range slices.Sorted(maps.Keys(sinks)) {
		all.Go(func() {
			t.Run(name, func(t *testing.T) {
				c := startContract(t, sinks[name](t), 9700+10*i)
				for _, fault := range []func(){
					c.unusualRecords, c.transactions, c.killAtEachStep, c.failingDestination, c.deniedTopic,
					c.destinationRollsBack, c.coreRollsBack, c.coreIsRestored, c.topicIsRecreated,
				} {
					fault()
				}
				c.connector.stop(syscall.SIGTERM)
				c.compare("after the last stop")
			})
		})
	}
	all.Wait()
}

func (c *contract) unusualRecords() {
	const largest = 1048588 - 120 // the default max.message.bytes, less the key and the framing
	noise := make([]byte, largest)
	rand.Read(noise)
	text := fmt.Sprintf(`{"value":0.5,"unit":"C","pad":"%s"}`, strings.Repeat("x", largest-40))
	for key, value := range map[string][]byte{
		"city/n/camera/1": noise, "city/n/padded/1": []byte(text), "city/n/gone/1": nil, "city/n/empty/1": {},
		"city/n/latin/1": []byte("{\"value\":21.5,\"unit\":\"\xb0C\"}"), "city/n/nul/1": []byte("a\x00b"),
		"\x00\x00\x00\xc8": []byte("200"), "\x00\x00\x00\xc9": []byte("201"), `\x41`: []byte("202"),
	} {
		c.send(c.client, &kgo.Record{Key: []byte(key), Value: value})
	}
	c.produce(20)
	c.compare("unusual records")
	records, letters := c.expectedCounts()
	if s := c.status(); s.Written != records || s.Refused != letters {
		c.Errorf("the status has %d written and %d refused, want %d and %d", s.Written, s.Refused, records, letters)
	}
}

func (c *contract) transactions() {
	producer := c.newClient(kgo.TransactionalID("contract"))
	for _, commit := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit, kgo.TryAbort} {
		c.must(producer.BeginTransaction())
		c.send(producer, c.records(10)...)
		c.produce(3) // behind the open transaction
		c.must(producer.EndTransaction(c.Context(), commit))
	}
	c.compare("aborted transactions")
}

// killAtEachStep kills the connector before the first message of a write that changes something, then before the
// second, and so on, until a write is complete first.
func (c *contract) killAtEachStep() {
	for step := int32(1); ; step++ {
		c.stepsLeft.Store(step)
		c.produce(4)
		killed := false
		wait(c.T, "the connector is killed or has finished", func() error {
			select {
			case <-c.connector.done:
				killed = true
				return nil
			default:
			}
			if err := c.caughtUp(); err != nil {
				return err
			}
			if c.stepsLeft.Swap(0) <= 0 { // killed while the response to its last commit was on the way
				<-c.connector.done
				killed = true
			}
			return nil
		})
		if !killed {
			if step == 1 {
				c.Fatal("the proxies saw no step of a write")
			}
			return
		}
		evictMembers(c.T, c.client, contractGroup)
		c.startConnector()
		c.compare(fmt.Sprint("kill -9 at step ", step))
	}
}

func (c *contract) failingDestination() {
	faults := maps.Clone(c.sink.faults)
	if c.destination != nil {
		faults["down"] = func() func() {
			c.destination.set(true, 0)
			return func() { c.destination.set(false, 0) }
		}
		c.destination.set(false, 100*time.Millisecond)
		c.produce(50)
		c.compare("slow destination")
		c.destination.set(false, 0)
	}
	if faults["denied"] == nil || faults["down"] == nil {
		c.Fatal("the sink needs the faults denied and down")
	}
	for name, inject := range faults {
		undo := inject()
		c.produce(8)
		c.awaitFailure(name, name == "denied")
		undo()
		c.compare("destination " + name)
	}
}

func (c *contract) deniedTopic() {
	acls := kadm.NewACLs().Topics(contractTopic).ResourcePatternType(kadm.ACLPatternLiteral).
		Deny("User:*").DenyHosts("*").Operations(kadm.OpRead)
	_, err := c.admin.CreateACLs(c.Context(), acls)
	c.must(err)
	c.awaitFailure("topic denied", true)
	_, err = c.admin.DeleteACLs(c.Context(), acls)
	c.must(err)
	c.produce(8)
	c.compare("topic denied")
}

// awaitFailure waits until the connector reports an error. A denial fails the health check at once.
func (c *contract) awaitFailure(fault string, denied bool) {
	wait(c.T, "the connector reports the fault: "+fault, func() error {
		cause := c.status().LastError
		code, body := c.get("/healthz")
		if cause == "" || denied && (code != 503 || !bytes.Contains(body, []byte("connector contract: "))) {
			return fmt.Errorf("last_error is %q, and /healthz returns %d %s", cause, code, body)
		}
		return nil
	})
	if code, _ := c.get("/livez"); code != 200 {
		c.Errorf("%s: /livez returns %d", fault, code)
	}
}

// destinationRollsBack does so under a connector that has nothing more to write, and must notice by itself.
func (c *contract) destinationRollsBack() {
	if c.sink.atLeastOnce {
		return
	}
	c.connector.stop(syscall.SIGTERM)
	rollBack := c.sink.snapshot()
	c.startConnector()
	c.produce(20)
	c.compare("before the destination's rollback")
	rollBack()
	c.compare("destination rolled back")
	c.expectEvent(position.DestinationRewound)
}

// coreRollsBack restores the core's disk from a snapshot while the connector runs. New records reuse offsets.
func (c *contract) coreRollsBack() {
	c.core.stop(syscall.SIGTERM)
	c.must(os.CopyFS(c.dir+"/snapshot", os.DirFS(c.dir+"/core")))
	c.startCore()
	c.produce(12)
	c.compare("before the core's rollback")
	c.core.stop(syscall.SIGTERM)
	c.must(errors.Join(os.RemoveAll(c.dir+"/core"), os.Rename(c.dir+"/snapshot", c.dir+"/core")))
	c.startCore()
	c.produce(30)
	c.compare("core rolled back")
	if !c.sink.atLeastOnce { // otherwise the position is in the group, which went back with the log
		c.expectEvent(position.Truncated)
	}
}

// coreIsRestored restores a backup that is older than the destination. The aborted records shift all offsets.
func (c *contract) coreIsRestored() {
	c.sluice("backup", c.dir+"/backup")
	c.produce(12)
	c.compare("before the restore")
	c.connector.stop(syscall.SIGTERM)
	c.core.stop(syscall.SIGTERM)
	c.must(os.RemoveAll(c.dir + "/core"))
	c.startCore()
	c.sluice("restore", c.dir+"/backup")
	c.produce(30)
	c.startConnector()
	c.compare("core restored")
	if !c.sink.atLeastOnce {
		c.expectEvent(position.Restored)
	}
}

func (c *contract) topicIsRecreated() {
	_, err := c.admin.DeleteTopic(c.Context(), contractTopic)
	c.must(err)
	c.createTopic(3)
	c.produce(30)
	c.compare("topic recreated")
	c.expectEvent(position.Recreated)
}

func (c *contract) expectEvent(kind position.Kind) {
	events := c.status().PositionEvents
	if !slices.ContainsFunc(events, func(e position.Event) bool { return e.Kind == kind }) {
		c.Errorf("the status does not report %s: %+v", kind, events)
	}
}
