package access

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice/bridge/internal/documents"
	"sluice/core/vfs"
)

const (
	versionsFile   = "roles.json"
	versionsFormat = 1
)

// version identifies one version of a document.
type version struct {
	Number int64     `json:"number"`
	Edited time.Time `json:"edited"`
}

func versionOf[V any](d documents.Document[V]) version { return version{d.Version, d.Edited} }

// follows reports whether v is not older than old. An edit after a restore has a lower number but a later time, and
// one on a bridge whose clock is slow has a higher number but an earlier time.
func (v version) follows(old version) bool {
	return v.Number > old.Number || !v.Edited.Before(old.Edited)
}

// versions remembers the newest version of each subject and token that this bridge has seen. A topic that is restored
// or recreated then neither brings back what was revoked, nor gives a user the rights of the login again.
type versions struct {
	file string // "" to keep them only in memory

	saving  sync.Mutex
	mu      sync.RWMutex
	newest  map[string]version
	unsaved error
}

type storedVersions struct {
	Format   int                `json:"format"`
	Versions map[string]version `json:"versions"`
}

func openVersions(dir string) (*versions, error) {
	v := &versions{newest: map[string]version{}}
	if dir == "" {
		return v, nil
	}
	v.file = filepath.Join(dir, versionsFile)
	text, err := vfs.ReadFile(vfs.OS, v.file)
	if errors.Is(err, fs.ErrNotExist) {
		return v, nil
	} else if err != nil {
		return nil, fmt.Errorf("read the versions of the roles: %w", err)
	}
	var stored storedVersions
	if json.Unmarshal(text, &stored) != nil || stored.Format != versionsFormat {
		return nil, fmt.Errorf("%s is corrupt or from a newer release: delete it, and check the roles on the dashboard",
			v.file)
	}
	maps.Copy(v.newest, stored.Versions)
	return v, nil
}

func (v *versions) any() bool {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return len(v.newest) > 0
}

func (v *versions) hasInAnyCase(id string) bool {
	v.mu.RLock()
	defer v.mu.RUnlock()
	if _, ok := v.newest[id]; ok {
		return true
	}
	for other := range v.newest {
		if strings.EqualFold(other, id) {
			return true
		}
	}
	return false
}

func (v *versions) ids() []string {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return slices.Collect(maps.Keys(v.newest))
}

func (v *versions) accepts(id string, one version) bool {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return one.follows(v.newest[id])
}

func (v *versions) problem() error {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.unsaved
}

// add takes the newer ones of some versions, and saves the file if there are any.
func (v *versions) add(current map[string]version) error {
	v.saving.Lock()
	defer v.saving.Unlock()
	if !v.merge(current) && v.problem() == nil || v.file == "" {
		return nil
	}
	text, err := json.Marshal(storedVersions{versionsFormat, v.newest}) // only merge changes the map
	if err == nil {
		err = vfs.OS.MkdirAll(filepath.Dir(v.file))
	}
	if err == nil {
		err = vfs.WriteFile(vfs.OS, v.file, text)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.unsaved = err
	return err
}

func (v *versions) merge(current map[string]version) (changed bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for id, one := range current {
		if old := v.newest[id]; one.Number > old.Number || one.Edited.After(old.Edited) {
			v.newest[id], changed = one, true
		}
	}
	maps.DeleteFunc(v.newest, func(id string, old version) bool {
		return strings.HasPrefix(id, tokenPrefix) && time.Since(old.Edited) > (tokenDaysMax+1)*day
	})
	return changed
}
