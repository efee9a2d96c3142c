package tier

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"strings"

	"sluice/core/objstore"
)

const headFormat = 1

// Topic is what a restore needs to create a topic.
type Topic struct {
	Name       string            `json:"name"`
	Partitions int               `json:"partitions"`
	Replicas   int               `json:"replicas"`
	Settings   map[string]string `json:"settings,omitempty"`
}

func (t Topic) equal(o Topic) bool {
	return t.Name == o.Name && t.Partitions == o.Partitions && t.Replicas == o.Replicas &&
		maps.Equal(t.Settings, o.Settings)
}

// head is the copy of a partition's log in the store. It also shows whether another cluster writes to the same life.
type head struct {
	Place
	Topic   Topic `json:"topic"`
	Written int64 `json:"written"` // ms
	Log     Log   `json:"log"`
	// Deleted announces that the topic was deleted. Shared means that two clusters, or two histories of one, refer to
	// the life's objects, so that none may delete them.
	Deleted bool `json:"deleted,omitempty"`
	Shared  bool `json:"shared,omitempty"`

	version objstore.Version // empty if the store has no head
}

type headFile struct {
	Format int             `json:"format"`
	CRC    uint32          `json:"crc"`
	Head   json.RawMessage `json:"head"`
}

// conflicts reports whether the head cannot have been written on the way to l.
func (h *head) conflicts(l *Log) bool {
	switch seq := h.Log.Seq; {
	case h.Shared || h.Deleted || seq > l.Seq:
		return true
	case seq == l.Seq:
		return h.Log.Mark != l.Mark
	case seq+1 == l.Seq:
		return h.Log.Mark != l.Prior
	}
	return false // a write was lost or arrived late
}

// loadHead returns a head without a version if there is none.
func (s *Store) loadHead(ctx context.Context, name string) (*head, error) {
	f, err := s.load(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		return &head{}, nil
	} else if err != nil {
		return nil, err
	}
	h, file := &head{version: f.version}, headFile{}
	err = json.Unmarshal(f.data, &file)
	if err == nil && file.Format > headFormat {
		return nil, fmt.Errorf("%s in %s was written by a newer release (format %d)", name, s, file.Format)
	}
	if err != nil || crc32.Checksum(file.Head, castagnoli) != file.CRC || json.Unmarshal(file.Head, h) != nil {
		return nil, fmt.Errorf("%s in %s is corrupt: restore an earlier version, or delete it so that a running "+
			"cluster writes it again", name, s)
	}
	return h, nil
}

// storeHead replaces the version that h was loaded from.
func (s *Store) storeHead(ctx context.Context, h *head) error {
	body, err := json.Marshal(h)
	if err != nil {
		panic("BUG: encode the head of a tiered partition: " + err.Error())
	}
	data := fmt.Appendf(nil, `{"format":%d,"crc":%d,"head":%s}`+"\n",
		headFormat, crc32.Checksum(body, castagnoli), body)
	return s.swap(ctx, h.head(h.Log.Life), versioned{data, h.version})
}

// loadHeads returns the heads below a directory.
func (s *Store) loadHeads(ctx context.Context, dir string) ([]*head, error) {
	var heads []*head
	if err := s.list(ctx, dir, func(ctx context.Context, name string) error {
		if !strings.HasSuffix(name, ".json") {
			return nil
		}
		h, err := s.loadHead(ctx, name)
		if err == nil && h.version != "" {
			heads = append(heads, h)
		}
		return err
	}); err != nil {
		return nil, err
	}
	return heads, nil
}

// share marks a life as shared.
func (s *Store) share(ctx context.Context, at Place, life ID) error {
	h, err := s.loadHead(ctx, at.head(life))
	if err != nil || h.Shared || h.version == "" {
		return err
	}
	h.Shared = true
	return s.storeHead(ctx, h)
}
