package device

import (
	"bytes"
	"crypto/x509"
	"encoding/base64"
	"os"
	"testing"
	"time"
)

func TestDevicesOutliveTheKeyOfTheirCA(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	enrol := func(r *Registry, name string) *x509.Certificate {
		t.Helper()
		token, err := r.Store.NewClaim(Claim{Left: 1, Names: "*", UntilMs: time.Now().Add(time.Hour).UnixMilli()})
		must(err)
		chain, _, err := r.Enrol(token, csr(t, name))
		must(err)
		return leaf(t, chain)
	}
	r := open(t, nil)
	var issued []*x509.Certificate
	for _, name := range []string{"first", "second", "third"} {
		issued = append(issued, enrol(r, name))
		state, err := r.authorityNow().state()
		must(err)
		file, err := os.ReadFile(r.Store.file)
		must(err)
		key := base64.StdEncoding.AppendEncode(nil, state.Key)
		if !bytes.Contains(file, key) || !EraseKey(file) || bytes.Contains(file, key) {
			t.Fatal("the key was not in the file, or still is")
		}
		restored := StoreIn(t.TempDir())
		must(os.WriteFile(restored.file, file, 0o600))
		r = open(t, func(o *Options) { o.Store = restored })
		for _, c := range issued {
			_, err := r.verifyCached([]*x509.Certificate{c})
			must(err)
			must(r.show(c))
		}
	}
	l, err := r.Login(t.Context(), Credentials{Certificate: issued[0]})
	must(err)
	chain, err := r.Renew(l, csr(t, "first"))
	must(err)
	must(r.show(leaf(t, chain)))
	r.retireReplaced()
	if r.show(issued[0]) == nil {
		t.Error("the replaced certificate of a former CA is still accepted")
	}
}
