package device

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"syscall"
	"time"

	"go.etcd.io/bbolt"

	"sluice/core/vfs"
)

// StoreFile is the store's name in the data directory. FORMAT.md says what it holds.
const StoreFile = "devices.db"

const (
	storeVersion = 1
	// storePatience is how long others may hold the file: each holds it for a moment.
	storePatience = 10 * time.Second
)

var (
	bucketMeta    = []byte("meta")
	bucketClaims  = []byte("claims") // by the token's digest
	bucketDevices = []byte("devices")
	bucketChanges = []byte("changes") // sequence number (8 bytes) to name: the last change of each device
	keyVersion    = []byte("version")
	keyAuthority  = []byte("authority")
	keyPosition   = []byte("position")
	// origins are the buckets of what this gateway's owner has added, and of the copy of the fleet's topic.
	origins = [...][]byte{fromStore: []byte("own"), fromFleet: []byte("fleet")}
)

// Store is the file of devices in a data directory. Nobody keeps it open: commands and the running gateway take turns.
type Store struct{ file string }

// StoreIn is the store in a data directory. There need not be one yet.
func StoreIn(dir string) Store { return Store{filepath.Join(dir, StoreFile)} }

// view calls fn with the store, or returns fs.ErrNotExist.
func (s Store) view(fn func(*storeTx) error) error {
	if _, err := os.Stat(s.file); err != nil {
		return err
	}
	return s.open(true, func(db *bbolt.DB) error {
		return db.View(func(tx *bbolt.Tx) error { return fn(&storeTx{tx}) })
	})
}

// update calls fn, and makes the store where there is none. What fn has done is on disk when it returns nil.
func (s Store) update(fn func(*storeTx) error) error {
	_, err := os.Stat(s.file)
	made := errors.Is(err, fs.ErrNotExist)
	if made {
		if err := createDir(filepath.Dir(s.file)); err != nil {
			return fmt.Errorf("create data directory: %w", err)
		}
	}
	if err := s.open(false, func(db *bbolt.DB) error {
		if db.View(func(tx *bbolt.Tx) error { return (&storeTx{tx}).check() }) != nil { // apart from fn, which may refuse
			if err := db.Update(prepare); err != nil {
				return err
			}
		}
		return db.Update(func(tx *bbolt.Tx) error { return fn(&storeTx{tx}) })
	}); err != nil || !made {
		return err
	}
	if err := inheritOwner(s.file); err != nil {
		return err
	}
	return vfs.OS.SyncDir(filepath.Dir(s.file))
}

// Export returns a consistent copy of the store's file.
func (s Store) Export() ([]byte, error) {
	var copied bytes.Buffer
	err := s.view(func(t *storeTx) error {
		_, err := t.tx.WriteTo(&copied)
		return err
	})
	return copied.Bytes(), err
}

// createDir creates a data directory and its parents, so that devices can be added before the gateway's first start.
func createDir(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := createDir(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o750); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return errors.Join(inheritOwner(dir), vfs.OS.SyncDir(filepath.Dir(dir)))
}

// inheritOwner gives a file that root has created to the owner of its directory, which is the gateway's user.
func inheritOwner(name string) error {
	info, err := os.Stat(filepath.Dir(name))
	if err != nil || os.Geteuid() != 0 {
		return err
	}
	if owner, ok := info.Sys().(*syscall.Stat_t); ok {
		return os.Chown(name, int(owner.Uid), int(owner.Gid))
	}
	return nil
}

// open guards against a damaged file, of which the library makes a panic or a fault.
func (s Store) open(readOnly bool, fn func(*bbolt.DB) error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("open the device database %s: the file is corrupt: %v", s.file, r)
		}
	}()
	db, err := bbolt.Open(s.file, 0o600, &bbolt.Options{Timeout: storePatience, ReadOnly: readOnly, FreelistType: bbolt.FreelistMapType, NoFreelistSync: true})
	if err != nil {
		return fmt.Errorf("open the device database %s: %w", s.file, err)
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	return fn(db)
}

func prepare(tx *bbolt.Tx) error {
	meta, err := tx.CreateBucketIfNotExists(bucketMeta)
	if err != nil {
		return err
	}
	if meta.Get(keyVersion) == nil {
		if err := meta.Put(keyVersion, []byte{storeVersion}); err != nil {
			return err
		}
	}
	if _, err := tx.CreateBucketIfNotExists(bucketClaims); err != nil {
		return err
	}
	for _, name := range origins {
		b, err := tx.CreateBucketIfNotExists(name)
		if err != nil {
			return err
		}
		for _, within := range [][]byte{bucketDevices, bucketChanges} {
			if _, err := b.CreateBucketIfNotExists(within); err != nil {
				return err
			}
		}
	}
	return (&storeTx{tx}).check()
}

// storeTx reads and changes the store.
type storeTx struct{ tx *bbolt.Tx }

