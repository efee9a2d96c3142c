package device

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"math/big"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"sluice/core/revocation"
)

func TestInstanceChangesOnlyWithTheDevice(t *testing.T) {
	keep := Change(func(*Device, Issue) error { return nil })
	apply := func(before Device) Device {
		d, err := keep.Apply("a", before, nil)
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	first := apply(Device{})
	admitted, _ := first.Revoke().Admit()
	if id := first.Instance; id == "" || apply(first).Instance != id || admitted.Instance != id ||
		apply(Device{}).Instance == id || apply(first.Revoke()).Instance == id {
		t.Errorf("the instance %q does not follow its device", id)
	}
}

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func write(t *testing.T, text []byte) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(name, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// open returns a registry whose store is empty.
func open(t *testing.T, change func(*Options)) *Registry {
	t.Helper()
	o := Options{Config: Default(), Store: StoreIn(t.TempDir()), Logger: slog.New(slog.DiscardHandler)}
	if change != nil {
		change(&o)
	}
	r, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func (r *Registry) add(t *testing.T, name string, change Change) {
	t.Helper()
	if err := r.Store.Add([]string{name}, r.Config.CertificateLifetime, change); err != nil {
		t.Fatal(err)
	}
	r.look()
}

func password(hash string) Change {
	return func(d *Device, _ Issue) error { d.Password = hash; return nil }
}

func (r *Registry) login(name, password string) error {
	_, err := r.Login(context.Background(), Credentials{Name: name, Password: []byte(password)})
	return err
}

func TestPasswords(t *testing.T) {
	generated, hash := NewPassword()
	if len(generated) != 26 {
		t.Fatalf("generated %q", generated)
	}
	old, err := HashPassword("sesame")
	if err != nil {
		t.Fatal(err)
	}
	r := open(t, func(o *Options) {
		o.Users = write(t, fmt.Appendf(nil, "users:\n  - {name: old, password: %q}\n  - {name: pump, password: %q}\n", old, old))
	})
	r.add(t, "pump", password(hash))
	r.add(t, "person", password(HashChosen("open sesame")))
	r.add(t, "token", password(""))
	for _, c := range []struct {
		name, password string
		want           error
	}{
		{"pump", generated, nil}, {"pump", "sesame", ErrUnknown}, {"pump", "", ErrUnknown}, {"person", "open sesame", nil}, {"person", generated, ErrUnknown},
		{"old", "sesame", nil}, {"old", "open sesame", ErrUnknown}, {"token", "", ErrUnknown}, {"nobody", "x", ErrUnknown}, {"", "", ErrUnknown},
	} {
		for range 2 { // the second answer is remembered
			if err := r.login(c.name, c.password); !errors.Is(err, c.want) {
				t.Errorf("%s with %q: %v, want %v", c.name, c.password, err, c.want)
			}
		}
	}
	if n := r.checks.slow.Get(); n != 7 {
		t.Errorf("%d comparisons, want one for each password of a device that has one", n)
	}
}

// Many that try passwords of one device take one turn, and the others of the processors are free.
func TestPasswordsOfOneDeviceAreTriedInTurn(t *testing.T) {
	r := open(t, nil)
	r.add(t, "pump", password(HashChosen("right")))
	var all sync.WaitGroup
	for range 50 {
		all.Go(func() {
			if err := r.login("pump", "right"); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if n := r.checks.slow.Get(); n != 1 {
		t.Errorf("%d comparisons", n)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := r.Login(ctx, Credentials{Name: "pump", Password: []byte("wrong")}); err != nil && !errors.Is(err, ErrBusy) && !errors.Is(err, ErrUnknown) {
		t.Error(err)
	}
}

func TestHashesThatAreRefused(t *testing.T) {
	salt, key := "AAAAAAAAAAAAAAAAAAAAAA", strings.Repeat("A", 43)
	for _, text := range []string{
		"", "secret", "$pbkdf2-sha256$0$" + salt + "$" + key, "$pbkdf2-sha256$1$" + salt, "$argon2id$v=16$m=8,t=1,p=1$" + salt + "$" + key, "$argon2id$v=19$m=8$" + salt + "$" + key,
		"$argon2id$v=19$m=4194304,t=1,p=1$" + salt + "$" + key, "$argon2id$v=19$m=8,t=1000,p=1$" + salt + "$" + key, "$argon2id$v=19$m=8,t=1,p=1$" + salt + "$AA", "$argon2id$v=19$m=8,t=1,p=1$!$" + key,
	} {
		if _, err := parseHash(text); err == nil {
			t.Errorf("%q was taken", text)
		}
	}
}

func FuzzHash(f *testing.F) {
	f.Add(generatedCost.hash("x"))
	f.Add("$pbkdf2-sha256$1$AAAA$" + strings.Repeat("A", 43))
	f.Fuzz(func(t *testing.T, text string) {
		h, err := parseHash(text)
		if err == nil && (h.iterations > iterationsMax || h.memoryKiB > memoryKiBMax || h.passes > passesMax || len(h.key) < 16) {
			t.Errorf("%+v costs too much", h)
		}
	})
}

func TestRevokedDevicesComeBackWithSomethingNew(t *testing.T) {
	r := open(t, nil)
	r.add(t, "pump", password(generatedCost.hash("one")))
	r.add(t, "other", password(generatedCost.hash("one")))
	l, err := r.Login(t.Context(), Credentials{Name: "pump", Password: []byte("one")})
	if err != nil {
		t.Fatal(err)
	}
	other, err := r.Login(t.Context(), Credentials{Name: "other", Password: []byte("one")})
	if err != nil {
		t.Fatal(err)
	}
	told := 0
	r.OnChange(func() { told++ })
	if err := r.Store.Revoke([]string{"pump"}, nil); err != nil {
		t.Fatal(err)
	}
	r.look()
	if _, err := r.Again(l); !errors.Is(err, ErrRevoked) || told != 1 {
		t.Errorf("after it was revoked: %v, told %d times", err, told)
	}
	if now, err := r.Again(other); now != other || err != nil {
		t.Errorf("the other one: %v, changed %v", err, now != other)
	}
	if err := r.login("pump", "one"); !errors.Is(err, ErrRevoked) {
		t.Error(err)
	}
	r.add(t, "pump", password(generatedCost.hash("two")))
	if err := r.login("pump", "one"); !errors.Is(err, ErrUnknown) {
		t.Error(err)
	}
	if err := r.login("pump", "two"); err != nil {
		t.Error(err)
	}
	if err := r.Store.Revoke([]string{"nobody"}, func(string) bool { return false }); !errors.Is(err, ErrNotFound) {
		t.Error(err)
	}
	if list, err := r.Store.List(); err != nil || len(list) != 2 || list[0].Name != "other" || strings.Contains(fmt.Sprintf("%+v", list), "argon2id") {
		t.Errorf("listed %+v, %v", list, err)
	}
}

func TestADamagedStoreIsAnAlarm(t *testing.T) {
	r := open(t, func(o *Options) { o.Anonymous, o.OnlyAlone = true, true })
	r.add(t, "pump", password(generatedCost.hash("one")))
	if err := os.WriteFile(r.Store.file, make([]byte, 20000), 0o600); err != nil {
		t.Fatal(err)
	}
	r.look()
	if err := r.login("pump", "one"); err != nil {
		t.Errorf("what was read before counts no more: %v", err)
	}
	again := open(t, func(o *Options) { *o = r.Options })
	if err := again.login("", ""); !errors.Is(err, ErrUnknown) {
		t.Errorf("without its store the gateway lets everybody in: %v", err)
	}
	for _, r := range []*Registry{r, again} {
		if s, _ := json.Marshal(r.Status()); !strings.Contains(string(s), "devices.db") {
			t.Errorf("status %s", s)
		}
	}
}

// csr makes a key and a request for its certificate.
func csr(t *testing.T, name string) []byte {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{CommonName: name}}, key)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der})
}

func leaf(t *testing.T, chain []byte) *x509.Certificate {
	t.Helper()
	block, rest := pem.Decode(chain)
	c, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(rest) {
		t.Fatal("the authority is missing")
	}
	if _, err := c.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}); err != nil {
		t.Fatal(err)
	}
	return c
}

func (r *Registry) show(c *x509.Certificate) error {
	_, err := r.Login(context.Background(), Credentials{Certificate: c})
	return err
}

func TestClaims(t *testing.T) {
	r := open(t, nil)
	claim := func(c Claim) string {
		t.Helper()
		if c.UntilMs == 0 {
			c.UntilMs = time.Now().Add(time.Hour).UnixMilli()
		}
		token, err := r.Store.NewClaim(c)
		if err != nil {
			t.Fatal(err)
		}
		return token
	}
	token := claim(Claim{Left: 1, Names: "pump-*", Rights: Rights{Publish: []string{"a/#"}}})
	request := csr(t, "pump-1")
	if _, _, err := r.Enrol(token, csr(t, "valve")); !errors.Is(err, ErrClaim) {
		t.Errorf("a name that it is not for: %v", err)
	}
	chain, _, err := r.Enrol(token, request)
	if err != nil {
		t.Fatal(err)
	}
	first := leaf(t, chain)
	l, err := r.Login(t.Context(), Credentials{Certificate: first})
	if err != nil || l.Name != "pump-1" || !l.MayPublish("x", "a/b") || l.MayPublish("x", "b") {
		t.Fatalf("%+v, %v", l, err)
	}
	if chain, _, err = r.Enrol(token, request); err != nil {
		t.Errorf("a device whose answer was lost: %v", err)
	}
	for what, c := range map[string]struct {
		token string
		csr   []byte
		want  error
	}{
		"used up":     {token, csr(t, "pump-2"), ErrClaim},
		"same name":   {claim(Claim{Left: 1}), csr(t, "pump-1"), ErrTaken},
		"ended":       {claim(Claim{Left: 1, UntilMs: 1}), csr(t, "pump-2"), ErrClaim},
		"never given": {"x", csr(t, "pump-2"), ErrClaim},
		"no request":  {token, []byte("x"), ErrRequest},
		"a bad name":  {token, csr(t, "pump-/#"), ErrRequest},
	} {
		if _, _, err := r.Enrol(c.token, c.csr); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", what, err, c.want)
		}
	}
	// Older certificates are valid until a newer one has been used.
	second := leaf(t, chain)
	if chain, err = r.Renew(l, csr(t, "pump-1")); err != nil {
		t.Fatal(err)
	}
	third := leaf(t, chain)
	if err := errors.Join(r.show(first), r.show(second)); err != nil {
		t.Error(err)
	}
	r.retireReplaced()
	if a, b, c := r.show(first), r.show(second), r.show(third); !errors.Is(a, ErrRevoked) || b != nil || c != nil {
		t.Errorf("first %v, second %v, third %v", a, b, c)
	}
	if _, err := r.Renew(l, csr(t, "pump-2")); !errors.Is(err, ErrTaken) {
		t.Errorf("another name: %v", err)
	}
	if err := r.Store.Revoke([]string{"pump-1"}, nil); err != nil {
		t.Fatal(err)
	}
	r.look()
	if err := r.show(third); !errors.Is(err, ErrRevoked) {
		t.Error(err)
	}
	if _, _, err := r.Enrol(token, request); !errors.Is(err, ErrRevoked) {
		t.Errorf("a revoked device enrols again: %v", err)
	}
	r.add(t, "pump-1", password(""))
	if err := r.show(third); !errors.Is(err, ErrRevoked) {
		t.Errorf("its old certificate: %v", err)
	}
}

