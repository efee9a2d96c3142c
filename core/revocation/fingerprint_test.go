package revocation

import (
	"crypto/tls"
	"encoding/hex"
	"testing"
)

func TestFingerprintFollowsTheLists(t *testing.T) {
	root := issue(t, nil, "root")
	north := issue(t, root, "north")
	ann, bob, cat := issue(t, root, "ann"), issue(t, root, "bob"), issue(t, north, "cat")
	g := guard(t, root.list(t, 1), root)
	prints := map[string][]byte{
		"ann": Fingerprint(g.peer(ann, root).State), "bob": Fingerprint(g.peer(bob, root).State),
		"cat": Fingerprint(g.peer(cat, north, root).State), "no certificate": Fingerprint(tls.ConnectionState{}),
	}
	check := func(revoked map[string]bool) {
		t.Helper()
		for name, fingerprint := range prints {
			if got := g.RevokedFingerprint(fingerprint); got != revoked[name] {
				t.Errorf("%s: revoked is %v", name, got)
			}
		}
		if got := g.LastRevocation(); got.IsZero() != (len(revoked) == 0) {
			t.Errorf("the last revocation is at %v", got)
		}
	}
	check(nil)
	reloaded := g.Reloaded()
	if err := g.replace(root.list(t, 2, ann, north)); err != nil {
		t.Fatal(err)
	}
	<-reloaded
	check(map[string]bool{"ann": true, "cat": true})
	if (*Guard)(nil).RevokedFingerprint(prints["ann"]) {
		t.Error("a node without lists rejects a certificate")
	}
}

// Delegation tokens store entries. The expected value is that of: printf 'issuer\0\1' | sha256sum.
func TestEntryIsStable(t *testing.T) {
	got := hex.EncodeToString([]byte(entryOf([]byte("issuer"), []byte{1})))
	if got != "2e01347c6a753c5e1095541e627949e5" {
		t.Errorf("the entry is %s", got)
	}
}
