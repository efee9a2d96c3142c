package mqtt

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

	"sluice/core/vfs"
	"sluice/edge/statefile"
)

const (
	// stateFormat is the gateway format that replaced the bbolt database by a state file.
	stateFormat = 5
	// lockTimeout is how long another process may hold the database.
	lockTimeout = 3 * time.Second
	// migrationRetry is the wait after a failed migration, which may have filled the disk.
	migrationRetry = time.Minute
	// damagedSuffix is appended to the name of a file that cannot be read.
	damagedSuffix = ".damaged"
)

var buckets = [][]byte{bucketMeta, bucketSessions, bucketQueue, bucketRuns, bucketMessages, bucketRetained, bucketWills}

// errUnreadable says that reading the database has ended the process several times.
var errUnreadable = errors.New("the gateway crashed repeatedly while reading the session database at startup")

// storeFile holds the store's buckets in a state file. While an upgrade can be rolled back, it uses the bbolt database
// of earlier releases instead, and then migrates. If both files exist, the state file counts.
type storeFile struct {
	logger     *slog.Logger
	fs         vfs.FS
	name       string
	state      *statefile.Binary
	dbName     string
	db         *bbolt.DB // nil once the state file is in use
	mayMigrate func() bool
	retryAt    time.Time
}

func openStoreFile(o Options) (*storeFile, error) {
	f := &storeFile{logger: o.Logger, fs: o.FS, dbName: o.StateFile}
	f.name = strings.TrimSuffix(o.StateFile, filepath.Ext(o.StateFile)) + ".state"
	f.mayMigrate = func() bool { return o.FormatAllows(stateFormat) }
	if f.fs == nil {
		f.fs = vfs.OS
	}
	var err error
	f.state, err = statefile.OpenBinary(f.fs, f.name)
	if errors.Is(err, statefile.ErrDamaged) {
		if err = f.setAside(f.fs, f.name, err); err == nil {
			f.state, err = statefile.OpenBinary(f.fs, f.name)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("open sessions: %w", err)
	}
	if !missing(f.fs, f.name) {
		f.removeDB()
		return f, nil
	}
	if f.mayMigrate() && missing(vfs.OS, f.dbName) {
		return f, nil
	}
	if err := f.openDB(); err != nil {
		return nil, fmt.Errorf("open sessions in %s: %w", f.dbName, err)
	}
	return f, nil
}

func missing(fsys vfs.FS, name string) bool {
	_, err := fsys.Stat(name)
	return errors.Is(err, fs.ErrNotExist)
}

// setAside lets the gateway start without a corrupt file, so that devices can go on publishing.
func (f *storeFile) setAside(fsys vfs.FS, name string, cause error) error {
	f.logger.Error("the session database is corrupt and was moved aside; sessions, "+
		"subscriptions and retained messages are reset", "file", name+damagedSuffix, "error", cause)
	return fsys.Rename(name, name+damagedSuffix)
}

func (f *storeFile) openDB() error {
	o := &bbolt.Options{Timeout: lockTimeout, FreelistType: bbolt.FreelistMapType, NoFreelistSync: true}
	err := errUnreadable
	if !beginOpening(f.dbName) {
		f.db, err = bbolt.Open(f.dbName, 0o600, o)
	}
	if errors.Is(err, berrors.ErrInvalid) || errors.Is(err, berrors.ErrChecksum) || errors.Is(err, errUnreadable) {
		if err = f.setAside(vfs.OS, f.dbName, err); err == nil {
			f.db, err = bbolt.Open(f.dbName, 0o600, o)
		}
	}
	return err
}

func (f *storeFile) removeDB() {
	if err := os.Remove(f.dbName); err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.logger.Warn("cannot remove the session database, which is no longer used", "error", err)
	}
}

func stateKey(bucket, key []byte) string { return string(bucket) + "/" + string(key) }

// each calls fn for the keys of a bucket in ascending order. The slices are valid only during the call.
func (f *storeFile) each(bucket []byte, fn func(key, value []byte) error) error {
	if f.db == nil {
		prefix := stateKey(bucket, nil)
		return f.state.Each(prefix, func(key string, value []byte) error { return fn([]byte(key[len(prefix):]), value) })
	}
	return f.db.View(func(tx *bbolt.Tx) error {
		if b := tx.Bucket(bucket); b != nil {
			return b.ForEach(fn)
		}
		return nil
	})
}

// commit applies the writes atomically and syncs them.
func (f *storeFile) commit(writes []write) error {
	if f.db == nil {
		changes := make([]statefile.Change, len(writes))
		for i, w := range writes {
			changes[i] = statefile.Change{Key: stateKey(w.bucket, w.key), Value: w.value}
		}
		return f.state.Commit(changes)
	}
	return f.db.Update(func(tx *bbolt.Tx) error {
		for _, w := range writes {
			if err := w.apply(tx); err != nil {
				return err
			}
		}
		return nil
	})
}

func (w *write) apply(tx *bbolt.Tx) error {
	b, err := tx.CreateBucketIfNotExists(w.bucket)
	if err != nil {
		return err
	}
	if w.value == nil {
		return b.Delete(w.key)
	}
	return b.Put(w.key, w.value)
}

// migrate moves the database into the state file once the gateway's format allows it. After an error nothing may be
// committed, because the next start might read either file.
func (f *storeFile) migrate() error {
	if f.db == nil || !f.mayMigrate() || time.Now().Before(f.retryAt) {
		return nil
	}
	err := f.state.Replace(func(put func(string, []byte) error) error {
		for _, bucket := range buckets {
			err := f.each(bucket, func(key, value []byte) error { return put(stateKey(bucket, key), value) })
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil && missing(f.fs, f.name) {
		f.logger.Warn("cannot move the sessions to their new file yet; will retry", "error", err)
		f.retryAt = time.Now().Add(migrationRetry)
		return nil
	}
	if err != nil {
		return fmt.Errorf("move the sessions to their new file: %w", err)
	}
	_ = f.db.Close() // its content is no longer needed
	f.db = nil
	f.removeDB()
	f.logger.Info("moved the sessions to their new file", "file", f.name)
	return nil
}

func (f *storeFile) close() error {
	f.state.Close()
	if f.db != nil {
		return f.db.Close()
	}
	return nil
}
