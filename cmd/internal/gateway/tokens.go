package gateway

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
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

// tokens says which tokens devices may show. devices.jwt has older names of the same settings.
func (c *Config) tokens() conf.Tokens {
	t, old := c.Tokens, c.Devices.JWT
	if old.Keys == "" {
		return t
	}
	t.Keys, t.Issuer, t.UserClaim = old.Keys, old.Issuer, old.Claim
	if old.Audience != "" {
		t.Audience = []string{old.Audience}
	}
	return t
}

func (c *Config) checkTokens() error {
	if c.Tokens.Keys != "" && c.Devices.JWT.Keys != "" {
		return errors.New("devices.jwt: this section was renamed to `tokens`, and the configuration has both: " +
			"remove one of them")
	}
	t := c.tokens()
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
	t := c.tokens()
	verifier, err := jwt.Open(t, filepath.Join(c.DataDir, tokenKeysFile), logger)
	if verifier == nil {
		return nil, err
	}
	if !token.IsAddress(t.Keys) {
		w.files.Add("tokens.keys", func() error { return verifier.Keys.Reload(context.Background()) }, t.Keys)
	}
	return lenient{verifier}, nil
}
