package coreconf

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice/cmd/internal/conf"
	"sluice/core/auth/principal"
	"sluice/core/secret"
)

// Login says how the clients of a listener say who they are, in Kafka's words.
type Login struct {
	// Like `login.protocol`, for this listener.
	Protocol string `yaml:"protocol"`
	// Like `login.mechanisms`, for this listener.
	Mechanisms []string `yaml:"mechanisms,omitempty"`
	// Like `login.clientAuth`, for this listener. If `listeners[].tls.ca` is set, the default is `required`.
	ClientAuth string `yaml:"clientAuth"`
	// Like `login.principalRules`, for this listener.
	PrincipalRules string `yaml:"principalRules"`
}

// The protocols of a listener.
const (
	protocolPlain     = "PLAINTEXT"
	protocolTLS       = "SSL"
	protocolSASL      = "SASL_PLAINTEXT"
	protocolSASLInTLS = "SASL_SSL"
)

// Whether clients show a certificate.
const (
	ClientAuthRequired  = "required"
	ClientAuthRequested = "requested"
	ClientAuthNone      = "none"
)

var (
	protocols     = []string{protocolPlain, protocolTLS, protocolSASL, protocolSASLInTLS}
	mechanisms    = []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", mechanismTokens}
	defaultLogins = []string{"SCRAM-SHA-256", "SCRAM-SHA-512"}
)

// mechanismTokens needs the settings of Tokens.
const mechanismTokens = "OAUTHBEARER"

// LoginMechanisms are those of SASL that the listener offers; none: nobody logs in there.
func (l *Listener) LoginMechanisms() []string {
	if len(l.Login.Mechanisms) == 0 && strings.HasPrefix(l.Login.Protocol, "SASL_") {
		return defaultLogins
	}
	return l.Login.Mechanisms
}

// Protocol is the listener's, also where only its certificate and its mechanisms tell.
func (l *Listener) Protocol() string {
	logs, encrypted := len(l.LoginMechanisms()) > 0, l.TLS.Cert != ""
	switch {
	case logs && encrypted:
		return protocolSASLInTLS
	case logs:
		return protocolSASL
	case encrypted:
		return protocolTLS
	}
	return protocolPlain
}

// CertificateOfClients says whether clients show one.
func (l *Listener) CertificateOfClients() string {
	switch {
	case l.TLS.CA == "":
		return ClientAuthNone
	case l.Login.ClientAuth == "":
		return ClientAuthRequired
	}
	return l.Login.ClientAuth
}

// Open tells whether everybody is served who can connect.
func (l *Listener) Open() bool {
	return len(l.LoginMechanisms()) == 0 && l.CertificateOfClients() != ClientAuthRequired
}

// validateLogin checks the login of a listener whose setting is called field; tls is what its certificate is called.
func (l *Listener) validateLogin(field, tls string) error {
	switch login := l.Login; {
	case login.Protocol != "" && !slices.Contains(protocols, login.Protocol):
		return fmt.Errorf("%s.protocol: %q: must be %s", field, login.Protocol, oneOf(protocols))
	case strings.HasSuffix(login.Protocol, "SSL") && l.TLS.Cert == "":
		return fmt.Errorf("%s.protocol: %s: needs %s.cert and %s.key", field, login.Protocol, tls, tls)
	case login.Protocol != "" && login.Protocol != l.Protocol():
		return fmt.Errorf("%s.protocol: %s: conflicts with the listener's TLS and SASL settings, "+
			"which imply the protocol %s", field, login.Protocol, l.Protocol())
	case login.ClientAuth != "" && login.ClientAuth != ClientAuthNone && l.TLS.CA == "":
		return fmt.Errorf("%s.clientAuth: %s: needs %s.ca, the CA that verifies client certificates",
			field, login.ClientAuth, tls)
	case !slices.Contains([]string{"", ClientAuthRequired, ClientAuthRequested, ClientAuthNone}, login.ClientAuth):
		return fmt.Errorf("%s.clientAuth: %q: must be 'required', 'requested' or 'none'", field, login.ClientAuth)
	}
	for _, m := range l.Login.Mechanisms {
		if !slices.Contains(mechanisms, m) {
			return fmt.Errorf("%s.mechanisms: %q: must be %s", field, m, oneOf(mechanisms))
		}
	}
	if _, err := principal.Parse(l.Login.PrincipalRules); err != nil {
		return fmt.Errorf("%s.principalRules: %w", field, err)
	}
	return nil
}

func oneOf(list []string) string {
	return strings.Join(list[:len(list)-1], ", ") + " or " + list[len(list)-1]
}

// FirstUser is a user that the cluster gets when it has none.
type FirstUser struct {
	// If the cluster has no users, a user with this name is created.
	Name string `yaml:"name"`
	// Password of the user in `firstUser.name`.
	Password string `yaml:"password"`
	// File that contains the password, as an alternative to `password`.
	PasswordFile string `yaml:"passwordFile"`
}

// Secret returns the password.
func (u FirstUser) Secret() (string, error) {
	if u.PasswordFile == "" {
		return u.Password, nil
	}
	password, err := secret.ReadFile(u.PasswordFile)
	if err != nil {
		return "", fmt.Errorf("firstUser.passwordFile: %w", err)
	}
	return password, nil
}

func (u FirstUser) validate() error {
	switch {
	case u == FirstUser{}:
		return nil
	case u.Name == "":
		return errors.New("firstUser.name: must be set when a password is set")
	case u.Password == conf.Redacted:
		return errors.New("firstUser.password: was redacted by `sluice config print`: set the real password")
	case (u.Password == "") == (u.PasswordFile == ""):
		return errors.New("firstUser: needs either password or passwordFile")
	}
	return nil
}

// validateLogins checks how clients log in on all listeners, and what that needs.
func (c *Core) validateLogins() error {
	for _, l := range c.AllListeners() {
		if slices.Contains(l.LoginMechanisms(), mechanismTokens) && c.Tokens.Keys == "" {
			return fmt.Errorf("tokens.keys: must be set, because the listener %s offers OAUTHBEARER", l.Name)
		}
	}
	if c.LoginMax < 0 || c.LoginMax > 0 && c.LoginMax < loginMaxMin {
		return fmt.Errorf("loginMax: %v: must be 0 (unlimited) or at least %v", c.LoginMax, loginMaxMin)
	}
	return errors.Join(c.FirstUser.validate(), c.Tokens.Validate())
}

// loginMaxMin: clients log in again before their time is over, and not more than once a second.
const loginMaxMin = 10 * time.Second
