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
	// Inherited are the effective values of other settings. Earlier releases did not record any.
	Inherited map[string]string `json:"inherited,omitempty"`
}

func (t Topic) equal(o Topic) bool {
	return t.Name == o.Name && t.Partitions == o.Partitions && t.Replicas == o.Replicas &&
		maps.Equal(t.Settings, o.Settings) && maps.Equal(t.Inherited, o.Inherited)
}

// head is the copy of a partition's log in the store. It also shows whether another cluster writes to the same life.
type head struct {
	Place
	Topic   Topic `json:"topic"`
	Written int64 `json:"written"` // ms
	Log     Log   `json:"log"`
	// Complete is a time (ms) by which no record after the log had arrived, or zero.
	Complete int64    `json:"complete,omitempty"`
	Scrub    progress `json:"scrub,omitzero"`
	// Deleted announces that the topic was deleted. Shared means that two clusters, or two histories of one, refer to
	// the life's objects, so that none may delete them.
	Deleted bool `json:"deleted,omitempty"`
	Shared  bool `json:"shared,omitempty"`
	// Held is a time (ms) until which the objects of a deleted topic stay, because a restore reads them.
	Held int64 `json:"held,omitempty"`
	// Dismissed means that an operator knows of the records of this earlier life.
	Dismissed bool `json:"dismissed,omitempty"`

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
		return nil, fmt.Errorf("%w: %s in %s is corrupt: restore an earlier version of it. Only if its "+
			"partition is online, you can instead move it out of the location, and the leader writes it again",
			ErrUnreadable, name, s)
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

// loadHeads returns the heads below a directory, and by their names the errors of those that are corrupt.
func (s *Store) loadHeads(ctx context.Context, dir string) ([]*head, map[string]error, error) {
	var heads []*head
	corrupt := map[string]error{}
	if err := s.list(ctx, dir, func(ctx context.Context, name string) error {
		if !strings.HasSuffix(name, headSuffix) {
			return nil
		}
		h, err := s.loadHead(ctx, name)
		switch {
		case errors.Is(err, ErrUnreadable):
			corrupt[name] = err
		case err != nil:
			return err
		case h.version != "":
			heads = append(heads, h)
		}
		return nil
	}); err != nil {
		return nil, nil, err
	}
	return heads, corrupt, nil
}

// editHead changes a head, if the store has it.
func (s *Store) editHead(ctx context.Context, name string, edit func(*head)) error {
	h, err := s.loadHead(ctx, name)
	if err != nil || h.version == "" {
		return err
	}
	edit(h)
	return s.storeHead(ctx, h)
}
