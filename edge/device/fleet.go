package device

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
)

// Encode returns the device as the fleet's topic has it.
func (d Device) Encode() []byte { return encode(d) }

// Decode reads a record of the fleet's topic, whose key is the name.
func Decode(name string, value []byte) (d Device, err error) {
	if err := json.Unmarshal(value, &d); err != nil {
		// the decoder's words could hold a part of it
		return d, errors.New("the record's value cannot be decoded as a device definition in JSON")
	}
	if d.Name != name {
		return d, fmt.Errorf("the record key %q differs from the device name %q in the record's value", name, d.Name)
	}
	if err := CheckName(name); err != nil {
		return d, err
	}
	return d, d.Validate()
}

// Position returns how far the fleet's topic has been copied, as Copy was told; nil: not at all.
func (s Store) Position() (position []byte, err error) {
	err = s.view(func(t *storeTx) error {
		if err := t.check(); err != nil {
			return err
		}
		position = append(position, t.tx.Bucket(bucketMeta).Get(keyPosition)...)
		return nil
	})
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return position, err
}

// News is what was read of the fleet's topic.
type News struct {
	Devices map[string]*Device // by their names; nil: it is gone
	// Overwritten are those of them behind which the topic has a change of this gateway, which did not know of them then.
	Overwritten map[string]bool
	Anew        bool // the topic was read from its start: devices that are not there are gone, too
	Position    []byte
	// Claims are the fleet's claim tokens, by digest; nil: it was revoked.
	Claims map[string]*Claim
	// Outdated is not nil if the topic may have lost records that this gateway has read. It has the keys whose record
	// is older than the last of those. RolledBack is set if it is known to be the same topic, not that of a restore.
	Outdated   map[string]bool
	RolledBack bool
}

// lost reports whether the topic has lost the record from which the gateway knows a device. d is the topic's version.
// A revocation or removal in the topic always applies, and so does another device with the same name.
func (n News) lost(known *stored, d *Device) bool {
	switch {
	case n.Outdated == nil || known == nil || known.Waiting:
		return false
	case d == nil:
		_, removed := n.Outdated[known.Name]
		return n.RolledBack && known.Revoked && !removed
	case d.Revoked || !n.RolledBack && (known.Gone || known.Instance != d.Instance):
		return false
	}
	return n.Outdated[d.Name] || known.overrules(d)
}

// Copy takes over what was read of the fleet's topic. It returns the devices that enrolled here while another gateway gave the same name to another one: these are known to this gateway alone.
func (s Store) Copy(n News) (alone []string, err error) {
	err = s.update(func(t *storeTx) error {
		if n.Anew {
			if _, err := t.since(fromFleet, 0, func(d *stored) {
				if _, there := n.Devices[d.Name]; !there && !(d.Gone && !d.Waiting) {
					n.Devices[d.Name] = nil
				}
			}); err != nil {
				return err
			}
		}
		for name, d := range n.Devices {
			apart, err := t.copy(name, d, n)
			if err != nil {
				return err
			}
			if apart {
				alone = append(alone, name)
			}
		}
		if err := t.copyClaims(n); err != nil {
			return err
		}
		return t.tx.Bucket(bucketMeta).Put(keyPosition, n.Position)
	})
	return alone, err
}

// copy takes over what the topic says of one device.
func (t *storeTx) copy(name string, d *Device, n News) (alone bool, err error) {
	before, err := t.get(fromFleet, name)
	if err != nil {
		return false, err
	}
	said := stored{Device: Device{Name: name}, Gone: true}
	if d != nil {
		said = stored{Device: *d}
	}
	now := said
	if n.lost(before, d) && before.digest() != said.digest() { // keep it, and write it to the topic again
		now = *before
		now.Waiting, now.Base = true, said.digest()
	}
	if before == nil {
		before = &stored{Device: Device{Name: name}, Gone: true}
	}
	if before.Waiting {
		if now, alone = before.reconcile(said); alone {
			if err := t.put(fromStore, stored{Device: before.Device}); err != nil {
				return false, err
			}
		}
	}
	if n.Overwritten[name] { // the topic has to hear it once more
		now.Waiting, now.Base = true, before.digest()
	}
	now.Sequence = before.Sequence
	if string(encode(now)) == string(encode(before)) {
		return alone, nil // read once more: connections need not be looked at
	}
	return alone, t.put(fromFleet, now)
}

// reconcile decides what a device is that has changed here, when the topic has been read. alone: it is another device than the one in the topic.
func (d *stored) reconcile(said stored) (now stored, alone bool) {
	switch theirs := said.digest(); {
	case theirs == d.digest(): // it has arrived
		return said, false
	case theirs == d.Base: // it has not
		return *d, false
	case said.Gone || said.Revoked: // whoever removes or revokes a device is heard, whatever else happens to it
		return said, false
	case d.Gone || d.Revoked:
		now = *d
		now.Base = theirs
		return now, false
	case d.Base == "":
		return said, true
	default: // the device has got a certificate here, and somebody has changed its rights or given it another one there
		now = said
		now.Waiting, now.Base = true, theirs
		n := len(d.Certificates)
		if n == 0 || n != len(d.Fingerprints) || slices.Contains(said.Certificates, d.Certificates[n-1]) {
			return said, false
		}
		now.addCertificate(d.Certificates[n-1], d.Fingerprints[n-1], d.Expires[d.Certificates[n-1]])
		return now, false
	}
}

// Changed is a device of the fleet that has changed on this gateway.
type Changed struct {
	Name  string
	Value []byte // for the topic; nil: the device is gone
}

// Waiting returns some of the changes that the topic does not know yet, at most that many.
func (s Store) Waiting(most int) (list []Changed, err error) {
	err = s.view(func(t *storeTx) error {
		if err := t.check(); err != nil {
			return err
		}
		_, err := t.since(fromFleet, 0, func(d *stored) {
			if !d.Waiting || len(list) == most {
				return
			}
			one := Changed{Name: d.Name}
			if !d.Gone {
				one.Value = d.Encode()
			}
			list = append(list, one)
		})
		return err
	})
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return list, err
}
