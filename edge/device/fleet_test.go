package device

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
	"testing"
	"time"
)

// topic is that of a fleet, as its gateways see it.
type topic struct {
	t      *testing.T
	values map[string][]byte
}

// exchange has a gateway read the topic and tell it of its changes, as the process does.
func (f *topic) exchange(r *Registry) (alone []string) {
	f.t.Helper()
	for {
		n := News{Devices: map[string]*Device{}, Anew: true, Position: []byte("1")}
		for name, value := range f.values {
			d, err := Decode(name, value)
			if err != nil {
				f.t.Fatal(err)
			}
			n.Devices[name] = &d
		}
		apart, err := r.Store.Copy(n)
		if err != nil {
			f.t.Fatal(err)
		}
		alone = append(alone, apart...)
		waiting, err := r.Store.Waiting(100)
		if err != nil {
			f.t.Fatal(err)
		}
		for _, w := range waiting {
			if f.values[w.Name] = w.Value; w.Value == nil {
				delete(f.values, w.Name)
			}
		}
		if r.look(); len(waiting) == 0 {
			return alone
		}
	}
}

// ofFleet are gateways with one topic.
func ofFleet(t *testing.T) (*topic, *Registry, *Registry) {
	t.Helper()
	member := func() *Registry { return open(t, func(o *Options) { o.Config.Topic = "devices" }) }
	return &topic{t, map[string][]byte{}}, member(), member()
}

func (r *Registry) enrol(t *testing.T, name string) *x509.Certificate {
	t.Helper()
	token, err := r.Store.NewClaim(Claim{Left: 1, UntilMs: time.Now().Add(time.Hour).UnixMilli()})
	if err != nil {
		t.Fatal(err)
	}
	chain, _, err := r.Enrol(token, csr(t, name))
	if err != nil {
		t.Fatal(err)
	}
	return leaf(t, chain)
}

// A device that enrols at one gateway is known to the others, as are its renewal and its end.
func TestTheFleetKnowsWhoEnrolled(t *testing.T) {
	f, a, b := ofFleet(t)
	c := a.enrol(t, "pump")
	if err := a.show(c); err != nil {
		t.Errorf("before the topic knows it: %v", err)
	}
	if err := b.show(c); !errors.Is(err, ErrUnknown) {
		t.Errorf("another gateway: %v", err)
	}
	f.exchange(a)
	f.exchange(b)
	l, err := b.Login(t.Context(), Credentials{Certificate: c})
	if err != nil {
		t.Fatalf("after it has read the topic: %v", err)
	}
	if err := b.verify([]*x509.Certificate{c}, x509.NewCertPool()); err != nil {
		t.Errorf("TLS: %v", err)
	}
	stranger := newTestAuthority(t).certify("pump")
	if err := b.verify([]*x509.Certificate{stranger}, x509.NewCertPool()); err == nil {
		t.Error("TLS takes a certificate of somebody else")
	}
	chain, err := b.Renew(l, csr(t, "pump"))
	if err != nil {
		t.Fatal(err)
	}
	next := leaf(t, chain)
	f.exchange(b)
	f.exchange(a)
	for _, r := range []*Registry{a, b} {
		if one, two := r.show(c), r.show(next); one != nil || two != nil {
			t.Errorf("the old certificate %v, the new one %v", one, two)
		}
	}
	if err := b.Store.Revoke([]string{"pump"}, nil); err != nil {
		t.Fatal(err)
	}
	b.look()
	if err := b.show(next); !errors.Is(err, ErrRevoked) {
		t.Errorf("revoked without a link: %v", err)
	}
	f.exchange(b)
	f.exchange(a)
	if err := a.show(next); !errors.Is(err, ErrRevoked) {
		t.Errorf("revoked at another gateway: %v", err)
	}
	if err := a.Store.Admit([]string{"pump"}, nil); err != nil {
		t.Fatal(err)
	}
	f.exchange(a)
	f.exchange(b)
	if one, two := a.show(next), b.show(next); one != nil || two != nil {
		t.Errorf("admitted again: %v, %v", one, two)
	}
	if err := a.Store.Remove([]string{"pump"}, nil); err != nil {
		t.Fatal(err)
	}
	f.exchange(a)
	f.exchange(b)
	if _, err := b.Again(l); !errors.Is(err, ErrRevoked) || len(f.values) > 0 {
		t.Errorf("removed: %v, the topic has %q", err, f.values)
	}
}

