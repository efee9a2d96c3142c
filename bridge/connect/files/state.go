package files

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	mathrand "math/rand/v2"
	"time"

	"sluice/bridge/connect"
	"sluice/bridge/position"
	"sluice/core/objstore"
	"sluice/core/wait"
)

const (
	stateFormat = 1
	stateName   = "state.json"
	// stateMaxAge lets the positions of many topics be read with one request. Commits never rely on the cached state.
	stateMaxAge = time.Second
	// swapAttemptsMax limits the attempts at an update. Each conflict means that another process has made progress.
	swapAttemptsMax = 30
	swapBackoffStep = 20 * time.Millisecond
)

// state is the contents of a connector's state file. FORMAT.md in the parent directory describes the fields.
type state struct {
	Format     int                                 `json:"format"`
	ID         string                              `json:"id"`
	Revision   int64                               `json:"revision"`
	Partitions map[string]map[int32]partitionState `json:"partitions"`
	Pending    []pendingFile                       `json:"pending,omitempty"`
}

type partitionState struct {
	Position position.Position `json:"position"`
	Commit   string            `json:"commit"` // the id of the commit that stored the position
}

// pendingFile is a file that is committed, but may still have its staging name.
type pendingFile struct {
	Staged string `json:"staged"`
	Name   string `json:"name"`
}

// table is a connector's files and state in a store.
type table struct {
	store     *objstore.Store
	connector string
	id        string // of the state that open found

	cached   *state
	cachedAt time.Time
}

// path returns the name of one of the connector's own files. Query engines ignore directories that begin with "_".
func (t *table) path(name string) string { return "_sluice/" + t.connector + "/" + name }

// open creates the state unless it exists.
func (t *table) open(ctx context.Context) error {
	return t.update(ctx, func(s *state) (changed bool, err error) {
		if changed = s.ID == ""; changed {
			s.ID = rand.Text()
		}
		t.id = s.ID
		return changed, nil
	})
}

// read returns the stored state, which is empty if there is none.
func (t *table) read(ctx context.Context) (*state, objstore.Version, error) {
	name, s := t.path(stateName), &state{Partitions: map[string]map[int32]partitionState{}}
	data, version, err := t.store.Load(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		s.Format = stateFormat
		return s, "", nil
	}
	if err != nil {
		return nil, "", err
	}
	err = json.Unmarshal(data, s)
	if s.Format > stateFormat {
		return nil, "", fmt.Errorf("%s in %s was written by a later release (format version %d): upgrade sluice",
			name, t.store, s.Format)
	}
	if err != nil || s.ID == "" || s.Partitions == nil {
		return nil, "", fmt.Errorf("the sink's state file %s in %s is corrupt: restore it, "+
			"or delete it to continue from the consumer group's offsets",
			name, t.store)
	}
	return s, version, nil
}

// current returns the stored state, unless it was deleted or replaced since open.
func (t *table) current(ctx context.Context) (*state, error) {
	s, _, err := t.read(ctx)
	if err != nil {
		return nil, err
	}
	if s.ID != t.id {
		return nil, connect.ErrPositionChanged
	}
	t.cached, t.cachedAt = s, time.Now()
	return s, nil
}

// update applies change to the stored state by compare-and-swap. After a conflict it calls change again with the new
// state. That may already include the change, if only the response to the swap was lost.
func (t *table) update(ctx context.Context, change func(*state) (changed bool, err error)) error {
	t.cached = nil
	return retryConflicts(ctx, func() error {
		s, version, err := t.read(ctx)
		if err != nil {
			return err
		}
		if changed, err := change(s); err != nil || !changed {
			return err
		}
		s.Revision++
		data, err := json.Marshal(s)
		if err != nil {
			panic("BUG: encode a connector's state: " + err.Error())
		}
		return t.store.Swap(ctx, t.path(stateName), data, version)
	})
}

// retryConflicts repeats a read, change and swap while another process gets in between.
func retryConflicts(ctx context.Context, swap func() error) error {
	for attempt := 1; ; attempt++ {
		err := swap()
		if !errors.Is(err, objstore.ErrConflict) || attempt == swapAttemptsMax ||
			!wait.Sleep(ctx, mathrand.N(time.Duration(attempt)*swapBackoffStep)) {
			return err
		}
	}
}

func (t *table) positions(ctx context.Context, topic string) (map[int32]connect.Stored, error) {
	if t.cached == nil || time.Since(t.cachedAt) > stateMaxAge {
		if _, err := t.current(ctx); err != nil {
			return nil, err
		}
	}
	return t.cached.positions(topic), nil
}

func (s *state) positions(topic string) map[int32]connect.Stored {
	stored := map[int32]connect.Stored{}
	for n, p := range s.Partitions[topic] {
		stored[n] = connect.Stored{Position: p.Position, Found: true}
	}
	return stored
}

// isAt reports whether the moves begin at the state's positions.
func (s *state) isAt(moves []connect.Move) bool {
	for _, m := range moves {
		p, found := s.Partitions[m.Topic][m.ID]
		if found != m.From.Found || p.Position.Metadata() != m.From.Metadata() {
			return false
		}
	}
	return true
}

func (s *state) apply(commit string, moves []connect.Move, files []pendingFile) {
	for _, m := range moves {
		if s.Partitions[m.Topic] == nil {
			s.Partitions[m.Topic] = map[int32]partitionState{}
		}
		s.Partitions[m.Topic][m.ID] = partitionState{m.To, commit}
	}
	s.Pending = append(s.Pending, files...)
}

// noFence is the fence of a partition that has no position yet.
const noFence = "new"

// fence returns a token that changes with every commit of a partition. Staged files are named after it, and can be
// committed only while it is unchanged.
func (s *state) fence(p position.Partition) string {
	stored, found := s.Partitions[p.Topic][p.ID]
	if !found {
		return noFence
	}
	return objstore.Sum(fmt.Appendf(nil, "%s/%d/%s", p.Topic, p.ID, stored.Commit))
}