func TestNamesInCertificates(t *testing.T) {
	u, err := url.Parse("urn:device:pump-9")
	if err != nil {
		t.Fatal(err)
	}
	c := &x509.Certificate{
		Subject: pkix.Name{CommonName: "Pump", SerialNumber: "77", Organization: []string{"City"}}, DNSNames: []string{"pump-7", "pump-8.devices.example"}, EmailAddresses: []string{"p@example"}, URIs: []*url.URL{u},
		SerialNumber: big.NewInt(1),
	}
	for rules, want := range map[string]string{
		"cn": "Pump", "serial": "77", "dns": "pump-7", `dns:(.+)\.devices\.example`: "pump-8", "uri:urn:device:(.*)": "pump-9", "email": "p@example", "subject:.*O=(City).*": "City",
		"dns:nothing cn": "Pump", "dns:nothing": "", "cn:P": "",
	} {
		r := open(t, func(o *Options) { o.Config.CertificateNames = strings.Fields(rules) })
		if got := r.read(c, nil).name; got != want {
			t.Errorf("%s: %q, want %q", rules, got, want)
		}
	}
	for _, rule := range []string{"", "name", "dns:("} {
		c := Default()
		c.CertificateNames = []string{rule}
		if err := c.Validate(); err == nil || !strings.HasPrefix(err.Error(), "certificateNames[0]: ") {
			t.Errorf("%q: %v", rule, err)
		}
	}
}