// What happens at two gateways while neither knows of the other has one outcome.
func TestChangesAtTwoGateways(t *testing.T) {
	f, a, b := ofFleet(t)
	here, there := a.enrol(t, "pump"), b.enrol(t, "pump")
	f.exchange(a)
	if alone := f.exchange(b); !slices.Equal(alone, []string{"pump"}) {
		t.Errorf("known to one gateway: %q", alone)
	}
	if err := b.show(there); err != nil {
		t.Errorf("who enrolled second, at its gateway: %v", err)
	}
	if err := a.show(here); err != nil {
		t.Errorf("who enrolled first: %v", err)
	}
	if err := b.Store.Remove([]string{"pump"}, nil); err != nil {
		t.Fatal(err)
	}
	f.exchange(b)
	if err := b.show(here); err != nil {
		t.Errorf("the first one, when the second one has been removed: %v", err)
	}

	l, err := b.Login(t.Context(), Credentials{Certificate: here})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := b.Renew(l, csr(t, "pump")); err != nil {
		t.Fatal(err)
	}
	if err := a.Store.Revoke([]string{"pump"}, nil); err != nil {
		t.Fatal(err)
	}
	f.exchange(a)
	f.exchange(b)
	f.exchange(a)
	for _, r := range []*Registry{a, b} {
		if err := r.show(here); !errors.Is(err, ErrRevoked) {
			t.Errorf("revoked here and renewed there: %v", err)
		}
	}
}

// A revocation that reached the topic just before a change of this gateway is told once more.
func TestOverwrittenRevocation(t *testing.T) {
	f, a, b := ofFleet(t)
	c := a.enrol(t, "pump")
	f.exchange(a)
	f.exchange(b)
	l, err := b.Login(t.Context(), Credentials{Certificate: c})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := b.Renew(l, csr(t, "pump")); err != nil {
		t.Fatal(err)
	}
	d, err := Decode("pump", f.values["pump"])
	if err != nil {
		t.Fatal(err)
	}
	revoked := d.Revoke()
	waiting, err := b.Store.Waiting(1)
	if err != nil || len(waiting) != 1 {
		t.Fatal(waiting, err)
	}
	f.values["pump"] = waiting[0].Value // behind the revocation
	if _, err := b.Store.Copy(News{Devices: map[string]*Device{"pump": &revoked}, Overwritten: map[string]bool{"pump": true}, Position: []byte("2")}); err != nil {
		t.Fatal(err)
	}
	if again, err := b.Store.Waiting(1); err != nil || len(again) != 1 || !bytes.Contains(again[0].Value, []byte(`"revoked":true`)) {
		t.Fatalf("%s, %v", again, err)
	}
	f.exchange(b)
	f.exchange(a)
	if one, two := a.show(c), b.show(c); !errors.Is(one, ErrRevoked) || !errors.Is(two, ErrRevoked) {
		t.Errorf("%v, %v", one, two)
	}
}

// The fleet's revocation stands above a device of the gateway's own that is older.
func TestTheFleetRevokesOwnDevices(t *testing.T) {
	f, a, _ := ofFleet(t)
	a.add(t, "pump", password(generatedCost.hash("x")))
	d := Device{Name: "pump"}.Revoke()
	d.ChangedMs++
	f.values["pump"] = d.Encode()
	f.exchange(a)
	if err := a.login("pump", "x"); !errors.Is(err, ErrRevoked) {
		t.Error(err)
	}
	if list, err := a.Store.List(); err != nil || len(list) != 1 || !list[0].Revoked || !list[0].Fleet {
		t.Errorf("listed %+v, %v", list, err)
	}
}

