package schema

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"sluice/core/coordinator"
	"sluice/core/record"
	"sluice/core/schemabackup"
)

// logged is a machine with its log.
type logged struct {
	*Machine
	now time.Time
	log []coordinator.Record
}

func newLogged() *logged { return &logged{Machine: NewMachine(false), now: time.Unix(idEpoch, 0)} }

func (l *logged) do(c Command) Result {
	effects := l.Step(l.now, Event{Ticket: 1, Command: c})
	l.log = append(l.log, effects.Records...)
	return effects.Answers[0].Response.(Result)
}

// plan builds a registration as package registry does, on the current state.
func (l *logged) plan(subject, text string, references ...Reference) Command {
	r := &Register{Subject: subject, Schema: Schema{Type: "AVRO", Text: text, References: references}}
	r.Schema.Digest, _ = l.state.Digest("AVRO", text, references)
	r.Checked, _ = l.state.Basis(subject, references)
	return Command{Register: r}
}

func (l *logged) remove(subject string, number int32, permanent bool) error {
	d, err := l.state.PlanDelete(subject, number, permanent)
	if err != nil {
		return err
	}
	if r := l.do(Command{Delete: d}); r.Err != nil {
		return r.Err
	}
	return nil
}

func replay(t *testing.T, log []coordinator.Record) *Machine {
	m := NewMachine(false)
	for _, r := range log {
		if err := m.Replay(r); err != nil {
			t.Fatal(err)
		}
	}
	return m
}

// Random changes, with crashes that lose the end of a step's records and with snapshots between steps, never give an id
// a second meaning. The log always replays to the machine's state.
func TestRandomWalk(t *testing.T) {
	for seed := range uint64(10) {
		rng, l := rand.New(rand.NewPCG(seed, 0)), newLogged()
		meanings := map[int32]string{}
		var running coordinator.Snapshot
		var cut int
		for range 200 {
			before := len(l.log)
			result, meaning := randomStep(rng, l)
			if written := len(l.log) - before; written > 0 && rng.IntN(8) == 0 {
				l.log = l.log[:before+rng.IntN(written)]
				l.Machine, running = replay(t, l.log), nil
				continue
			}
			if old, ok := meanings[result.ID]; ok && result.ID != 0 && old != meaning {
				t.Fatalf("seed %d: id %d was %s and is now %s", seed, result.ID, old, meaning)
			}
			meanings[result.ID] = meaning
			switch {
			case running == nil && rng.IntN(20) == 0:
				running, cut = l.Snapshot(), len(l.log)
			case running != nil:
				if l.log = append(l.log, running.Next(600)...); running.Done() {
					l.log, running = l.log[cut:], nil
				}
			}
			if rng.IntN(10) == 0 && !reflect.DeepEqual(replay(t, l.log).state, l.state) {
				t.Fatalf("seed %d: the log replays to another state", seed)
			}
			checkReferences(t, l.state)
		}
	}
}

func randomStep(rng *rand.Rand, l *logged) (result Result, meaning string) {
	subject := fmt.Sprint("s/", rng.IntN(4))
	switch rng.IntN(8) {
	case 0, 1, 2:
		_ = l.remove(subject, rng.Int32N(4), rng.IntN(2) == 0)
	case 3:
		level := []Compatibility{None, Backward, FullTransitive}[rng.IntN(3)]
		l.doAs("User:a", Command{Configure: &Configure{Subject: subject, Set: Settings{Compatibility: level}}})
	default:
		text := fmt.Sprint(rng.IntN(6))
		if target, err := l.state.Version(fmt.Sprint("s/", rng.IntN(8)), Latest, false); err == nil {
			reference := Reference{"r", target.Subject, target.Number}
			return l.do(l.plan(subject, text, reference)), fmt.Sprint(text, " importing ", target.ID)
		}
		return l.doAs([]string{"", "User:a", `User:"b"`}[rng.IntN(3)], l.plan(subject, text)), text
	}
	return result, ""
}

func checkReferences(t *testing.T, s *State) {
	for _, subject := range s.Subjects(true) {
		for _, v := range s.Versions(subject, true) {
			if digest, err := s.Digest(v.Type, v.Text, v.References); err != nil || digest != v.Digest {
				t.Fatalf("%+v has lost its text or a reference: %v", v, err)
			}
		}
	}
}

func TestRegistrationOnAnOutdatedBasisIsStale(t *testing.T) {
	l := newLogged()
	first, second := l.plan("s", "a"), l.plan("s", "b")
	if r := l.do(first); r.ID != 1 || r.Version != 1 {
		t.Fatalf("first: %+v", r)
	}
	if r := l.do(second); !r.Stale || len(l.log) != 2 {
		t.Errorf("unchecked against version 1: %+v, %d records", r, len(l.log))
	}
	if r := l.do(first); r.ID != 1 || r.Version != 1 || len(l.log) != 2 {
		t.Errorf("repeated: %+v, %d records", r, len(l.log))
	}
	second = l.plan("s", "b")
	l.do(Command{Configure: &Configure{Set: Settings{Compatibility: Full}}})
	if r := l.do(second); !r.Stale {
		t.Errorf("checked at another level: %+v", r)
	}
}