// signedBy issues certificates and revocation lists.
type testAuthority struct {
	*authority
	t *testing.T
}

func newTestAuthority(t *testing.T) testAuthority {
	t.Helper()
	a, err := newAuthority(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return testAuthority{a, t}
}

func (a testAuthority) certify(name string) *x509.Certificate {
	a.t.Helper()
	public, _, err := newDeviceKey()
	if err != nil {
		a.t.Fatal(err)
	}
	c, err := a.issue(name, public, time.Now(), time.Hour)
	if err != nil {
		a.t.Fatal(err)
	}
	return c
}

func (a testAuthority) list(change func(*x509.RevocationList), revoked ...*x509.Certificate) []byte {
	a.t.Helper()
	l := &x509.RevocationList{Number: big.NewInt(5), ThisUpdate: time.Now().Add(-2 * time.Hour), NextUpdate: time.Now().Add(time.Hour)}
	for _, c := range revoked {
		l.RevokedCertificateEntries = append(l.RevokedCertificateEntries, x509.RevocationListEntry{SerialNumber: c.SerialNumber, RevocationTime: time.Now()})
	}
	if change != nil {
		change(l)
	}
	der, err := x509.CreateRevocationList(rand.Reader, l, a.certificate, a.key)
	if err != nil {
		a.t.Fatal(err)
	}
	return der
}

func asPEM(der []byte) []byte { return pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der}) }