func TestShare(t *testing.T) {
	f, a, b := ofFleet(t)
	a.add(t, "pump", password(generatedCost.hash("x")))
	a.add(t, "valve", password(generatedCost.hash("x")))
	if _, err := a.Store.Share([]string{"nobody"}); err == nil {
		t.Error("a device that is not there was shared")
	}
	if names, err := a.Store.Share(nil); err != nil || !slices.Equal(names, []string{"pump", "valve"}) {
		t.Fatal(names, err)
	}
	f.exchange(a)
	f.exchange(b)
	if one, two := a.login("pump", "x"), b.login("valve", "x"); one != nil || two != nil {
		t.Error(one, two)
	}
}

// With a fleet no authority is named in the handshake, and certificates are asked for all the same.
func TestListenerOfAFleet(t *testing.T) {
	_, a, _ := ofFleet(t)
	for base, want := range map[*tls.Config]tls.ClientAuthType{
		{}: tls.RequestClientCert, {ClientCAs: x509.NewCertPool(), ClientAuth: tls.RequireAndVerifyClientCert}: tls.RequireAnyClientCert,
	} {
		c, err := a.Listener(base, false).GetConfigForClient(nil)
		if err != nil || c.ClientAuth != want || c.ClientCAs != nil || c.VerifyConnection == nil {
			t.Errorf("%v, %v, want %v", c.ClientAuth, err, want)
		}
	}
}

func TestRemoveAndAdmit(t *testing.T) {
	users := func(name string) bool { return name == "user" }
	r := open(t, func(o *Options) {
		o.Users = write(t, []byte("users:\n  - {name: user, password: \""+generatedCost.hash("x")+"\"}\n"))
	})
	r.add(t, "pump", password(generatedCost.hash("x")))
	do := func(what func([]string, func(string) bool) error, name string) error {
		t.Helper()
		err := what([]string{name}, users)
		r.look()
		return err
	}
	for _, name := range []string{"pump", "user"} {
		if err := do(r.Store.Admit, name); err == nil || err.Error() != `"`+name+`" is not revoked` {
			t.Errorf("%s is admitted: %v", name, err)
		}
		for range 2 { // the second time changes nothing
			if err := do(r.Store.Revoke, name); err != nil || !errors.Is(r.login(name, "x"), ErrRevoked) {
				t.Errorf("%s is revoked: %v", name, err)
			}
		}
		if err := do(r.Store.Admit, name); err != nil || r.login(name, "x") != nil {
			t.Errorf("%s is admitted again: %v, %v", name, err, r.login(name, "x"))
		}
	}
	if err := do(r.Store.Remove, "pump"); err != nil || !errors.Is(r.login("pump", "x"), ErrUnknown) {
		t.Errorf("removed: %v, %v", err, r.login("pump", "x"))
	}
	if err := do(r.Store.Remove, "pump"); !errors.Is(err, ErrNotFound) {
		t.Error(err)
	}
	if err := do(r.Store.Remove, "user"); err == nil || r.login("user", "x") != nil {
		t.Errorf("one of the file of users is removed: %v", err)
	}
	if c := r.enrol(t, "pump"); r.show(c) != nil {
		t.Error("its name is not free")
	}
}

func TestClaimsAreListedAndEnded(t *testing.T) {
	r := open(t, nil)
	token, err := r.Store.NewClaim(Claim{Left: 2, Names: "pump-*", UntilMs: time.Now().Add(time.Hour).UnixMilli()})
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := r.Enrol(token, csr(t, "pump-1")); err != nil {
		t.Fatal(err)
	}
	list, err := r.Store.Claims()
	if err != nil || len(list) != 1 || list[0].Left != 1 || list[0].Names != "pump-*" || len(list[0].ID) != claimIDDigits {
		t.Fatalf("%+v, %v", list, err)
	}
	for _, id := range []string{"", "1", "zzzzzzzz"} {
		if err := r.Store.EndClaims([]string{id}); err == nil {
			t.Errorf("the claim %q is ended", id)
		}
	}
	if err := r.Store.EndClaims([]string{list[0].ID}); err != nil {
		t.Fatal(err)
	}
	if _, _, err := r.Enrol(token, csr(t, "pump-2")); !errors.Is(err, ErrClaim) {
		t.Error(err)
	}
}

