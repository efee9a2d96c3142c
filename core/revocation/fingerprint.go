package revocation

import (
	"crypto/sha256"
	"crypto/tls"
	"time"
)

// entryBytes is the length of the digest by which a certificate is looked up in the lists.
const entryBytes = 16

// entryOf returns the digest of a certificate's issuer and serial number. Fingerprints store it, so it must not change.
func entryOf(issuer, serial []byte) string {
	sum := sha256.Sum256([]byte(key(issuer, serial)))
	return string(sum[:entryBytes])
}

// Fingerprint identifies the peer's certificate and its intermediate CAs, so that something that outlives the
// connection can be checked with [Guard.RevokedFingerprint]. It is empty if the peer has no certificate.
//
//	certificate (16 bytes) | for each chain: number of CAs (1 byte), CAs (16 bytes each)
func Fingerprint(state tls.ConnectionState) []byte {
	if len(state.PeerCertificates) == 0 {
		return nil
	}
	shown := (&Peer{State: state}).shown()
	out := []byte(shown.certificate)
	for _, chain := range shown.above {
		out = append(out, byte(len(chain)))
		for _, authority := range chain {
			out = append(out, authority...)
		}
	}
	return out
}

// RevokedFingerprint reports whether a connection with the certificate of a [Fingerprint] would now be rejected.
func (g *Guard) RevokedFingerprint(fingerprint []byte) bool {
	if len(fingerprint) < entryBytes {
		return false
	}
	shown := Shown{certificate: string(fingerprint[:entryBytes])}
	for rest := fingerprint[entryBytes:]; len(rest) > 0; {
		var chain []string
		count := int(rest[0])
		for rest = rest[1:]; len(chain) < count && len(rest) >= entryBytes; rest = rest[entryBytes:] {
			chain = append(chain, string(rest[:entryBytes]))
		}
		shown.above = append(shown.above, chain)
	}
	lists := g.now()
	return lists.reason(shown) != ""
}

// LastRevocation returns the latest revocation date in the lists, or the zero time if they revoke nothing.
func (g *Guard) LastRevocation() time.Time { return g.now().latest }

// Reloaded returns a channel that is closed when the lists have been read again.
func (g *Guard) Reloaded() <-chan struct{} {
	if g == nil {
		return nil
	}
	return g.reloaded.Wait()
}
