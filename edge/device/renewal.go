package device

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"sluice/core/tlsfile"
)

// A device's certificates are listed oldest first. The first is the one that it is known to have; the others were
// issued later and may never have arrived. A certificate stays valid until the device has used a newer one.

// certificatesMax is the certificate in use and the latest three that were issued after it.
// Limit: Valid certificates of one device: the one in use and those issued after it.
const certificatesMax = 4

// addCertificate records a newly issued certificate. expires is in seconds since 1970; 0 if it is unknown.
func (d *Device) addCertificate(id, fingerprint string, expires int64) {
	add := func(list []string, one string) []string {
		if list = append(slices.Clone(list), one); len(list) > certificatesMax {
			list = slices.Delete(list, 1, 2)
		}
		return list
	}
	d.Certificates, d.Fingerprints = add(d.Certificates, id), add(d.Fingerprints, fingerprint)
	if d.pruneExpires(); expires != 0 {
		d.Expires[id] = expires
	}
}

// retireBefore removes the certificates that are older than one that the device has used, and reports whether there
// were any.
func (d *Device) retireBefore(id string) bool {
	i := slices.Index(d.Certificates, id)
	if i <= 0 {
		return false
	}
	d.Certificates = d.Certificates[i:]
	d.Fingerprints = d.Fingerprints[max(0, len(d.Fingerprints)-len(d.Certificates)):]
	d.pruneExpires()
	return true
}

// pruneExpires replaces Expires, which copies of the device may share, with the entries of its current certificates.
func (d *Device) pruneExpires() {
	kept := map[string]int64{}
	maps.Copy(kept, d.Expires)
	maps.DeleteFunc(kept, func(id string, _ int64) bool { return !slices.Contains(d.Certificates, id) })
	d.Expires = kept
}

// certificateExpiry returns when the certificate in use expires; zero if there is none, or if that is unknown.
func (d *Device) certificateExpiry() time.Time {
	if len(d.Certificates) == 0 || d.Expires[d.Certificates[0]] == 0 {
		return time.Time{}
	}
	return time.Unix(d.Expires[d.Certificates[0]], 0).UTC()
}

// noteUse remembers that a device has authenticated with a newer certificate. The login does not wait for the disk.
func (r *Registry) noteUse(l *Login) {
	if slices.Index(l.Certificates, l.certificate.id) <= 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.used == nil {
		r.mu.used = map[string]string{}
	}
	r.mu.used[l.Name] = l.certificate.id
}

// retireReplaced invalidates the certificates whose successors have been used. After a failure, the device's next
// login causes another attempt.
func (r *Registry) retireReplaced() {
	r.mu.Lock()
	used := r.mu.used
	r.mu.used = nil
	r.mu.Unlock()
	if len(used) == 0 {
		return
	}
	err := r.change(func(t *storeTx) error {
		for name, id := range used {
			from, d, err := t.find(name)
			if err == nil && d != nil && d.retireBefore(id) {
				err = t.keep(from, stored{Device: d.Device})
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil && !r.retireFailed {
		r.Logger.Warn("cannot update the device database after devices logged in with renewed certificates; "+
			"their previous certificates stay valid", "error", err)
	}
	r.retireFailed = err != nil
}

// expiryAlarms reports the devices whose certificates have expired or will expire soon, and names the first.
func (r *Registry) expiryAlarms() []string {
	soon := r.now().Add(tlsfile.RenewWithin(r.Config.CertificateLifetime))
	var due []*Identity
	r.mu.RLock()
	for _, list := range r.mu.devices {
		for _, i := range list {
			if at := i.certificateExpiry(); !at.IsZero() && at.Before(soon) {
				due = append(due, i)
			}
		}
	}
	r.mu.RUnlock()
	if due = slices.DeleteFunc(due, func(i *Identity) bool { return r.find(i.Name) != i }); len(due) == 0 {
		return []string{}
	}
	first := slices.MinFunc(due, func(a, b *Identity) int {
		return cmp.Or(a.certificateExpiry().Compare(b.certificateExpiry()), cmp.Compare(a.Name, b.Name))
	})
	return []string{fmt.Sprintf("device certificates have expired or expire soon "+
		"(%d in total; earliest expiry: device %.64q, at %s): renew them, or revoke the devices",
		len(due), first.Name, first.certificateExpiry().Format(time.RFC3339))}
}
