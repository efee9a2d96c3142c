package device

import (
	"crypto"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"time"
)

// ErrNotFound is returned when no device has the name.
var ErrNotFound = errors.New("unknown device")

// Issuer gives certificates out, as part of a change of the store.
type Issuer struct {
	tx       *storeTx
	now      time.Time
	lifetime time.Duration
}

// Issue signs a certificate for the device. It returns it with that of the authority, in PEM form.
func (i Issuer) Issue(d *Device, public crypto.PublicKey) (chain []byte, err error) {
	own, err := i.tx.haveAuthority(i.now)
	if err != nil {
		return nil, err
	}
	return own.certify(d, public, i.now, i.lifetime)
}

// certify signs a certificate for the device, and notes that it counts. It returns it with that of the authority, in PEM form.
func (a *authority) certify(d *Device, public crypto.PublicKey, now time.Time, lifetime time.Duration) (chain []byte, err error) {
	c, err := a.issue(d.Name, public, now, lifetime)
	if err != nil {
		return nil, err
	}
	d.addCertificate(certificateID(c), digestOf(c.Raw), c.NotAfter.Unix())
	return append(pemOf(c.Raw), a.pem()...), nil
}

// IssueWithKey also makes the key, for a device that cannot make its own.
func (i Issuer) IssueWithKey(d *Device) (chain, key []byte, err error) {
	public, key, err := newDeviceKey()
	if err != nil {
		return nil, nil, err
	}
	chain, err = i.Issue(d, public)
	return chain, key, err
}

// Issue gives a device a certificate, and a key that was made for it.
type Issue func(*Device) (chain, key []byte, err error)

// Change says what a device becomes that somebody adds or changes. The ChangedMs of a new device is 0.
type Change func(*Device, Issue) error

// Apply returns the device after a change. before is what it was; the zero Device: it is new.
func (change Change) Apply(name string, before Device, issue Issue) (Device, error) {
	d := before
	if d.Revoked { // it needs something new
		d = Device{Rights: d.Rights, Limits: d.Limits, ChangedMs: d.ChangedMs}
	}
	if d.Name == "" {
		d.Instance = newInstance()
	}
	d.Name = name
	if err := CheckName(name); err != nil {
		return d, err
	}
	if err := change(&d, issue); err != nil {
		return d, err
	}
	d.ChangedMs = time.Now().UnixMilli()
	if err := d.Validate(); err != nil {
		return d, fmt.Errorf("%q: %w", name, err)
	}
	return d, nil
}

func newInstance() string { return rand.Text()[:10] }

// Add adds devices to this gateway, or changes those that are there, with the fleet's among them. All of them are on disk when it returns, or none.
func (s Store) Add(names []string, lifetime time.Duration, change Change) error {
	return s.update(func(t *storeTx) error {
		issue := Issuer{t, time.Now(), lifetime}.IssueWithKey
		for _, name := range names {
			from, before, err := t.find(name)
			if err != nil {
				return err
			}
			if before == nil {
				before = &stored{}
			}
			d, err := change.Apply(name, before.Device, issue)
			if err != nil {
				return err
			}
			if err := t.keep(from, stored{Device: d}); err != nil {
				return err
			}
		}
		return nil
	})
}

// IssueForFleet gives a device of the fleet a certificate. Its gateways know it by its fingerprint, so that nobody has to keep the authority that has signed it.
func IssueForFleet(d *Device, lifetime time.Duration) (chain, key []byte, err error) {
	now := time.Now()
	once, err := newAuthority(now)
	if err != nil {
		return nil, nil, err
	}
	public, key, err := newDeviceKey()
	if err != nil {
		return nil, nil, err
	}
	chain, err = once.certify(d, public, now, lifetime)
	return chain, key, err
}

// Revoke takes devices what they log in with. One of the fleet is revoked here at once, and everywhere when the topic can be reached. One of the file of users, which elsewhere names, is revoked on this gateway.
func (s Store) Revoke(names []string, elsewhere func(name string) bool) error {
	return s.each(names, func(t *storeTx, name string) error {
		from, d, err := t.find(name)
		if err != nil {
			return err
		}
		if d == nil {
			if !elsewhere(name) {
				return fmt.Errorf("%w %q", ErrNotFound, name)
			}
			from, d = fromStore, &stored{Device: Device{Name: name}}
		}
		return t.keep(from, stored{Device: d.Device.Revoke()})
	})
}

// Admit gives revoked devices back what they had.
func (s Store) Admit(names []string, elsewhere func(name string) bool) error {
	return s.each(names, func(t *storeTx, name string) error {
		from, d, err := t.find(name)
		if err != nil {
			return err
		}
		if d == nil && !elsewhere(name) {
			return fmt.Errorf("%w %q", ErrNotFound, name)
		}
		if d != nil && d.Revoked && from == fromStore && d.Former.empty() {
			below, err := t.get(fromFleet, name)
			if err != nil {
				return err
			}
			if elsewhere(name) || below != nil && !below.Gone { // it was only revoked here
				return t.put(fromStore, stored{Device: Device{Name: name}, Gone: true})
			}
		}
		if d == nil {
			d = &stored{Device: Device{Name: name}}
		}
		admitted, err := d.Device.Admit()
		if err != nil {
			return err
		}
		return t.keep(from, stored{Device: admitted})
	})
}

