package conf

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"
)

// Tokens says which JWTs are accepted: from OAUTHBEARER clients, and from devices that send one as their password.
type Tokens struct {
	// File or URL of the token issuer's public keys, for `OAUTHBEARER`.
	Keys string `yaml:"keys"`
	// CA certificate (PEM) for the URL in `tokens.keys`. If empty, the system's CAs.
	CA string `yaml:"ca"`
	// Required issuer of a token. If empty, the issuer is not checked. The signature is always verified with
	// `tokens.keys`.
	Issuer string `yaml:"issuer"`
	// Accepted audiences. If empty, any audience.
	Audience []string `yaml:"audience,omitempty"`
	// Claim that contains the user name.
	UserClaim string `yaml:"userClaim"`
	// Allowed difference between the clocks of the node and the issuer.
	ClockSkew time.Duration `yaml:"clockSkew"`
}

// clockSkewMax: a token must not outlive its expiry by long.
// Limit: Largest `tokens.clockSkew`.
const clockSkewMax = 10 * time.Minute

// DefaultTokens takes the user from the claim sub.
func DefaultTokens() Tokens { return Tokens{UserClaim: "sub", ClockSkew: 30 * time.Second} }

// Validate names the setting and the value that are wrong.
func (t Tokens) Validate() error {
	if t.ClockSkew < 0 || t.ClockSkew > clockSkewMax {
		return fmt.Errorf("tokens.clockSkew: %v: must be from 0 to %v", t.ClockSkew, clockSkewMax)
	}
	if strings.Contains(t.Keys, "://") {
		u, err := url.Parse(t.Keys)
		if err != nil || u.Host == "" || u.Scheme != "https" && u.Scheme != "http" || u.User != nil {
			return errors.New("tokens.keys: must be a file, or a URL such as https://login.example.com/keys; " +
				"the URL must not contain a user name or password")
		}
	}
	if t.Keys == "" && (t.CA != "" || t.Issuer != "" || len(t.Audience) > 0) {
		return errors.New("tokens.keys: must be set when ca, issuer or audience is set")
	}
	return nil
}
