package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"sluice/core/objstore"
)

// finish checks that a restore would choose the new snapshot, and then removes all but the latest keep snapshots.
func finish(ctx context.Context, store *objstore.Store, name string, keep int) error {
	found, err := snapshots(ctx, store)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(found, func(o objstore.Object) bool { return o.Name == name }) {
		return fmt.Errorf("the backup location %s accepted the upload of %s, "+
			"but the file is missing from its listing: check the location", store, name)
	}
	if latest := found[len(found)-1]; latest.Name != name {
		return fmt.Errorf("the backup was written, but a restore would use %s, which has a later timestamp. "+
			"Either correct this host's clock, or delete that backup from %s if its timestamp is wrong", latest.Name, store)
	}
	if keep <= 0 || len(found) <= keep {
		return nil
	}
	err = prune(ctx, store, found[:len(found)-keep], found[len(found)-keep:])
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("the backup was written, but --keep needs permission to read and delete older backups: %w", err)
	}
	if err != nil {
		return fmt.Errorf("remove old backups: %w", err)
	}
	return nil
}

// prune removes the old snapshots and the chunks that only they referred to, after reading back the latest snapshot.
func prune(ctx context.Context, store *objstore.Store, old, kept []objstore.Object) error {
	oldUses, err := countUses(ctx, store, old)
	if err != nil {
		return err
	}
	keptUses, err := countUses(ctx, store, kept)
	if err != nil {
		return err
	}
	latestUses, err := countUses(ctx, store, kept[len(kept)-1:])
	if err != nil {
		return err
	}
	for _, chunk := range slices.Sorted(maps.Keys(latestUses)) {
		// Links are narrow. If a chunk of every old snapshot is corrupt, none of them can be restored either.
		if oldUses[chunk] == len(old) {
			continue
		}
		if _, err := store.Get(ctx, chunk); err != nil {
			return fmt.Errorf("verify the new backup: %w", err)
		}
	}
	for _, o := range old {
		if err := store.Remove(ctx, o.Name); err != nil {
			return err
		}
	}
	for chunk := range oldUses {
		if keptUses[chunk] == 0 {
			if err := store.Remove(ctx, chunk); err != nil {
				return err
			}
		}
	}
	return nil
}

// countUses returns, for each chunk, how many of the snapshots refer to it.
func countUses(ctx context.Context, store *objstore.Store, of []objstore.Object) (map[string]int, error) {
	uses := map[string]int{}
	for _, o := range of {
		s, err := load(ctx, store, o)
		if err != nil {
			return nil, err
		}
		seen := map[string]bool{}
		for _, f := range s.Files {
			for _, chunk := range f.Chunks {
				if !seen[chunk] {
					seen[chunk] = true
					uses[chunk]++
				}
			}
		}
	}
	return uses, nil
}