// Remove forgets devices, so that their names are free. Where one of this gateway stood above one of the fleet, that one counts again.
func (s Store) Remove(names []string, elsewhere func(name string) bool) error {
	return s.each(names, func(t *storeTx, name string) error {
		from, d, err := t.find(name)
		switch {
		case err != nil:
			return err
		case d != nil:
			return t.keep(from, stored{Device: Device{Name: name}, Gone: true})
		case elsewhere(name):
			return fmt.Errorf("the device %q is defined in the users file: edit that file to remove the device", name)
		}
		return fmt.Errorf("%w %q", ErrNotFound, name)
	})
}

// Share gives devices of this gateway to the fleet. Without names it takes all that are not revoked. It returns whom it has shared.
func (s Store) Share(names []string) (shared []string, err error) {
	if len(names) == 0 {
		list, err := s.List()
		if err != nil {
			return nil, err
		}
		for _, d := range list {
			if !d.Fleet && !d.Revoked {
				names = append(names, d.Name)
			}
		}
	}
	return names, s.each(names, func(t *storeTx, name string) error {
		d, err := t.get(fromStore, name)
		if err != nil {
			return err
		}
		if d == nil || d.Gone {
			return fmt.Errorf("no device named %q is registered locally on this gateway", name)
		}
		if err := t.put(fromStore, stored{Device: Device{Name: name}, Gone: true}); err != nil {
			return err
		}
		return t.keep(fromFleet, stored{Device: d.Device})
	})
}

// each changes devices: all of them, or none.
func (s Store) each(names []string, change func(*storeTx, string) error) error {
	return s.update(func(t *storeTx) error {
		for _, name := range names {
			if err := change(t, name); err != nil {
				return err
			}
		}
		return nil
	})
}

// Revoke returns the device without anything that it could log in with. Its fingerprints stay, so that it is told why it may not connect.
func (d Device) Revoke() Device {
	if d.Revoked {
		return d
	}
	return Device{
		Name: d.Name, Rights: d.Rights, Limits: d.Limits, Revoked: true, ChangedMs: time.Now().UnixMilli(), Fingerprints: d.Fingerprints,
		Former: &credentials{d.Password, d.Certificates, d.Claim, d.Key}, Expires: d.Expires, Instance: d.Instance,
	}
}

// Admit returns a revoked device with what it had before.
func (d Device) Admit() (Device, error) {
	switch {
	case !d.Revoked:
		return d, fmt.Errorf("%q is not revoked", d.Name)
	case d.Former == nil:
		return d, fmt.Errorf("cannot undo the revocation: the previous credentials of %q are no longer stored; "+
			"issue new credentials with `sluice edge device add`, "+
			"or run `sluice edge device remove` so that the device can enrol again", d.Name)
	}
	had := d.Former
	d.Password, d.Certificates, d.Claim, d.Key = had.Password, had.Certificates, had.Claim, had.Key
	d.Revoked, d.Former, d.ChangedMs = false, nil, time.Now().UnixMilli()
	return d, nil
}

// Listed is a device of a list, without secrets.
type Listed struct {
	Name         string `json:"name"`
	Fleet        bool   `json:"fleet,omitempty"`   // all gateways of the fleet know it
	Waiting      bool   `json:"waiting,omitempty"` // it has changed here, and the fleet's topic does not know yet
	Revoked      bool   `json:"revoked,omitempty"`
	Password     bool   `json:"password"`
	Certificates int    `json:"certificates"`
	// Expires is the expiry of the certificate in use; zero if it is unknown.
	Expires time.Time `json:"certificate_expires,omitzero"`
	Rights
	Limits  Limits    `json:"limits,omitzero"`
	Changed time.Time `json:"changed"`
}

// List returns the devices of the store by their names.
func (s Store) List() ([]Listed, error) {
	list := []Listed{}
	err := s.view(func(t *storeTx) error {
		if err := t.check(); err != nil {
			return err
		}
		names := map[string]bool{}
		for i := range origins {
			if _, err := t.since(source(i), 0, func(d *stored) { names[d.Name] = true }); err != nil {
				return err
			}
		}
		for _, name := range slices.Sorted(maps.Keys(names)) {
			from, d, err := t.find(name)
			if err != nil {
				return err
			}
			if d != nil {
				one := d.Listed(from == fromFleet)
				one.Waiting = d.Waiting
				list = append(list, one)
			}
		}
		return nil
	})
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return list, err
}

// Listed is the device without its secrets.
func (d *Device) Listed(fleet bool) Listed {
	return Listed{
		Name: d.Name, Fleet: fleet, Revoked: d.Revoked, Password: d.Password != "", Certificates: len(d.Certificates), Rights: d.Rights, Limits: d.Limits,
		Changed: time.UnixMilli(d.ChangedMs).UTC(), Expires: d.certificateExpiry(),
	}
}

// Authority returns the certificate of who signs devices' certificates, in PEM form, and makes it where there is none.
func (s Store) Authority() (text []byte, err error) {
	err = s.update(func(t *storeTx) error {
		own, err := t.haveAuthority(time.Now())
		for _, c := range own.certificates() {
			text = append(text, pemOf(c.Raw)...)
		}
		return err
	})
	return text, err
}
