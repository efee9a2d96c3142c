package controller

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/fxamacker/cbor/v2"

	"sluice/core/meta"
	"sluice/core/peer"
	"sluice/core/placement"
)

// commands is every command that the metadata leader carries out, by the type of its body.
//
// A command of package meta that needs no planning needs no line here: [Controller.Submit] sends it as it goes into the log. What must be decided by the
// leader (where partitions go, who is alive) has a line with the function that plans and commits it. Numbers go over the wire and are never used again.
var commands = indexCommands(
	// Committed as they are. Committed twice they do no harm, so their answers are not remembered.
	unlocked(planned(5, 7, (*execution).allocateProducerIDs, nobody)),
	direct[meta.ReportShard](7, 9),
	direct[meta.ConfirmRemovals](8, 10),
	direct[meta.FenceNode](9, 11),

	planned(1, 3, (*execution).createTopics, (*createTopicsRequest).shards),
	planned(2, 4, (*execution).deleteTopics, shardsOfDeleted),
	planned(3, 5, (*execution).createPartitions, shardsOfExtended),
	planned(4, 6, (*execution).alterConfigs, (*alterConfigsRequest).shards),
	planned(6, 8, (*execution).register, everyNode),

	planned(20, 20, (*execution).drain, everyNode),
	planned(21, 21, (*execution).moveShard, everyNode),
	planned(22, 22, (*execution).removeNode, everyNode),
	planned(23, 0, (*execution).requestBalance, everyNode),
	planned(24, 23, (*execution).replicasRemoved, nobody),
	planned(25, 24, (*execution).replicasDeleted, nobody),
	planned(26, 25, (*execution).recoverShard, everyNode),

	planned(40, 40, (*execution).reassign, everyNode),
	planned(41, 41, asItIs[meta.RestartMove], nobody),
	planned(42, 42, asItIs[meta.FinishMove], nobody),

	planned(60, 60, (*execution).entry, everyNode),
	planned(61, 61, (*execution).finalize, everyNode),
	planned(62, 62, (*execution).createFirstUser, everyNode),
)

// commandSpec is one line of the table.
type commandSpec struct {
	number uint64 // of the command, over the wire
	field  uint64 // of its body in the message; 0: it has none
	body   reflect.Type
	decode func(raw []byte) (any, error)
	// direct commands are committed without the lock of planning.
	direct bool
	run    func(ctx context.Context, x *execution, body any) (meta.Result, error)
	// concerns returns the shards whose leaders must serve the change before it is answered: empty when all live nodes must only know it, nil
	// when nobody is waited for.
	concerns func(body any, image *meta.Image) []meta.ShardID
}

func planned[Q any](number, field uint64, run func(*execution, context.Context, *Q) (meta.Result, error), concerns func(*Q, *meta.Image) []meta.ShardID) commandSpec {
	return commandSpec{
		number: number, field: field, body: reflect.TypeFor[*Q](),
		decode: func(raw []byte) (any, error) {
			q := new(Q)
			if field == 0 {
				return q, nil
			}
			return q, peer.Decode(raw, q)
		},
		run:      func(ctx context.Context, x *execution, body any) (meta.Result, error) { return run(x, ctx, body.(*Q)) },
		concerns: func(body any, image *meta.Image) []meta.ShardID { return concerns(body.(*Q), image) },
	}
}

func direct[C any, P interface {
	*C
	meta.Command
}](number, field uint64) commandSpec {
	return unlocked(planned(number, field, asItIs[C, P], nobody))
}

// unlocked marks a command that runs without the planning lock and whose result is not remembered.
func unlocked(s commandSpec) commandSpec {
	s.direct = true
	return s
}

// asItIs commits a command that was planned by whoever has sent it.
func asItIs[C any, P interface {
	*C
	meta.Command
}](x *execution, ctx context.Context, c *C) (meta.Result, error) {
	return x.commit(ctx, P(c))
}

