package gateway

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/jwt"
	"sluice/core/auth/token"
	"sluice/edge/device"
)

// tokenKeysFile is where the keys of an address are kept in the data directory, for a start without a link.
const tokenKeysFile = "tokens.json"

// defaultTokens allows for more than a node does, as the clocks of boxes are worse.
func defaultTokens() conf.Tokens {
	t := conf.DefaultTokens()
	t.ClockSkew = time.Minute
	return t
}

// tokens merges the section tokens with devices.jwt, which has the former names of the same settings.
// If a setting has different values under its two names, the section with the keys wins and conflicts lists it.
func (c *Config) tokens() (t conf.Tokens, conflicts []string) {
	t, old := c.Tokens, c.Devices.JWT
	if t.Keys = cmp.Or(old.Keys, t.Keys); t.Keys == "" {
		return t, nil
	}
	useOld := func(name string, newIsSet, equal bool) bool {
		if newIsSet && !equal {
			conflicts = append(conflicts, name)
		}
		return !newIsSet || old.Keys != ""
	}
	if old.Issuer != "" && useOld("tokens.issuer", t.Issuer != "", t.Issuer == old.Issuer) {
		t.Issuer = old.Issuer
	}
	audience := []string{old.Audience}
	if old.Audience != "" && useOld("tokens.audience", len(t.Audience) > 0, slices.Equal(t.Audience, audience)) {
		t.Audience = audience
	}
	isSet := func(claim string) bool { return claim != "" && claim != defaultTokens().UserClaim }
	if isSet(old.Claim) && useOld("tokens.userClaim", isSet(t.UserClaim), t.UserClaim == old.Claim) {
		t.UserClaim = old.Claim
	}
	return t, conflicts
}

func (c *Config) checkTokens() error {
	if c.Tokens.Keys != "" && c.Devices.JWT.Keys != "" {
		return errors.New("devices.jwt: this section was renamed to `tokens`, and the configuration has both: " +
			"remove one of them")
	}
	t, _ := c.tokens()
	return t.Validate()
}

// lenient has a connection last as long as its token would be taken.
type lenient struct{ *token.Verifier }

func (l lenient) Verify(ctx context.Context, text string, now time.Time) (name string, until time.Time, err error) {
	name, until, err = l.Verifier.Verify(ctx, text, now)
	return name, until.Add(l.ClockSkew), err
}

// openTokens returns what checks the tokens of devices, nil when none are taken. A file of keys is followed.
func (w *watcher) openTokens(c Config, logger *slog.Logger) (device.Tokens, error) {
	t, conflicts := c.tokens()
	if len(conflicts) > 0 {
		logger.Warn("the sections `tokens` and `devices.jwt` have different values for the same settings; "+
			"using the values from the section that has the `keys` setting", "settings", conflicts)
	}
	verifier, err := jwt.Open(t, filepath.Join(c.DataDir, tokenKeysFile), logger)
	if verifier == nil {
		return nil, err
	}
	if !token.IsAddress(t.Keys) {
		w.files.Add("tokens.keys", func() error { return verifier.Keys.Reload(context.Background()) }, t.Keys)
	}
	return lenient{verifier}, nil
}