func TestRevocationList(t *testing.T) {
	a := newTestAuthority(t)
	good, bad := a.certify("pump"), a.certify("pump")
	der := a.list(nil, bad)
	for _, text := range [][]byte{der, asPEM(der)} {
		r := open(t, func(o *Options) { o.Config.RevocationList, o.Authorities = write(t, text), write(t, a.pem()) })
		r.add(t, "pump", password(""))
		if a, b := r.show(good), r.show(bad); a != nil || !errors.Is(b, ErrRevoked) {
			t.Errorf("good %v, bad %v", a, b)
		}
		if alarms := r.Alarms(); len(alarms) > 0 {
			t.Errorf("alarms %q", alarms)
		}
	}
}

// A list that cannot be right changes nothing, and one that may lack something is an alarm.
func TestRevocationListsAreChecked(t *testing.T) {
	a, other := newTestAuthority(t), newTestAuthority(t)
	bad := a.certify("pump")
	r := open(t, func(o *Options) {
		o.Config.RevocationList, o.Authorities = write(t, asPEM(a.list(nil, bad))), write(t, a.pem())
	})
	r.add(t, "pump", password(""))
	forged := other
	forged.authority = &authority{certificate: &x509.Certificate{RawSubject: a.certificate.RawSubject, KeyUsage: x509.KeyUsageCRLSign, SubjectKeyId: []byte{1}}, key: other.key}
	delta := func(l *x509.RevocationList) {
		l.ExtraExtensions = []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 5, 29, 27}, Critical: true, Value: []byte{2, 1, 4}}}
	}
	for want, text := range map[string][]byte{
		"has an invalid signature":      asPEM(forged.list(nil)),
		"is older than the active CRL":  asPEM(a.list(func(l *x509.RevocationList) { l.Number = big.NewInt(4) })),
		"a complete CRL is required":    asPEM(a.list(delta)),
		"contains no CRL":               a.pem(),
		"read revocation list in ":      []byte("nothing"),
		"no such file":                  nil,
		"invalid signature: x509: ECDS": append(asPEM(a.list(nil, bad)), asPEM(forged.list(nil))...),
	} {
		if r.Config.RevocationList = write(t, text); text == nil {
			r.Config.RevocationList = "none"
		}
		if err := r.ReloadFiles(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
		if err := r.show(bad); !errors.Is(err, ErrRevoked) {
			t.Errorf("after %q the list before does not count: %v", want, err)
		}
	}
	for want, text := range map[string][]byte{
		"expired at": a.list(func(l *x509.RevocationList) {
			l.NextUpdate = time.Now().Add(-time.Hour)
		}, bad),
		"cannot verify the revocation list": append(asPEM(a.list(nil, bad)), asPEM(other.list(nil))...),
	} {
		r.Config.RevocationList = write(t, text)
		if err := r.ReloadFiles(); err != nil || len(r.Alarms()) != 1 || !strings.Contains(r.Alarms()[0], want) || !errors.Is(r.show(bad), ErrRevoked) {
			t.Errorf("%v, alarms %q, want %q", err, r.Alarms(), want)
		}
	}
}

