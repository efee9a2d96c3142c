package issuer

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice/cmd/internal/authority"
	"sluice/cmd/internal/gateway/identity"
	"sluice/core/enrol"
	"sluice/core/revocation"
	"sluice/core/tlsfile"
	"sluice/core/topiclog"
	"sluice/core/vfs"
)

func TestTokenLimits(t *testing.T) {
	simulate(t, func(r *rig) {
		join := func(token enrol.Token, name string) error { return r.host("", vfs.NewMem()).join(token, name) }
		token := r.token("pump-*", 2, "{name}.city.example", "10.0.7.1")
		first := r.host("first", vfs.NewMem())
		r.wantError(errors.Join(first.join(token, "pump-a.1"), first.join(token, ""), first.forwards()), "")
		c := first.certificate()
		if got, want := fmt.Sprint(c.Subject, c.DNSNames, c.IPAddresses), "CN=pump-a.1,OU=gateway "+
			"[pump-a.1.city.example 10.0.7.1 localhost 127.0.0.1] [10.0.7.1 127.0.0.1 ::1]"; got != want {
			r.Errorf("the certificate has %s, want %s", got, want)
		}
		r.wantError(join(token, ""), "the token is for the name pump-*, not for raspberrypi")
		r.wantError(join(token, "pump-A_1"), "too similar")
		r.wantError(join(token, "pump-1,OU=x"), "invalid gateway name")
		r.wantError(join(token, "pump-a.1"), "approval is required (name in use)")
		r.reported = []string{"pump-old"}
		r.wantError(join(token, "pump-old"), "approval is required (name in use)")
		r.wantError(join(r.token("pump-old", 1), ""), "")
		r.wantError(join(token, "pump-2"), "")
		r.wantError(join(token, "pump-3"), "is used up")
		r.wantError(first.forwards(), "")

		token = r.token("*", 9)
		r.wantError(join(token, "Admin"), "reserved")
		named := r.host("", vfs.NewMem())
		if r.wantError(named.join(token, "core"), ""); named.certificate().VerifyHostname("core") == nil {
			r.Error("a gateway has chosen a certificate for the host of a node")
		}
		r.admin(func(l *Ledger) error { return l.RevokeToken(TokenID(token.Secret)) })
		r.wantError(join(token, "x"), "is revoked")
		token = r.token("*", 9)
		time.Sleep(day + time.Second)
		r.wantError(join(token, "x"), "expired at")
		token.Secret = strings.Repeat("A", 26)
		r.wantError(join(token, "x"), "no such token")
		r.wantError(join(enrol.NewToken(c), "x"), "not from the cluster's CA")
	})
}

func TestClonedCard(t *testing.T) {
	simulate(t, func(r *rig) {
		original := r.running("pump")
		before := original.clone("copy")
		r.wantError(before.renew(), "approval is required (other host)")
		time.Sleep(lifetime / 2)
		r.wantError(before.renew(), "approval is required (other host)")
		image := original.clone("original")
		r.wantError(errors.Join(original.renew(), image.forwards()), "")
		time.Sleep(graceMax + time.Second)
		r.wantError(before.forwards(), "has a newer certificate")
		r.wantError(before.renew(), "approval is required (superseded)")
		r.wantError(image.renew(), "approval is required (superseded)")
		r.wantError(original.forwards(), "")

		// The card has moved to new hardware.
		moved := original.clone("spare")
		r.approve(moved.renew(), "other host")
		r.wantError(moved.clone("thief").renew(), "approval is required") // it has the approved key
		r.wantError(errors.Join(moved.renew(), moved.forwards()), "")
		r.wantError(original.forwards(), "has a newer certificate")
	})
}

func TestRequestsAreLimitedAndKeepTheApproval(t *testing.T) {
	simulate(t, func(r *rig) {
		original := r.running("pump")
		spare := original.clone("spare")
		r.approve(spare.renew(), "other host")
		for i := range 2 * requestsMax {
			r.wantError(original.clone(fmt.Sprint("copy", i)).renew(), "approval is required")
		}
		if n := r.roster.Pending(); n != requestsMax-1 {
			r.Errorf("%d requests are pending, want %d", n, requestsMax-1)
		}
		r.wantError(spare.renew(), "")
	})
}

func TestRevokedGatewayGetsNothing(t *testing.T) {
	simulate(t, func(r *rig) {
		stolen := r.running("pump")
		r.wantError(r.ledger().Revoke("pimp", false), "no gateway named")
		r.admin(func(l *Ledger) error { return l.Revoke("pump", false) })
		for _, after := range []time.Duration{0, lifetime / 2} {
			time.Sleep(after)
			r.wantError(stolen.forwards(), "revoked")
			r.wantError(stolen.renew(), "the gateway pump is revoked")
		}
		replacement, token := r.host("new", vfs.NewMem()), r.token("pump", 1)
		r.approve(replacement.join(token, ""), "name in use")
		r.wantError(errors.Join(replacement.join(token, ""), replacement.renew(), replacement.forwards()), "")
		r.wantError(stolen.forwards(), "revoked")
		r.wantError(stolen.renew(), "the gateway pump is revoked")
		if n := r.roster.Pending(); n != 0 {
			r.Errorf("%d requests are pending", n)
		}
	})
}

