package sorted

import (
	"context"
	"errors"
	"slices"
	"sync"
)

// fileSource delivers the selected rows of a file, one page of one series at a time.
type fileSource struct {
	opened
	scan *scan

	started bool
	groups  []group // those that are still to come
	head    *head   // of the current row group, or nil
	ahead   int64   // the offset up to which a request reads
	series  int
	near    int // the filter's device that was found last
	row     int // the next row of the group to look at

	*workspace          // from the first call until release
	columns    []column // those that are read in this group; nil until a page is needed
	page       int      // the page of which rows has a part, or -1
	first      int      // the row of the group with which rows begins
}

// workspace is the memory that a fileSource decodes into.
type workspace struct {
	in           input // of the current page
	rows         Run
	levels       []uint64
	dictionaries [columnsMax][]uint64
	scratch      []byte
	spare        []byte // the window, while the workspace is in the pool
}

var workspaces = sync.Pool{New: func() any { return new(workspace) }}

func (s *fileSource) release() {
	if s.workspace != nil {
		s.spare, s.window = s.window[:0], nil
		workspaces.Put(s.workspace)
		s.workspace = nil
	}
}

// column is a chunk that is ready for decoding.
type column struct {
	index  int // in the schema
	typ    Type
	form   form
	pages  []page   // without the dictionary
	values []uint64 // the dictionary or the constant; for text, indexes into the words of rows
}

func (s *fileSource) next(ctx context.Context, c *cursor) (bool, error) {
	for {
		if s.head == nil || s.series == len(s.head.series) {
			if ok, err := s.nextGroup(ctx); !ok {
				return false, err
			}
			continue
		}
		h, f := s.head, &s.scan.filter
		series, key, p := s.series, h.key(s.series), s.row/h.pageRows
		from, to := s.row, min(int(h.series[s.series].end), (p+1)*h.pageRows)
		if s.row = to; to == int(h.series[s.series].end) {
			s.series = h.seek(s.series+1, f, &s.near)
			s.row = h.start(s.series)
		}
		if !f.overlaps(h.spans[p].min, h.spans[p].max) {
			continue
		}
		if s.scan.keysOnly {
			c.key = key
			return true, nil
		}
		last := min((p+1)*h.pageRows, int(h.rows))
		if s.row >= last { // no other series of the page is selected
			last = to
		}
		if err := s.load(ctx, series, p, from, last); err != nil {
			return false, err
		}
		if s.rows.Len() == 0 { // damaged
			continue
		}
		from, to = from-s.first, to-s.first
		first, end := f.within(s.rows.Times[from:to])
		if first < end {
			c.key, c.rows, c.from, c.to = key, &s.rows, from+first, from+end
			return true, nil
		}
	}
}

// skip returns nil if err is damage that the scan reports and skips. The damage lies within e.
func (s *fileSource) skip(err error, e extent) error {
	var d *Damage
	if !errors.As(err, &d) {
		return err
	}
	d.First, d.Last, d.MinTime, d.MaxTime, d.Rows = e.first, e.last, e.minTime, e.maxTime, e.rows
	return s.scan.report(d)
}

// start finds the row groups. A scan that skips damage does without the directory if it must.
func (s *fileSource) start(ctx context.Context) error {
	groups, err := s.directory(ctx)
	lost := s.file.extent()
	var d *Damage
	if errors.As(err, &d) && s.scan.Damaged != nil && !errors.Is(err, errReplaced) {
		if groups, err = s.search(ctx); err != nil {
			return err
		}
		if rowsOf(groups) > lost.rows {
			groups, d.Cause = nil, errReplaced
		}
		if lost.rows -= rowsOf(groups); lost.rows > 0 {
			err = d
		}
	}
	s.groups = groups
	return s.skip(err, lost)
}