// A list that is replaced ends what it takes back, and lets in again what it does not name any more.
func TestRevocationListIsReplaced(t *testing.T) {
	a := newTestAuthority(t)
	c := a.certify("pump")
	r := open(t, func(o *Options) { o.Config.RevocationList, o.Authorities = write(t, a.list(nil)), write(t, a.pem()) })
	r.add(t, "pump", password(""))
	l, err := r.Login(t.Context(), Credentials{Certificate: c})
	if err != nil {
		t.Fatal(err)
	}
	for number, revoked := range map[int64][]*x509.Certificate{6: {c}, 7: nil} {
		if err := os.WriteFile(r.Config.RevocationList, a.list(func(l *x509.RevocationList) { l.Number = big.NewInt(number) }, revoked...), 0o600); err != nil {
			t.Fatal(err)
		}
		r.mu.revoked = revocation.Lists{} // a map has no order
		if err := r.ReloadFiles(); err != nil {
			t.Fatal(err)
		}
		if _, err := r.Again(l); errors.Is(err, ErrRevoked) != (len(revoked) > 0) {
			t.Errorf("list %d: %v", number, err)
		}
	}
}

// issued takes tokens of the form eyJ.NAME.END for genuine.
type issued struct{}

func (issued) Verify(_ context.Context, token string, now time.Time) (name string, until time.Time, err error) {
	parts := strings.Split(token, ".")
	if parts[2] == "old" {
		return "", until, errors.New("the token has expired")
	}
	return parts[1], now.Add(time.Hour), nil
}

