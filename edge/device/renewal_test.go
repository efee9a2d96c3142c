package device

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"strings"
	"testing"
	"time"
)

func TestCertificateIsValidUntilANewerOneIsUsed(t *testing.T) {
	f, a, b := ofFleet(t)
	current := a.enrol(t, "pump")
	var renewed *x509.Certificate
	for i := range 2 * certificatesMax { // the responses are lost
		l, err := a.Login(t.Context(), Credentials{Certificate: current})
		if err != nil {
			t.Fatalf("after %d lost responses: %v", i, err)
		}
		chain, err := a.Renew(l, csr(t, "pump"))
		if err != nil {
			t.Fatal(err)
		}
		renewed = leaf(t, chain)
		a.retireReplaced()
	}
	f.exchange(a)
	f.exchange(b)
	if err := errors.Join(b.show(current), b.show(renewed)); err != nil {
		t.Fatal(err)
	}
	b.retireReplaced()
	f.exchange(b)
	f.exchange(a)
	for _, r := range []*Registry{a, b} {
		if r.show(current) == nil || r.show(renewed) != nil {
			t.Errorf("the old certificate: %v; the new one: %v", r.show(current), r.show(renewed))
		}
		list, err := r.Store.List()
		if err != nil || list[0].Certificates != 1 || !list[0].Expires.Equal(renewed.NotAfter) {
			t.Errorf("listed %+v, %v", list, err)
		}
	}
}

func TestAlarmBeforeADeviceCertificateExpires(t *testing.T) {
	now := time.Now()
	r := open(t, func(o *Options) { o.Now = func() (time.Time, bool) { return now, true } })
	expiry := r.enrol(t, "pump").NotAfter
	for days, want := range map[int]int{-31: 0, -29: 1, 1: 1} {
		now = expiry.AddDate(0, 0, days)
		if a := r.Alarms(); len(a) != want || want > 0 && !strings.Contains(a[0], `"pump"`) {
			t.Errorf("%d days after the expiry: %q", days, a)
		}
	}
}

func TestCertificatesWithAnUnsetClock(t *testing.T) {
	maker := newTestAuthority(t)
	pump, stranger := maker.certify("pump"), newTestAuthority(t).certify("pump")
	lastKnown := time.Unix(0, 0)
	r := open(t, func(o *Options) {
		o.Users, o.Authorities = write(t, []byte("users: [{name: pump}]")), write(t, maker.pem())
		o.Now = func() (time.Time, bool) { return lastKnown, false }
	})
	base := &tls.Config{ClientCAs: x509.NewCertPool(), ClientAuth: tls.RequireAndVerifyClientCert}
	base.ClientCAs.AddCert(maker.certificate)
	connect := func(c *x509.Certificate) error {
		config, err := r.Listener(base, false).GetConfigForClient(nil)
		if err != nil || config.ClientAuth != tls.RequireAnyClientCert {
			t.Fatalf("%v, %v", config.ClientAuth, err)
		}
		state := tls.ConnectionState{PeerCertificates: []*x509.Certificate{c}}
		if err := config.VerifyConnection(state); err != nil {
			return err
		}
		var shown Credentials
		shown.Prove(state)
		_, err = r.Login(t.Context(), shown)
		return err
	}
	if err := connect(pump); err != nil {
		t.Error(err)
	}
	if err := connect(stranger); err == nil || !strings.Contains(err.Error(), "unknown authority") {
		t.Errorf("another CA: %v", err)
	}
	lastKnown = pump.NotAfter.Add(time.Hour)
	if err := connect(pump); err == nil || !strings.Contains(err.Error(), "expired") {
		t.Errorf("expired before the clock was lost: %v", err)
	}
}
