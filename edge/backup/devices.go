package backup

import (
	"context"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"time"

	"sluice/core/objstore"
	"sluice/core/vfs"
	"sluice/edge/device"
)

// DevicesDir holds a copy of the device database that is newer than the snapshots. A device that is revoked after a
// backup must stay revoked when the disk is lost, so the revocation cannot wait for the next snapshot.
const DevicesDir = "devices"

// SaveDevices copies the device database of a data directory to a location that has a snapshot.
func SaveDevices(ctx context.Context, store *objstore.Store, dir string) error {
	latest, err := At(ctx, store, time.Time{})
	if err != nil {
		return err
	}
	old, at, err := deviceCopies(ctx, store)
	if err != nil {
		return err
	}
	data, err := device.StoreIn(dir).Export()
	if err != nil {
		return err
	}
	if !latest.IncludesKeys {
		device.EraseKey(data)
	}
	// The copy must sort last even if the clock is wrong.
	times := []time.Time{time.Now(), latest.Time.Add(time.Millisecond), at.Add(time.Millisecond)}
	at = slices.MaxFunc(times, time.Time.Compare)
	if _, err := store.Put(ctx, DevicesDir+"/"+at.UTC().Format(timeInNames), data); err != nil {
		return err
	}
	for _, o := range old {
		_ = store.Remove(ctx, o.Name) // a location need not permit deletion
	}
	return nil
}

// deviceCopies lists the copies of the device database, oldest first, and returns the time of the latest.
func deviceCopies(ctx context.Context, store *objstore.Store) (copies []objstore.Object, latest time.Time, err error) {
	found, err := store.List(ctx, DevicesDir)
	for _, o := range found {
		if at, err := time.Parse(timeInNames, o.Base()); err == nil && path.Dir(o.Name) == DevicesDir {
			copies, latest = append(copies, o), at
		}
	}
	return copies, latest, err
}

// RestoreLatestDevices replaces the device database that was extracted from the snapshot into dir with the latest
// one in the location. It returns the time of that database.
func (s *Snapshot) RestoreLatestDevices(
	ctx context.Context, store *objstore.Store, fsys vfs.FS, dir string,
) (time.Time, error) {
	latest, err := At(ctx, store, time.Time{})
	copies, at, listErr := deviceCopies(ctx, store)
	if err := errors.Join(err, listErr); err != nil {
		return at, err
	}
	name := filepath.Join(dir, device.StoreFile)
	if at.After(latest.Time) {
		data, err := store.Get(ctx, copies[len(copies)-1].Name)
		if err != nil {
			return at, err
		}
		return at, vfs.WriteFile(fsys, name, data)
	}
	i := slices.IndexFunc(latest.Files, func(f File) bool { return f.Name == device.StoreFile })
	if i < 0 || latest.Time.Equal(s.Time) {
		return s.Time, nil
	}
	if err := latest.Files[i].restore(ctx, store, fsys, name); err != nil {
		return at, fmt.Errorf("restore %s: %w", device.StoreFile, err)
	}
	return latest.Time, nil
}
