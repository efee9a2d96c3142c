package gateway

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"sluice/cmd/internal/conf"
)

// Tokens are checked with the keys of an address or a file, by the settings of a core node and by their older names.
func TestTokensOfDevices(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	set, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: "k"}}})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "keys")
	if err := os.WriteFile(file, set, 0o600); err != nil {
		t.Fatal(err)
	}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(set) }))
	defer s.Close()
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: key, KeyID: "k"}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	token := func(audience string, left time.Duration) string {
		text, err := jwt.Signed(signer).Claims(map[string]any{"iss": "city", "aud": audience, "device": "pump", "exp": time.Now().Add(left).Unix()}).Serialize()
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	for name, text := range map[string]string{
		"address": "tokens: {keys: " + s.URL + ", issuer: city, audience: [gateways, all], userClaim: device}", "file": "tokens: {keys: " + file + ", issuer: city, audience: [gateways], userClaim: device}",
		"older names": "devices: {jwt: {keys: " + file + ", issuer: city, audience: gateways, claim: device}}",
		"old keys":    "devices: {jwt: {keys: " + file + "}}\ntokens: {audience: gateways, userClaim: device}",
		"new keys":    "tokens: {keys: " + file + "}\ndevices: {jwt: {audience: gateways, claim: device}}",
	} {
		c := Default()
		if err := conf.Parse(name, []byte(text+"\ndataDir: "+t.TempDir()), &c); err != nil {
			t.Fatal(err)
		}
		w, _, err := newWatcher(nil, c, nil, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		verifier, err := w.openTokens(c, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		if user, until, err := verifier.Verify(t.Context(), token("gateways", -30*time.Second), time.Now()); err != nil || user != "pump" || time.Until(until) < 20*time.Second {
			t.Errorf("%s: %q until %v, %v", name, user, until, err)
		}
		for want, text := range map[string]string{"expired": token("gateways", -time.Hour), "another audience": token("others", time.Hour)} {
			if _, _, err := verifier.Verify(t.Context(), text, time.Now()); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %q", name, err, want)
			}
		}
		if watched := !w.files.Empty(); watched != (name != "address") {
			t.Errorf("%s: it is watched: %v", name, watched)
		}
	}
	c := Default()
	if err := conf.Parse("both", []byte("tokens: {keys: a}\ndevices: {jwt: {keys: b}}"), &c); err == nil ||
		!strings.Contains(err.Error(), "devices.jwt: this section was renamed") {
		t.Error(err)
	}
	if verifier, err := (&watcher{}).openTokens(Default(), slog.New(slog.DiscardHandler)); verifier != nil || err != nil {
		t.Errorf("without keys: %v, %v", verifier, err)
	}
}

func TestTokenSettingsAreMerged(t *testing.T) {
	const current, former = "issuer: a, audience: b, userClaim: c", "issuer: x, audience: y, claim: z"
	const all = "[tokens.issuer tokens.audience tokens.userClaim]"
	for _, row := range [][3]string{
		{current, "keys: k", "k a [b] c []"},
		{"keys: k", former, "k x [y] z []"},
		{"keys: k, " + current, former, "k a [b] c " + all},
		{current, "keys: k, " + former, "k x [y] z " + all},
		{"keys: k, issuer: x", former, "k x [y] z []"},
		{"", former, "  [] sub []"}, // without keys, no token is accepted
	} {
		c, text := Default(), "tokens: {"+row[0]+"}\ndevices: {jwt: {"+row[1]+"}}"
		if err := conf.Parse("edge.yaml", []byte(text), &c); err != nil {
			t.Fatal(err)
		}
		m, conflicts := c.tokens()
		if got := fmt.Sprintf("%s %s %v %s %v", m.Keys, m.Issuer, m.Audience, m.UserClaim, conflicts); got != row[2] {
			t.Errorf("%s: got %q, want %q", text, got, row[2])
		}
	}
}