// The disk of a gateway that joined later still has its certificate from `sluice init`.
func TestRevocationCoversCertificatesOfOtherCAs(t *testing.T) {
	simulate(t, func(r *rig) {
		denied := func(name, unit string) string {
			subject := pkix.Name{CommonName: name, OrganizationalUnit: []string{unit}}
			return r.roster.Denied(&x509.Certificate{Subject: subject})
		}
		r.running("pump")
		if got := denied("pump", "gateway"); got != "" {
			r.Errorf("before the revocation: %q", got)
		}
		check := func(when string) {
			got := []string{denied("pump", "gateway"), denied("Pump", "gateway"), denied("pump", "bridge")}
			if !slices.Equal(got, []string{"the gateway is revoked", "", ""}) {
				r.Errorf("%s: %q", when, got)
			}
		}
		r.admin(func(l *Ledger) error { return l.Revoke("pump", false) })
		check("after the revocation")
		replacement, token := r.host("new", vfs.NewMem()), r.token("pump", 1)
		r.approve(replacement.join(token, ""), "name in use")
		r.wantError(errors.Join(replacement.join(token, ""), replacement.forwards()), "")
		check("after the replacement")
	})
}

func TestRestoreAndRollback(t *testing.T) {
	for name, records := range map[string]int{"empty": 0, "before the join": 1, "before the renewals": 4} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(r *rig) {
				h := r.running("pump")
				old := h.clone("original")
				for range 2 {
					time.Sleep(lifetime / 2)
					r.wantError(h.renew(), "")
				}
				r.rollBack(records)
				r.wantError(h.forwards(), "")
				time.Sleep(lifetime / 2)
				before := h.certificate()
				r.wantError(errors.Join(h.renew(), h.forwards()), "")
				if c := h.certificate(); c.Equal(before) || !slices.Equal(c.DNSNames, before.DNSNames) {
					r.Errorf("the certificate for %v expires at %v", c.DNSNames, c.NotAfter)
				}
				r.wantError(old.renew(), "approval is required (superseded)")
			})
		})
	}
}

func TestNoGatewayIsAdmittedWhileTheLedgerLoads(t *testing.T) {
	simulate(t, func(r *rig) {
		h := r.running("pump")
		r.roster.table.Reset(topiclog.Recreated)
		r.wantError(h.forwards(), "until it has read the topic")
	})
}

func TestStolenGatewayCA(t *testing.T) {
	simulate(t, func(r *rig) {
		h, ca := r.running("pump"), r.server.CA.KeyPair()
		forge := func(name string) []*x509.Certificate {
			g := &Gateway{Name: name, Hosts: []string{"core"}, Latest: time.Now().Add(time.Hour).UnixMilli()}
			return must(sign(ca, g, ca.Leaf.PublicKey, time.Now(), lifetime))
		}
		_, err := r.roster.Principal(forge("admin")[0])
		r.wantError(err, "reserved")
		chain := forge("pump")
		other := must(tlsfile.Open(tlsfile.Files{CA: r.server.CAFile}, nil))
		state := tls.ConnectionState{PeerCertificates: chain}
		for use, err := range map[string]error{
			"client": other.VerifyClient(chain), "node": other.ClientOf([]string{"core"}).VerifyConnection(state),
			"handshake": must(other.Server().GetConfigForClient(new(tls.ClientHelloInfo))).VerifyConnection(state),
		} {
			if !errors.Is(err, tlsfile.ErrGatewayOnly) {
				r.Errorf("as a %s: %v", use, err)
			}
		}
		r.wantError(CheckCA(must(tls.X509KeyPair(pki().node.Cert, pki().node.Key)).Leaf), "is not a gateway CA")

		r.revokeByCRL(ca.Leaf)
		r.wantError(h.forwards(), "revoked")
		r.wantError(h.renew(), "would reject certificates of its own enrolment.cert")
		r.installCA(1)
		check(r.server.CA.Reload())
		response, _ := r.server.respond(r.Context(), enrol.Request{Machine: "original"}, chain, "")
		if response.Outcome != enrol.Rejected {
			r.Errorf("a forged certificate gets %+v", response)
		}
		r.wantError(errors.Join(h.renew(), h.forwards()), "")
	})
}

// A certificate from `sluice init` is not in the ledger, and may have been revoked by a CRL.
func TestOtherCertificatesAreNotRenewed(t *testing.T) {
	pair := must(pki().root.Issue(authority.Request{Validity: lifetime}))
	simulate(t, func(r *rig) {
		h := r.running("pump")
		check(vfs.WriteFile(h.disk, h.File, slices.Concat(pair.Cert, pair.Key)))
		r.wantError(h.renew(), "does not know the certificate")
	})
}

var errCut = errors.New("cut")