func nobody[Q any](*Q, *meta.Image) []meta.ShardID { return nil }

// everyNode makes a command be answered when every live node knows it: whichever is asked next shows it.
func everyNode[Q any](*Q, *meta.Image) []meta.ShardID { return []meta.ShardID{} }

type commandTable struct {
	byNumber map[uint64]*commandSpec
	byBody   map[reflect.Type]*commandSpec
}

func indexCommands(specs ...commandSpec) commandTable {
	t := commandTable{byNumber: make(map[uint64]*commandSpec), byBody: make(map[reflect.Type]*commandSpec)}
	for i := range specs {
		s := &specs[i]
		if t.byNumber[s.number] != nil || t.byBody[s.body] != nil {
			panic(fmt.Sprintf("BUG: command number %d or its body type %s is registered twice", s.number, s.body))
		}
		t.byNumber[s.number], t.byBody[s.body] = s, s
	}
	return t
}

// command is one command on its way to the metadata leader. It keeps its id in all tries.
type command struct {
	id   meta.RequestID
	spec *commandSpec
	body any
}

// newCommand makes a command of its body: a pointer to a type of the table, or any command of package meta.
func newCommand(body any) *command {
	spec := commands.byBody[reflect.TypeOf(body)]
	if spec == nil {
		entry := entryRequest(meta.Encode(meta.RequestID{}, body.(meta.Command)))
		body, spec = &entry, commands.byBody[reflect.TypeFor[*entryRequest]()]
	}
	return &command{id: randomBytes[meta.RequestID](), spec: spec, body: body}
}

// A command goes over the wire as a CBOR map: its id under 1, its number under 2, its body under the field of its own.
const (
	fieldID     = 1
	fieldNumber = 2
)

func (c *command) encode() map[uint64]any {
	m := map[uint64]any{fieldID: c.id, fieldNumber: c.spec.number}
	if c.spec.field != 0 {
		m[c.spec.field] = c.body
	}
	return m
}

func decodeCommand(m map[uint64]cbor.RawMessage) (*command, error) {
	c := &command{}
	var number uint64
	if err := errors.Join(peer.Decode(m[fieldID], &c.id), peer.Decode(m[fieldNumber], &number)); err != nil {
		return nil, fmt.Errorf("decode command: %w", err)
	}
	if c.spec = commands.byNumber[number]; c.spec == nil {
		return nil, fmt.Errorf("unknown command %d", number)
	}
	var err error
	if c.body, err = c.spec.decode(m[c.spec.field]); err != nil {
		return nil, fmt.Errorf("decode command %d: %w", number, err)
	}
	return c, nil
}

// entryRequest is a command of package meta as it goes into the log.
type entryRequest []byte

func (x *execution) entry(ctx context.Context, q *entryRequest) (meta.Result, error) {
	_, c, err := meta.Decode(*q)
	if err != nil {
		return meta.Result{}, err
	}
	return x.commit(ctx, c)
}

// allocateProducerIDs first advances the counter to the wall clock in milliseconds, as initCluster does. After a rescue
// or a restore from copies the counter has gone back, while running producers still use the ids that it would repeat.
func (x *execution) allocateProducerIDs(ctx context.Context, q *meta.AllocateProducerIDs) (meta.Result, error) {
	if err := x.allocating.Acquire(ctx, 1); err != nil {
		return meta.Result{}, err
	}
	defer x.allocating.Release(1)
	if gap := time.Now().UnixMilli() - x.c.Image().NextProducerID(); gap > 0 {
		if _, err := x.commit(ctx, &meta.AllocateProducerIDs{Count: gap}); err != nil {
			return meta.Result{}, err
		}
	}
	return x.commit(ctx, q)
}

func (x *execution) reassign(ctx context.Context, q *placement.ReassignRequest) (meta.Result, error) {
	return x.commit(ctx, x.planner(x.live).Reassign(q))
}
