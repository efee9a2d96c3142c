package archive

import (
	"encoding/json"
	"time"
)

// rollbackWait is how long a repair waits for the reader to find out how far a partition was rolled back.
const rollbackWait = 2 * time.Minute

// unchanged returns the lowest offset at which a later generation than the committed one has begun.
func (s *source) unchanged() int64 {
	lowest := s.read.Next
	for i, l := range s.logs[1:] {
		if l.first >= 0 {
			lowest = min(lowest, l.first)
		} else if i+2 < len(s.logs) {
			lowest = min(lowest, l.end)
		}
	}
	return lowest
}

// noteRollback follows a partition's position having moved from an earlier one.
func (s *state) noteRollback(p partition, from cursor, unchanged int64) {
	switch to := s.Positions[p]; {
	case to.TopicID != from.TopicID:
		delete(s.Rollbacks, p)
	case to.Generation != from.Generation:
		earlier := map[uint32]int64{from.Generation: unchanged}
		for generation, end := range s.Rollbacks[p] {
			earlier[generation] = min(end, unchanged)
		}
		if s.Rollbacks == nil {
			s.Rollbacks = map[partition]map[uint32]int64{}
		}
		s.Rollbacks[p] = earlier
	}
}

// currentSpans reduces the spans of rolled-back generations to the records that the current one still has.
func (s *state) currentSpans(encoded string) string {
	var all spans
	if len(s.Rollbacks) == 0 || json.Unmarshal([]byte(encoded), &all) != nil {
		return encoded
	}
	for p, old := range all {
		if end, ok := s.Rollbacks[p][uint32(old[0])]; ok && old[1] < end {
			all[p] = span{int64(s.Positions[p].Generation), old[1], min(old[2], end)}
		}
	}
	return all.encode()
}