// The first join ends before it has synced its key, and the power fails after the second has used the token.
func TestJoinSyncsAnEarlierKeyBeforeItUsesTheToken(t *testing.T) {
	simulate(t, func(r *rig) {
		h, token := r.host("original", vfs.NewMem()), r.token("pump", 1)
		faulty := vfs.NewFault(h.disk)
		faulty.SetHook(func(op vfs.Op, _ string) error { return map[vfs.Op]error{vfs.OpSyncDir: errCut}[op] })
		h.FS = faulty
		r.wantError(h.join(token, ""), "cut")
		h.FS, r.fault = h.disk, func(step string) error { return map[string]error{"commit": errCut}[step] }
		r.wantError(h.join(token, ""), "cut")
		r.fault = func(string) error { return nil }
		r.wantError(h.clone("original").join(token, ""), "")
	})
}

func TestRenewerThroughAnOutage(t *testing.T) {
	simulate(t, func(r *rig) {
		const lifetime = 10 * time.Hour
		r.server.Lifetime = lifetime
		h := r.running("pump")
		renewer := &identity.Renewer{
			Identity: func() *identity.Identity { return &h.Identity }, Machine: h.machine,
			Rejected: func() bool { return false }, Logger: slog.New(slog.DiscardHandler),
		}
		var dials atomic.Int64
		var offline atomic.Bool
		r.fault = func(step string) error {
			if step != "dial" {
				return nil
			}
			dials.Add(1)
			if offline.Load() {
				return errCut
			}
			return nil
		}
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		go func() { check(renewer.Run(ctx)) }()
		after := func(d time.Duration, want string) {
			r.Helper()
			time.Sleep(d)
			synctest.Wait()
			if _, alarm := renewer.State(); (alarm == "") != (want == "") || !strings.Contains(alarm, want) {
				r.Fatalf("the alarm is %q, want %q", alarm, want)
			}
		}
		after(lifetime*14/10, "")
		var metrics strings.Builder
		renewer.WritePrometheus(&metrics)
		if dials.Load() != 1+3*3 || !strings.Contains(metrics.String(), "renewals_total 3\n") {
			r.Errorf("%d connections, and\n%s", dials.Load(), &metrics)
		}
		offline.Store(true)
		after(lifetime/2, "cannot renew the certificate: core:9092: cut")
		after(lifetime, "cannot renew")
		offline.Store(false)
		after(time.Hour, "approval is required (expired)")
		r.admin(func(l *Ledger) error { l.ApproveExpired(time.Now()); return nil })
		after(time.Hour, "")
		r.wantError(h.forwards(), "")
	})
}

func TestDevicesSeeOneKeyAcrossRenewals(t *testing.T) {
	simulate(t, func(r *rig) {
		h := r.running("pump")
		pinned := h.certificate().RawSubjectPublicKeyInfo
		r.wantError(h.disk.Remove(must(h.DevicesFile())), "") // an earlier release has joined
		for range 3 {
			time.Sleep(lifetime / 2)
			r.wantError(errors.Join(h.renew(), h.forwards()), "")
			text := must(vfs.ReadFile(h.disk, must(h.DevicesFile())))
			chain := must(x509.ParseCertificates(slices.Concat(must(tls.X509KeyPair(text, text)).Certificate...)))
			own := h.certificate()
			if !slices.Equal(chain[0].RawSubjectPublicKeyInfo, pinned) ||
				slices.Equal(own.RawSubjectPublicKeyInfo, pinned) {
				r.Fatal("the key for devices must stay, and that of the uplink must change")
			}
			r.wantError(errors.Join(chain[0].VerifyHostname("127.0.0.1"), chain[0].CheckSignatureFrom(chain[1])), "")
			r.wantError(r.server.usable(chain), "usage")
			if !chain[0].NotAfter.Equal(own.NotAfter) {
				r.Errorf("the devices' certificate expires at %v, want %v", chain[0].NotAfter, own.NotAfter)
			}
		}
	})
}

func TestTokenEnablesFeatures(t *testing.T) {
	simulate(t, func(r *rig) {
		const key = "MCowBQYDK2VwAyEA62mUXkBwLJq6RLuCT9CqhKOKxbWjq6oMCHb0HBMXuS8="
		settings := Token{Names: "pump-*", Uses: 1, Expires: time.Now().Add(day)}
		settings.Features.FirmwareKeys = []string{"firmware.key"}
		r.wantError(settings.Validate(), "requires --hosts")
		settings.Hosts = []string{"{name}.city.example"}
		r.wantError(settings.Validate(), "invalid key")
		settings.Features.FirmwareKeys[0] = key
		r.wantError(settings.Validate(), "")
		token := enrol.NewToken(must(revocation.Authorities(r.server.CAFile))[0])
		r.admin(func(l *Ledger) error { l.AddToken(settings, token.Secret, time.Now()); return nil })
		f := must(r.host("", vfs.NewMem()).Join(r.Context(), token, "pump-7", "")).Features
		if f.Host != "pump-7.city.example" || !slices.Equal(f.FirmwareKeys, []string{key}) {
			r.Errorf("got %+v", f)
		}
	})
}