// nextGroup moves to the next row group that may have selected rows.
func (s *fileSource) nextGroup(ctx context.Context) (bool, error) {
	if !s.started {
		s.started, s.workspace = true, workspaces.Get().(*workspace)
		s.window = s.spare
		if err := s.start(ctx); err != nil {
			return false, err
		}
	}
	for len(s.groups) > 0 {
		g := &s.groups[0]
		if s.groups = s.groups[1:]; !s.scan.selects(&g.extent) {
			continue
		}
		s.planRequest(g)
		h, err := s.readHead(ctx, g)
		if err == nil {
			s.head, s.columns, s.page, s.series = h, nil, -1, h.seek(0, &s.scan.filter, &s.near)
			s.row = h.start(s.series)
			return true, nil
		}
		if err = s.skip(err, g.extent); err != nil {
			return false, err
		}
	}
	return false, nil
}

// planRequest decides how far to read ahead. Only on a local disk is it cheaper to read a few single pages, and
// affordable to save memory that way.
func (s *fileSource) planRequest(g *group) {
	s.ahead = 0
	if s.scan.keysOnly || !s.remote && (s.scan.few(&g.extent, s.scan.Schema) || int64(g.dataBytes) > s.scan.requestBytes) {
		return
	}
	s.ahead = g.end()
	for i := 0; s.remote && i < len(s.groups); i++ {
		if next := &s.groups[i]; !s.scan.selects(&next.extent) || next.end()-g.offset > s.scan.requestBytes {
			return
		}
		s.ahead = s.groups[i].end()
	}
}

func (s *fileSource) readHead(ctx context.Context, g *group) (*head, error) {
	key := cacheKey{s.file.Name, g.offset}
	if c := s.cache.get(key); c != nil {
		return c.head, nil
	}
	data, err := s.read(ctx, g.offset, g.indexBytes+g.keyBytes, s.ahead)
	if err != nil {
		return nil, err
	}
	h, err := parseHead(g, data, &s.scratch)
	if err != nil {
		return nil, s.damage(g.offset, err)
	}
	if s.scan.devices != nil && !s.scan.Once { // a merge would only displace what queries need
		s.cache.put(&cached{key: key, bytes: h.memory(), head: h})
	}
	return h, nil
}

// load decodes the group's rows [from, to), which begin in a series and lie in page p, into rows. That is empty if the
// page is damaged.
func (s *fileSource) load(ctx context.Context, series, p, from, to int) (err error) {
	if p == s.page {
		return nil
	}
	s.page, s.first = p, from
	if err := s.readAhead(ctx); err != nil {
		return err
	}
	if s.columns == nil {
		if err := s.prepare(ctx); err != nil {
			s.series, s.rows.Times = len(s.head.series), nil
			return s.skip(err, s.head.extent)
		}
	}
	skip := from - p*s.head.pageRows
	s.rows.Times, s.rows.has = resize(s.rows.Times, to-from), resize(s.rows.has, to-from)
	clear(s.rows.has)
	if h := s.head; s.scan.devices != nil && to <= int(h.series[series].end) && h.gapless(series) {
		for i := range s.rows.Times {
			s.rows.Times[i] = h.minTime + int64(from-h.start(series)+i)*h.step
		}
	} else {
		err = s.decode(ctx, h.chunks[2].pages[p], func(in *input) { deltas(in, s.rows.Times, skip) })
	}
	for i := 0; err == nil && i < len(s.columns); i++ {
		if c := &s.columns[i]; c.form == formConstant {
			s.decodeValues(nil, c, skip)
		} else {
			err = s.decode(ctx, c.pages[p], func(in *input) { s.decodeValues(in, c, skip) })
		}
	}
	if err != nil {
		s.rows.Times = nil
		return s.skip(err, s.head.pageExtent(p))
	}
	return nil
}

// readAhead gets all pages of the group with one request, if that is planned. Damage is left to the reads of the pages.
func (s *fileSource) readAhead(ctx context.Context) error {
	if s.ahead == 0 || s.columns != nil {
		return nil
	}
	var d *Damage
	_, err := s.read(ctx, s.head.end()-int64(s.head.dataBytes), s.head.dataBytes, s.ahead)
	if errors.As(err, &d) {
		return nil
	}
	return err
}

// decode reads a page and passes its body to parse.
func (s *fileSource) decode(ctx context.Context, p page, parse func(*input)) error {
	offset := s.head.offset + int64(s.head.indexBytes) + int64(p.offset)
	stored, err := s.read(ctx, offset, int(p.size), 0)
	if err != nil {
		return err
	}
	if s.in, err = p.unpack(stored, &s.scratch); err == nil {
		parse(&s.in)
		err = s.in.err
	}
	if err != nil {
		return s.damage(offset, err)
	}
	return nil
}

