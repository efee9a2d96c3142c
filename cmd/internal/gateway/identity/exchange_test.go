package identity

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"sluice/cmd/internal/authority"
)

func TestVerifyWithAnUnsetClock(t *testing.T) {
	ca, err := authority.New("root")
	if err != nil {
		t.Fatal(err)
	}
	parse := func(pair authority.Pair, failed error) *x509.Certificate {
		c, err := tls.X509KeyPair(pair.Cert, pair.Key)
		if err := errors.Join(failed, err); err != nil {
			t.Fatal(err)
		}
		return c.Leaf
	}
	node, root := parse(ca.Sign("node", time.Hour, "core")), parse(ca.Pair())
	chain := []*x509.Certificate{node, root}
	synctest.Test(t, func(t *testing.T) { // its clock begins in the year 2000
		own := &x509.Certificate{NotAfter: time.Now().AddDate(100, 0, 0)}
		if got, err := verify(chain, "core", root.Equal, own); err != nil || !got.Equal(root) {
			t.Errorf("before the certificate's validity: %v", err)
		}
		if _, err := verify(chain, "other", root.Equal, own); !errors.As(err, new(x509.HostnameError)) {
			t.Errorf("another host: %v", err)
		}
		time.Sleep(time.Until(node.NotAfter) + time.Second)
		if _, err := verify(chain, "core", root.Equal, own); !errors.As(err, new(x509.CertificateInvalidError)) {
			t.Errorf("after its expiry: %v", err)
		}
		if _, err := verify(chain, "core", root.Equal, nil); err != nil {
			t.Errorf("joining after its expiry: %v", err)
		}
		if _, err := verify(chain, "other", root.Equal, nil); !errors.As(err, new(x509.HostnameError)) {
			t.Errorf("joining another host after its expiry: %v", err)
		}
		if _, err := verify(chain, "core", own.Equal, nil); !errors.Is(err, ErrUntrusted) {
			t.Errorf("joining another cluster after its expiry: %v", err)
		}
	})
}