// check refuses a store that a later release has written. One that a crash has left empty counts as none.
func (t *storeTx) check() error {
	if t.tx.Bucket(bucketMeta) == nil {
		return fs.ErrNotExist
	}
	if v := t.tx.Bucket(bucketMeta).Get(keyVersion); len(v) != 1 || v[0] != storeVersion {
		return fmt.Errorf("open the device database: the file has format version %v, and this release reads version %d",
			v, storeVersion)
	}
	return nil
}

// stored is a device with the number of its last change.
type stored struct {
	Device
	Sequence uint64 `json:"sequence"`
	Gone     bool   `json:"gone,omitempty"` // as if it had never been there
	// Waiting: the device is one of the fleet and has changed on this gateway, and the topic does not know yet. Base is the digest of what the topic had then, "" for nothing.
	Waiting bool   `json:"waiting,omitempty"`
	Base    string `json:"base,omitempty"`
}

// digest tells one state of a device from another.
func (d *stored) digest() string {
	if d == nil || d.Gone {
		return ""
	}
	return digestOf(encode(d.Device))
}

// get returns the device of that name, nil when there is none.
func (t *storeTx) get(from source, name string) (*stored, error) {
	value := t.tx.Bucket(origins[from]).Bucket(bucketDevices).Get([]byte(name))
	if value == nil {
		return nil, nil
	}
	d := &stored{}
	if err := json.Unmarshal(value, d); err != nil {
		return nil, fmt.Errorf("read device %q: %w", name, err)
	}
	return d, nil
}

// put writes a device, and notes that it has changed.
func (t *storeTx) put(from source, d stored) error {
	b := t.tx.Bucket(origins[from])
	before, err := t.get(from, d.Name)
	if err != nil {
		return err
	}
	changes := b.Bucket(bucketChanges)
	if before != nil {
		if err := changes.Delete(sequenceKey(before.Sequence)); err != nil {
			return err
		}
	}
	if d.Sequence, err = changes.NextSequence(); err != nil {
		return err
	}
	if err := changes.Put(sequenceKey(d.Sequence), []byte(d.Name)); err != nil {
		return err
	}
	return b.Bucket(bucketDevices).Put([]byte(d.Name), encode(d))
}

// find returns the device that counts by that name, and where it is kept; nil when there is none. A device of this gateway stands above one of the fleet, unless that one was revoked later.
func (t *storeTx) find(name string) (from source, d *stored, err error) {
	own, err := t.get(fromStore, name)
	if err != nil {
		return fromStore, nil, err
	}
	shared, err := t.get(fromFleet, name)
	switch {
	case err != nil:
		return fromStore, nil, err
	case shared != nil && !shared.Gone && (own == nil || own.Gone || shared.overrules(&own.Device)):
		return fromFleet, shared, nil
	case own == nil || own.Gone:
		return fromStore, nil, nil
	}
	return fromStore, own, nil
}

// overrules says whether a device of the fleet was revoked after somebody had added one of the same name on this gateway.
func (d *Device) overrules(own *Device) bool { return d.Revoked && d.ChangedMs > own.ChangedMs }

// keep writes a device that has changed on this gateway. The topic gets to know of one of the fleet as soon as it can be reached.
func (t *storeTx) keep(from source, d stored) error {
	if from != fromFleet {
		return t.put(from, d)
	}
	before, err := t.get(from, d.Name)
	if err != nil {
		return err
	}
	if d.Waiting, d.Base = true, before.digest(); before != nil && before.Waiting {
		d.Base = before.Base
	}
	return t.put(from, d)
}

func sequenceKey(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

func encode(v any) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		panic("BUG: cannot encode a device database record as JSON: " + err.Error())
	}
	return text
}

// since calls fn with the devices that have changed after a number, in the order of their changes, and returns the last number.
func (t *storeTx) since(from source, last uint64, fn func(*stored)) (uint64, error) {
	c := t.tx.Bucket(origins[from]).Bucket(bucketChanges).Cursor()
	for key, name := c.Seek(sequenceKey(last + 1)); key != nil; key, name = c.Next() {
		d, err := t.get(from, string(name))
		if err != nil {
			return last, err
		}
		if d != nil {
			fn(d)
		}
		last = binary.BigEndian.Uint64(key)
	}
	return last, nil
}

// authority returns the devices' authority, nil when none was made.
func (t *storeTx) authority() (*authority, error) {
	value := t.tx.Bucket(bucketMeta).Get(keyAuthority)
	if value == nil {
		return nil, nil
	}
	var state authorityState
	if err := json.Unmarshal(value, &state); err != nil {
		return nil, errors.New("read the device CA: invalid JSON") // the decoder's words could hold a part of the key
	}
	return state.authority()
}

// haveAuthority creates a CA unless there is one with a key.
func (t *storeTx) haveAuthority(now time.Time) (*authority, error) {
	old, err := t.authority()
	if err != nil || old != nil && old.key != nil {
		return old, err
	}
	a, err := newAuthority(now)
	if err != nil {
		return nil, err
	}
	a.former = old.certificates()
	state, err := a.state()
	if err != nil {
		return nil, err
	}
	return a, t.tx.Bucket(bucketMeta).Put(keyAuthority, encode(state))
}