// prepare finds the selected columns of the row group, and reads their dictionaries.
func (s *fileSource) prepare(ctx context.Context) error {
	s.rows.Reset("", "")
	s.columns = []column{}
	for _, ch := range s.head.chunks[len(keyColumns):] {
		index := slices.IndexFunc(s.scan.Schema.Columns, func(c Column) bool { return c.ID == ch.id })
		if index < 0 || s.scan.columns>>index&1 == 0 {
			continue
		}
		c := column{index: index, typ: s.scan.Schema.Columns[index].Type, form: ch.form, pages: ch.pages}
		switch {
		case c.form == formConstant:
			if s.decodeDictionary(&input{data: []byte(ch.constant)}, &c); len(c.values) != 1 {
				return s.damage(s.head.offset, errMalformed)
			}
		case c.form == formDictionary && len(c.pages) == len(s.head.spans)+1:
			if err := s.decode(ctx, c.pages[0], func(in *input) { s.decodeDictionary(in, &c) }); err != nil {
				return err
			}
			c.pages = c.pages[1:]
		case c.form != formDirect || c.typ == Text || len(c.pages) != len(s.head.spans):
			return s.damage(s.head.offset, errMalformed)
		}
		s.columns = append(s.columns, c)
		if s.rows.used |= 1 << index; c.typ == Text {
			s.rows.texts |= 1 << index
		}
	}
	return nil
}

func (s *fileSource) decodeDictionary(in *input, c *column) {
	if c.typ != Text {
		s.dictionaries[c.index] = resize(s.dictionaries[c.index], len(in.data)/8)
		c.values = s.dictionaries[c.index]
		in.packed(c.values, 0, 64)
		return
	}
	d, err := parseDictionary(string(in.data))
	if err != nil {
		in.fail()
		return
	}
	for i := range d.len() {
		c.values, s.rows.words = append(c.values, uint64(len(s.rows.words))), append(s.rows.words, d.at(i))
	}
}

func (s *fileSource) decodeValues(in *input, c *column, skip int) {
	has, bit := s.rows.has, uint32(1)<<c.index
	out := resize(s.rows.columns[c.index], len(has))
	s.rows.columns[c.index] = out
	present := len(out)
	if c.form == formConstant {
		fill(out, c.values[0])
	} else {
		skip, present = s.decodeLevels(in, skip, len(out))
		c.decode(in, out[:present], skip)
	}
	if present == len(out) {
		for i := range has {
			has[i] |= bit
		}
		return
	}
	for i := len(out) - 1; present > 0; i-- {
		if s.levels[i] != 0 {
			present--
			out[i], has[i] = out[present], has[i]|bit
		}
	}
}

// decodeLevels returns how many of the first skip rows are not null, and how many of the next n. Unless all are, it
// sets levels for the latter.
func (s *fileSource) decodeLevels(in *input, skip, n int) (before, present int) {
	levels := input{data: in.bytes(int(int32(in.fixed(4))))}
	all := levels
	if header := all.uvarint(); header&1 == 0 && header>>1 >= uint64(skip+n) && all.fixed(1) == 1 {
		return skip, n
	}
	s.levels = resize(s.levels, n)
	before = levels.ones(skip)
	if levels.hybrid(s.levels, skip, 1); levels.err != nil {
		in.fail()
	}
	for _, level := range s.levels {
		present += int(min(level, 1))
	}
	return before, present
}

// decode reads the values of a page that are not null.
func (c *column) decode(in *input, out []uint64, skip int) {
	switch {
	case c.form == formDictionary:
		in.hybrid(out, skip, in.count(24))
		for i, index := range out {
			if index >= uint64(len(c.values)) {
				in.fail()
				return
			}
			out[i] = c.values[index]
		}
	case c.typ == Float:
		in.packed(out, skip, 64)
	case c.typ == Bool:
		in.packed(out, skip, 1)
	default:
		deltas(in, out, skip)
	}
}
