package backup

import (
	"context"
	"fmt"
	"path"
	"regexp"
	"strconv"

	"sluice/core/objstore"
)

// span is an object that holds all record batches of the source in [first, next).
type span struct {
	first, next int64
	object      objstore.Object
}

const topicsDir = "topics"

// dirOf returns the directory that holds the copies of a partition.
func dirOf(t *Topic, partition int) string {
	return fmt.Sprintf("%s/%s/%s/%d", topicsDir, t.Name, t.ID, partition)
}

func spanName(dir string, first, next int64) string {
	return fmt.Sprintf("%s/%020d-%020d", dir, first, next)
}

// spanPattern matches the names of spans, and no foreign file beside them.
var spanPattern = regexp.MustCompile(`^` + topicsDir + `/[^/]+/[0-9a-f]{32}/\d+/` + timePattern +
	`/(\d{20})-(\d{20})` + sumPattern)

func parseSpan(o objstore.Object) (span, bool) {
	m := spanPattern.FindStringSubmatch(o.Name)
	if m == nil {
		return span{}, false
	}
	first, err := strconv.ParseInt(m[1], 10, 64)
	next, err2 := strconv.ParseInt(m[2], 10, 64)
	return span{first, next, o}, err == nil && err2 == nil && first < next
}

// spansOf returns the spans in dir. Like the listing, they are sorted by first offset and then by length.
func spansOf(objects []objstore.Object, dir string) (out []span) {
	for _, o := range objects {
		if s, ok := parseSpan(o); ok && path.Dir(o.Name) == dir {
			out = append(out, s)
		}
	}
	return out
}

// allSpans lists the spans of all copies, by directory.
func allSpans(ctx context.Context, store *objstore.Store) (map[string][]span, error) {
	out := map[string][]span{}
	for o, err := range store.Objects(ctx, topicsDir) {
		if err != nil {
			return nil, err
		}
		if s, ok := parseSpan(o); ok {
			out[path.Dir(o.Name)] = append(out[path.Dir(o.Name)], s)
		}
	}
	return out, nil
}

// chain returns the spans from which the partition is read from an offset on, and the offset that they reach.
func (p *Partition) chain(all []span, at int64) (out []span, reached int64) {
	for at < p.End {
		if after := lostRanges(p.Lost).skip(at); after > at {
			at = after
			continue
		}
		s, ok := covering(all, at)
		if !ok {
			break
		}
		out, at = append(out, s), s.next
	}
	return out, at
}

// covering returns the span that holds at and reaches furthest.
func covering(all []span, at int64) (best span, ok bool) {
	for _, s := range all {
		if s.first > at {
			break
		}
		if s.next > at && s.next > best.next {
			best, ok = s, true
		}
	}
	return best, ok
}

// nextFirst returns the start of the first span after at, or limit if that is lower.
func nextFirst(all []span, at, limit int64) int64 {
	for _, s := range all {
		if s.first > at {
			return min(s.first, limit)
		}
	}
	return limit
}
