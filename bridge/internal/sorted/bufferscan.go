package sorted

import (
	"cmp"
	"context"
	"encoding/binary"
	"maps"
	"math"
	"math/bits"
	"slices"
	"strings"
)

// lockedSteps is the number of series after which a scan lets Append run.
const lockedSteps = 1024

// bufferSource delivers the selected rows of one day of a segment, one series at a time.
type bufferSource struct {
	buffer *Buffer
	part   part
	start  int64 // of the day
	offset int64 // the lowest that is selected
	filter *filter

	started  bool
	measures []string // those that are still to come
	measure  string
	chains   []chain // of measure, those that are still to come
	blocks   [][]byte
	words    []string

	found []found // the rows of the current series that are still to come
	all   []found
	row   Row
	rows  Run
}

// chain is the last row of a series.
type chain struct {
	prefix           uint64 // the first bytes of the device, which decide most comparisons
	device, position uint32
}

// found is a selected row, with the position of its mask.
type found struct {
	time     int64
	position uint32
}

func (s Snapshot) sources(f *filter) (out []source) {
	for _, p := range s.parts {
		for _, start := range p.days {
			if f.overlaps(start, start+min(dayMicros-1, math.MaxInt64-max(start, 0))) {
				out = append(out, &bufferSource{buffer: s.buffer, part: p, start: start, offset: s.from, filter: f})
			}
		}
	}
	return out
}

func (s *bufferSource) next(_ context.Context, c *cursor) (bool, error) {
	for len(s.found) == 0 {
		for len(s.chains) == 0 {
			if !s.nextMeasure() {
				return false, nil
			}
		}
		c.key = Key{s.measure, s.words[s.chains[0].device]}
		s.follow(s.chains[0].position)
		s.chains = s.chains[1:]
	}
	n := min(len(s.found), pageRowsMax)
	s.rows.Reset("", "")
	for _, f := range s.found[:n] {
		s.decode(f)
		s.rows.Append(&s.row)
	}
	s.found = s.found[n:]
	c.rows, c.from, c.to = &s.rows, 0, n
	return true, nil
}

func (s *bufferSource) nextMeasure() bool {
	if !s.started {
		s.started, s.measures = true, s.filter.measures
		if s.measures == nil {
			s.buffer.mu.Lock()
			s.measures = slices.Collect(maps.Keys(s.part.segment.days[s.start].chains))
			s.buffer.mu.Unlock()
			slices.Sort(s.measures)
		}
	}
	if len(s.measures) == 0 {
		return false
	}
	s.measure, s.measures = s.measures[0], s.measures[1:]
	s.copyChains()
	for i := range s.chains {
		var prefix [8]byte
		copy(prefix[:], s.words[s.chains[i].device])
		s.chains[i].prefix = binary.BigEndian.Uint64(prefix[:])
	}
	slices.SortFunc(s.chains, func(a, b chain) int {
		if a.prefix != b.prefix {
			return cmp.Compare(a.prefix, b.prefix)
		}
		return strings.Compare(s.words[a.device], s.words[b.device])
	})
	return true
}

// copyChains gets the selected series of the measure. Append may run meanwhile; follow skips what it adds.
func (s *bufferSource) copyChains() {
	mu, segment := &s.buffer.mu, s.part.segment
	mu.Lock()
	defer mu.Unlock()
	chains, steps := segment.days[s.start].chains[s.measure], 0
	add := func(device, position uint32) {
		if position != 0 {
			s.chains = append(s.chains, chain{device: device, position: position})
		}
		if steps++; steps%lockedSteps == 0 {
			mu.Unlock()
			mu.Lock() //nolint:staticcheck // lets Append run
		}
	}
	if devices := s.filter.devices; devices != nil && len(devices) < len(chains) {
		for _, name := range devices {
			if device, ok := segment.indexes[name]; ok {
				add(device, chains[device])
			}
		}
	} else {
		s.chains = make([]chain, 0, len(chains))
		for device, position := range chains {
			if _, ok := slices.BinarySearch(devices, segment.words[device]); ok || devices == nil {
				add(device, position)
			}
		}
	}
	s.blocks, s.words = segment.blocks, segment.words
}

func (s *bufferSource) at(position uint32) input {
	return input{data: s.blocks[position/blockBytes][position%blockBytes:]}
}

// follow sets found to the selected rows of the chain that ends at a position.
func (s *bufferSource) follow(position uint32) {
	s.all = s.all[:0]
	for position != 0 {
		in := s.at(position)
		size := len(in.data)
		previous := binary.LittleEndian.Uint32(in.bytes(4))
		if s.part.segment.firstOffset+in.varint() < s.offset {
			break
		}
		if t := s.start + int64(in.uvarint()); position < s.part.end && s.filter.overlaps(t, t) {
			s.all = append(s.all, found{t, position + uint32(size-len(in.data))})
		}
		position = previous
	}
	slices.Reverse(s.all)
	slices.SortFunc(s.all, func(a, b found) int {
		return cmp.Or(cmp.Compare(a.time, b.time), cmp.Compare(a.position, b.position))
	})
	s.found = s.all
}

func (s *bufferSource) decode(f found) {
	in, row := s.at(f.position), &s.row
	has := uint32(in.uvarint())
	row.Time, row.has = f.time, has&s.filter.columns
	row.texts = row.has & s.buffer.texts
	for m := has; m != 0; m &= m - 1 {
		switch col := bits.TrailingZeros32(m); {
		case s.buffer.floats>>col&1 != 0:
			row.values[col] = binary.LittleEndian.Uint64(in.bytes(8))
		case s.buffer.texts>>col&1 != 0:
			row.words[col] = s.words[in.uvarint()]
		default:
			row.values[col] = uint64(in.varint())
		}
	}
}