func TestTokens(t *testing.T) {
	r := open(t, func(o *Options) { o.Tokens = issued{} })
	r.add(t, "pump", password(""))
	for want, c := range map[string]struct{ user, token string }{
		"": {"", "eyJ.pump.new"}, `is for "pump"`: {"valve", "eyJ.pump.new"}, "the token has expired": {"pump",
			"eyJ.pump.old"}, `is for "valve", which is not a registered device`: {"", "eyJ.valve.new"},
	} {
		l, err := r.Login(t.Context(), Credentials{Name: c.user, Password: []byte(c.token)})
		if want == "" && (err != nil || l.Name != "pump" || r.Remaining(l) < 50*time.Minute) {
			t.Errorf("a good token: %v", err)
		}
		if want != "" && (!errors.Is(err, ErrUnknown) || !strings.Contains(err.Error(), want)) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	if got := Shown("eyJ.pump.new"); got != "a token" {
		t.Errorf("a token as name shows as %q", got)
	}
}

func TestLimits(t *testing.T) {
	m := newMeter(Limits{MessagesPerSecond: 10, BytesPerSecond: 1000})
	now := time.Unix(1_800_000_000, 0)
	taken := 0
	for m.take(now, 1, 10) == 0 {
		taken++
	}
	if taken != 11 {
		t.Errorf("%d messages at once, want a second's and one", taken)
	}
	if wait := m.take(now, 1, 10); wait != 100*time.Millisecond {
		t.Errorf("wait %v", wait)
	}
	now = now.Add(time.Hour)
	if wait := m.take(now, 1, 5000); wait != 0 {
		t.Errorf("a large message waits %v", wait)
	}
	if wait := m.take(now, 1, 1); wait != 4*time.Second {
		t.Errorf("the one after it waits %v", wait)
	}
	if newMeter(Limits{MessageBytes: 200}) != nil {
		t.Error("a meter for nothing")
	}
}

// copy takes over what the fleet's topic says.
func (r *Registry) copy(anew bool, position string, devices ...*Device) error {
	n := News{Devices: map[string]*Device{}, Anew: anew, Position: []byte(position)}
	for _, d := range devices {
		n.Devices[d.Name] = d
	}
	_, err := r.Store.Copy(n)
	return err
}

func TestTheFleetsDevices(t *testing.T) {
	r := open(t, nil)
	one, two := Device{Name: "one", Password: generatedCost.hash("x")}, Device{Name: "two", Password: generatedCost.hash("x")}
	again, err := Decode("one", one.Encode())
	if err != nil || again.Password != one.Password {
		t.Fatalf("%+v, %v", again, err)
	}
	if err := r.copy(true, "1", &one, &two); err != nil {
		t.Fatal(err)
	}
	r.look()
	if a, b := r.login("one", "x"), r.login("two", "x"); a != nil || b != nil {
		t.Error(a, b)
	}
	l, err := r.Login(t.Context(), Credentials{Name: "one", Password: []byte("x")})
	if err != nil {
		t.Fatal(err)
	}
	if err := r.copy(true, "2", &two); err != nil { // read anew: one is not there
		t.Fatal(err)
	}
	r.look()
	if _, err := r.Again(l); !errors.Is(err, ErrRevoked) {
		t.Error(err)
	}
	if a, b := r.login("one", "x"), r.login("two", "x"); !errors.Is(a, ErrUnknown) || b != nil {
		t.Error(a, b)
	}
	if err := r.Store.Revoke([]string{"two"}, nil); err != nil { // on this gateway alone, also without a link
		t.Fatal(err)
	}
	r.look()
	if err := r.login("two", "x"); !errors.Is(err, ErrRevoked) {
		t.Error(err)
	}
	if at, err := r.Store.Position(); string(at) != "2" || err != nil {
		t.Errorf("position %q, %v", at, err)
	}
	for name, value := range map[string]string{"a": "x", "b": `{"name":"c"}`, "d/e": `{"name":"d/e"}`, "f": `{"name":"f","password":"secret"}`} {
		if _, err := Decode(name, []byte(value)); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", value, err)
		}
	}
}