func TestIDsAfterARestoreOrALostLog(t *testing.T) {
	source := newLogged()
	source.do(source.plan("s", "a"))
	restore := Restore{Begin: true, LastID: 1}
	for _, r := range source.log {
		restore.Records = append(restore.Records, schemabackup.Record{Key: string(r.Key), Value: r.Value})
	}
	for seconds, want := range map[int64]int32{-idEpoch: 100_002, 0: 100_002, 5e6: 5_000_001, 3e9: 100_002} {
		l := newLogged()
		l.now = time.Unix(idEpoch+seconds, 0)
		l.do(Command{Restore: &restore})
		l.do(Command{Restore: &restore})
		if old, next := l.do(l.plan("t", "a")), l.do(l.plan("t", "b")); old.ID != 1 || next.ID != want {
			t.Errorf("restored at %s: the ids are %d and %d, want 1 and %d", l.now, old.ID, next.ID, want)
		}
	}

	used := newLogged()
	used.do(used.plan("other", "b"))
	const conflict = "The schema with id 1 differs between the backup and the cluster."
	if r := used.do(Command{Restore: &restore}); r.Err == nil || r.Err.Message != conflict || len(used.log) != 2 {
		t.Errorf("conflict: %+v, %d records", r.Err, len(used.log))
	}

	lost := &logged{Machine: NewMachine(true), now: time.Unix(idEpoch+5e6, 0)}
	if r := lost.do(lost.plan("s", "a")); r.ID != 5_000_001 {
		t.Errorf("after a lost log: %+v", r)
	}

	lost = &logged{Machine: NewMachine(true), now: lost.now}
	lost.do(Command{Configure: &Configure{Subject: "s", Set: Settings{Mode: Import}}})
	imported := lost.plan("s", "a")
	imported.Register.Schema.ID = 10
	if old, next := lost.do(imported), lost.do(lost.plan("t", "b")); old.ID != 10 || next.ID != 5_000_001 {
		t.Errorf("an import after a lost log: %+v, then %+v", old, next)
	}
}

func TestLimits(t *testing.T) {
	l := newLogged()
	l.state.bytes = BytesMax
	if r := l.do(l.plan("s", "a")); r.Err == nil || r.Err.Code != TooLarge {
		t.Errorf("full: %+v", r)
	}
	l.state.bytes, l.state.lastID = 0, math.MaxInt32
	if r := l.do(l.plan("s", "a")); r.Err == nil || r.Err.Code != NotPermitted || len(l.log) != 0 {
		t.Errorf("no id left: %+v", r)
	}
}

// A replica that must read the log again serves its previous state until it has reached the end.
func TestReplicaAfterACut(t *testing.T) {
	l := newLogged()
	l.do(l.plan("old", "a"))
	l.do(l.plan("new", "b"))
	batch := func(records []coordinator.Record) []byte {
		b := record.NewBuilder(record.BuilderOptions{})
		for _, r := range records {
			b.Add(0, r.Key, r.Value, nil)
		}
		return b.Build(nil)
	}
	var chunks []Chunk
	errDown := errors.New("down")
	r := NewReplica(func(context.Context, Position) (c Chunk, err error) {
		if len(chunks) == 0 {
			return c, errDown
		}
		c, chunks = chunks[0], chunks[1:]
		return c, nil
	})
	for _, step := range []struct {
		chunk Chunk
		err   error
		want  string
	}{
		{Chunk{Restart: true, Batches: batch(l.log[:2])}, nil, "[old]"},
		{Chunk{Restart: true, Batches: batch(l.log[3:]), More: true}, errDown, "[old]"},
		{Chunk{Batches: batch(l.log[2:3])}, nil, "[new]"},
	} {
		chunks = []Chunk{step.chunk}
		err := r.Sync(t.Context())
		_ = r.Read(func(s *State) error {
			if got := fmt.Sprint(s.Subjects(false)); got != step.want || !errors.Is(err, step.err) {
				t.Errorf("got %s, %v; want %s, %v", got, err, step.want, step.err)
			}
			return nil
		})
	}
}

func FuzzReplay(f *testing.F) {
	f.Add("schema/1", `{"id":1,"digest":"ab","schema":"1","references":[{"subject":"s","version":1}]}`)
	f.Add("version/1/a/b", `{"id":1}`)
	f.Add("settings/", `null`)
	f.Add("last-id", `null`)
	f.Fuzz(func(t *testing.T, key, value string) {
		m := NewMachine(false)
		if err := m.Replay(coordinator.Record{Key: []byte(key), Value: []byte(value)}); err != nil {
			if !errors.Is(err, coordinator.ErrRecord) {
				t.Fatal(err)
			}
		}
		if again := replay(t, m.Snapshot().Next(math.MaxInt)); again.Stats() != m.Stats() {
			t.Fatalf("the snapshot has %+v, the state %+v", again.Stats(), m.Stats())
		}
	})
}
