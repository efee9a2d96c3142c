package share

import (
	"time"

	"sluice/core/coordinator"
	"sluice/core/kafka/kcode"
)

// The types of the runtime that the coordinator runs on.
type (
	Ticket  = coordinator.Ticket
	Effects = coordinator.Effects
	Record  = coordinator.Record
	Answer  = coordinator.Answer
)

// Event is one input of the coordinator.
type Event interface {
	apply(c *Coordinator, now time.Time)
}

// A Question is an Event that another node may ask. It travels without its ticket.
type Question interface {
	Event
	// Of returns the group that the question is about.
	Of() string
	// With returns the question with its ticket.
	With(Ticket) Event
}

// Open is asked by the leader of a partition before it delivers records to a group. From then on an earlier leader cannot save any more. Answered by OpenResponse.
type Open struct {
	_           struct{} `cbor:",toarray"`
	Ticket      Ticket   `cbor:"-"`
	Group       string
	Partition   Partition
	LeaderEpoch int32
}

// OpenResponse answers Open.
type OpenResponse struct {
	_        struct{} `cbor:",toarray"`
	Code     int16
	Epoch    int32 // of the position: another one is in force when somebody has reset it
	Position Position
}

// Save keeps the position of a group. Answered by SaveResponse when it is in the log.
type Save struct {
	_           struct{} `cbor:",toarray"`
	Ticket      Ticket   `cbor:"-"`
	Group       string
	Partition   Partition
	LeaderEpoch int32
	Epoch       int32 // from OpenResponse
	Position    Position
	// Sequence rises with the saves of one leader, so that a delayed save does not undo a later one. 0: unknown.
	Sequence uint64 `cbor:"-"`
}

// SaveResponse answers Save, Reset and Forget. kcode.FencedLeaderEpoch: another node leads the partition. FencedState: the position was reset since it was opened.
type SaveResponse struct {
	_    struct{} `cbor:",toarray"`
	Code int16
}

// FencedState is the code for a position that was reset or deleted.
const FencedState = kcode.FencedStateEpoch

// Describe asks for the positions of a group. Answered by DescribeResponse.
type Describe struct {
	_      struct{} `cbor:",toarray"`
	Ticket Ticket   `cbor:"-"`
	Group  string
}

// DescribeResponse answers Describe, in order of topic id and partition.
type DescribeResponse struct {
	_          struct{} `cbor:",toarray"`
	Code       int16
	Partitions []Described
}

// Described is the position of a group in a partition.
type Described struct {
	_           struct{} `cbor:",toarray"`
	Partition   Partition
	LeaderEpoch int32
	Start       int64 // -1: the group has not begun
	Done        int64 // offsets from Start on that are done
}

// Reset has a group begin anew at offsets. Answered by SaveResponse.
type Reset struct {
	_       struct{} `cbor:",toarray"`
	Ticket  Ticket   `cbor:"-"`
	Group   string
	Offsets []Offset
}

// Offset is where a group is to begin in a partition.
type Offset struct {
	_         struct{} `cbor:",toarray"`
	Partition Partition
	Start     int64
}

// Forget deletes the positions of a group in topics, or all. Answered by SaveResponse.
type Forget struct {
	_      struct{} `cbor:",toarray"`
	Ticket Ticket   `cbor:"-"`
	Group  string
	All    bool
	Topics []TopicID // unless All
}

// List asks for the positions of all groups. Answered by ListResponse.
type List struct {
	Ticket Ticket
	Max    int // positions in the answer, at most
}

// ListResponse answers List, in order of group. Groups are there with all their positions or not at all.
type ListResponse struct {
	Groups []Listed
	Left   int // groups that did not fit
}

// Listed is a group with its positions.
type Listed struct {
	Group      string
	Partitions []Described
}

// TopicsChanged tells that topics may have been deleted; see Config.TopicExists.
type TopicsChanged struct{}

func (e Open) Of() string     { return e.Group }
func (e Save) Of() string     { return e.Group }
func (e Describe) Of() string { return e.Group }
func (e Reset) Of() string    { return e.Group }
func (e Forget) Of() string   { return e.Group }

func (e Open) With(t Ticket) Event     { e.Ticket = t; return e }
func (e Save) With(t Ticket) Event     { e.Ticket = t; return e }
func (e Describe) With(t Ticket) Event { e.Ticket = t; return e }
func (e Reset) With(t Ticket) Event    { e.Ticket = t; return e }
func (e Forget) With(t Ticket) Event   { e.Ticket = t; return e }