// Firmware that sends a fixed name beside its certificate is refused, and the log says why.
func TestAnotherNameBesideTheCertificate(t *testing.T) {
	r := open(t, nil)
	c := r.enrol(t, "pump")
	for name, want := range map[string]string{"pump": "", "": "",
		"device": `user "device" with the certificate of "pump": the user name must match the certificate, or be omitted`} {
		if _, err := r.Login(t.Context(), Credentials{Name: name, Certificate: c}); Detail(err) != want || (err == nil) != (want == "") {
			t.Errorf("%q: %v", name, err)
		}
	}
}

// The topic has gone back to a time before a gateway read a change.
func TestChangesThatTheTopicLost(t *testing.T) {
	old := Device{Name: "pump", Password: "old", Instance: "1", ChangedMs: 1}
	changed, another := old, old
	changed.Password, another.Instance = "new", "2"
	revoked := old.Revoke()
	readded := Device{Name: "pump", Password: "new", Instance: "3", ChangedMs: revoked.ChangedMs + 1}
	for name, c := range map[string]struct {
		known, topic         *Device
		outdated, rolledBack bool
		writtenBack          bool
	}{
		"revoked":                      {&revoked, &old, true, true, true},
		"revoked, restored":            {&revoked, &old, true, false, true},
		"revoked, not in the topic":    {&revoked, nil, false, true, true},
		"revoked, then written back":   {&revoked, &changed, false, true, true},
		"removed":                      {nil, &old, true, true, true},
		"new password":                 {&changed, &old, true, true, true},
		"unchanged":                    {&old, &old, true, true, false},
		"added":                        {&old, nil, false, true, false},
		"added again since":            {&revoked, &readded, false, true, false},
		"revoked in the topic":         {&changed, &revoked, true, true, false},
		"another cluster's device":     {&revoked, &another, true, false, false},
		"removed from another cluster": {nil, &another, true, false, false},
	} {
		store := StoreIn(t.TempDir())
		last := News{Devices: map[string]*Device{}, Anew: true, Outdated: map[string]bool{}, RolledBack: c.rolledBack}
		if c.topic != nil {
			last.Devices["pump"], last.Outdated["pump"] = c.topic, c.outdated
		}
		for _, n := range []News{
			{Devices: map[string]*Device{"pump": &old}}, {Devices: map[string]*Device{"pump": c.known}}, last,
		} {
			if _, err := store.Copy(n); err != nil {
				t.Fatal(err)
			}
		}
		var want []byte
		if c.known != nil {
			want = c.known.Encode()
		}
		got, err := store.Waiting(2)
		if err != nil || (len(got) == 1) != c.writtenBack || c.writtenBack && string(got[0].Value) != string(want) {
			t.Errorf("%s: the gateway writes %q, %v", name, got, err)
		}
	}
}

func TestRevokedClaimTokenAfterRollback(t *testing.T) {
	store, c := StoreIn(t.TempDir()), &Claim{Left: 1}
	for _, n := range []News{
		{Claims: map[string]*Claim{"kept": c}},
		{Claims: map[string]*Claim{"kept": c, "revoked": c, "new": c}, Anew: true, RolledBack: true,
			Outdated: map[string]bool{claimKeyPrefix + "kept": true, claimKeyPrefix + "revoked": true}},
	} {
		if _, err := store.Copy(n); err != nil {
			t.Fatal(err)
		}
	}
	var got []string
	err := store.view(func(t *storeTx) error {
		return t.eachClaim(func(digest, _ []byte, _ bool) error { got = append(got, string(digest)); return nil })
	})
	if err != nil || !slices.Equal(got, []string{"kept", "new"}) {
		t.Errorf("the tokens are %q, %v", got, err)
	}
}
