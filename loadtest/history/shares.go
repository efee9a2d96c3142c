package history

import (
	"fmt"
	"sync"
)

// Shares is what the members of a share group did with the records of a topic: one whose acceptance was answered is done, and all others have to come again.
type Shares struct {
	h  *History
	t  *Topic
	mu struct {
		sync.Mutex
		records [][]shared // by partition and offset
	}
}

// shared is what is known of a record. One byte each: there are many.
type shared byte

const (
	untouched shared = iota
	tried            // somebody accepted it, and knows no answer
	accepted
)

// Shares begins the list of a new share group.
func (h *History) Shares(t *Topic) *Shares {
	s := &Shares{h: h, t: t}
	s.mu.records = make([][]shared, t.Partitions())
	return s
}

// Accepted is called for each record that a member has accepted; answered tells whether the cluster has confirmed it.
func (s *Shares) Accepted(partition int32, offset int64, answered bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := &s.mu.records[partition]
	if missing := int(offset) + 1 - len(*list); missing > 0 {
		*list = append(*list, make([]shared, missing)...)
	}
	switch one := &(*list)[offset]; {
	case answered && *one == accepted:
		s.h.bad.put(Violation{Kind: Redone, Where: s.where(partition), Offset: offset,
			Detail: "accepted twice, and the broker confirmed both acknowledgements"})
	case answered:
		*one = accepted
	default:
		*one = max(*one, tried)
	}
}

// Done is called at the end, when the group says that it has done all records below an offset.
func (s *Shares) Done(partition int32, below int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := s.mu.records[partition]
	for offset := range below {
		if offset >= int64(len(list)) || list[offset] == untouched {
			s.h.bad.put(Violation{Kind: Undelivered, Where: s.where(partition), Offset: offset,
				Detail: "below the share group's start offset, but no member accepted it"})
		}
	}
}

func (s *Shares) where(partition int32) string {
	return fmt.Sprintf("%s-%d", s.t.Name(), partition)
}
