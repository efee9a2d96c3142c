package raftlog

import "errors"

// Seal continues the log in a newly created file, and returns the last index in the older ones. Those files are never
// used again, so no byte of an entry up to that index is left in the directory once it has been deleted. Deleting an
// entry alone leaves its bytes in the current file and in recycled ones.
//
// A file that cannot be created is no failure of the log.
func (s *Store) Seal() (last uint64, err error) {
	s.preparing.Lock()
	defer s.preparing.Unlock()
	size, _ := s.nextSize()
	s.mu.Lock()
	if err = s.usableLocked(); err == nil { // the files of a quiet log do not grow
		size = min(size, max(s.mu.segments[len(s.mu.segments)-1].size, s.o.FirstSegmentBytes))
	}
	s.mu.Unlock()
	if err != nil {
		return 0, err
	}
	next, err := s.createFile(s.newLife(), size, true)
	if err != nil {
		return 0, err
	}
	last, used, err := s.continueIn(next)
	for _, g := range used {
		if removeErr := s.remove(g); removeErr != nil {
			err = errors.Join(err, s.latch(removeErr))
		}
	}
	return last, err
}

// continueIn makes a file the current one. It returns the files that were waiting to be used again.
func (s *Store) continueIn(next *segment) (last uint64, used []*segment, err error) {
	s.write.Lock()
	defer s.write.Unlock()
	s.mu.Lock()
	last, used = s.mu.state.last, s.mu.recycle
	if s.mu.spare != nil {
		used = append(used, s.mu.spare)
	}
	s.mu.spare, s.mu.recycle, s.mu.sealed = nil, nil, s.mu.nextLife
	s.mu.Unlock()
	if err := s.offer(next); err != nil {
		return 0, used, s.latch(err)
	}
	s.write.fresh = true
	return last, used, s.change(func(*state) {})
}
