package opcua

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"sluice/core/payload"
)

// Defaults and limits of the settings.
const (
	// timeoutDefault allows for a small controller's RSA operations.
	timeoutDefault = 10 * time.Second
	// intervalMin and samplingMin keep a typing error from flooding the server and the buffer.
	intervalDefault = time.Second
	intervalMin     = 50 * time.Millisecond
	samplingDefault = 100 * time.Millisecond
	samplingMin     = time.Millisecond
	// publishingMax is well below resumeWithin, because only Publish requests keep a subscription's session alive.
	publishingMax    = time.Minute
	heartbeatDefault = 5 * time.Minute
	durationMax      = 24 * time.Hour
	// queueDefault holds five minutes of a value that changes every second.
	queueDefault = 300
	queueMax     = 100_000
	// lifetimeMin is the shortest channel lifetime that leaves time for a renewal.
	lifetimeDefault = time.Hour
	lifetimeMin     = 4 * time.Second
	// serversMax catches a generated file that has gone wrong. Each server has a session and a socket.
	// Limit: OPC UA servers.
	serversMax = 1000
	// nameBytesMax is what the journal's notes can hold.
	nameBytesMax = 255
)

// Values of Server.Security.
const (
	securityEncrypt = "encrypt"
	securitySign    = "sign"
	securityNone    = "none"
)

// Values of Server.Timestamp.
const (
	timestampSource = "source"
	timestampServer = "server"
)

// policies are the security policies that the client chooses from, in its order of preference. It uses a deprecated one
// only if the settings name it.
var (
	policies           = []string{"Basic256Sha256", "Aes256_Sha256_RsaPss", "Aes128_Sha256_RsaOaep"}
	deprecatedPolicies = []string{"Basic256", "Basic128Rsa15"}
)

// Server is one entry of the list "opcua" in a gateway's file.
type Server struct {
	// Device name in readings, commands and presence (online state).
	Name string `yaml:"name"`
	// `opc.tcp://HOST:PORT`, with a path if the server needs one. The default port is 4840.
	URL string `yaml:"url"`
	// CSV file of the [point list](../devices/opcua.md#point-lists), reloaded when it changes.
	Points string `yaml:"points"`
	// Zone of the readings: an area by which the dashboard and alerts group devices.
	Zone string `yaml:"zone,omitempty"`

	// The server's certificate as `sha256:FINGERPRINT`, or a file (PEM or DER) with that certificate or its CA. It is
	// required unless `security` is `none` and there is no `user`.
	Trust string `yaml:"trust,omitempty"`
	// `encrypt` (the default: signed and encrypted), `sign` or `none`. There is no fallback.
	Security string `yaml:"security,omitempty"`
	// Security policy. If empty, `Basic256Sha256`, `Aes256_Sha256_RsaPss` or `Aes128_Sha256_RsaOaep`, as the server
	// offers. The deprecated `Basic256` and `Basic128Rsa15` must be named.
	Policy string `yaml:"policy,omitempty"`
	// Client certificate (PEM) with an RSA key and an application URI. If empty, the gateway generates one.
	Cert string `yaml:"cert,omitempty"`
	// Private key of the client certificate.
	Key string `yaml:"key,omitempty"`
	// User name at the server. If empty, the session is anonymous.
	User string `yaml:"user,omitempty"`
	// File with the password, read again for each connection.
	PasswordFile string `yaml:"passwordFile,omitempty"`

	// How often the server sends changes (50ms to 1m), or is polled (up to 24h). 0 means 1s.
	Interval time.Duration `yaml:"interval,omitempty"`
	// How often the server checks each point for a change. 0 means 100ms.
	Sampling time.Duration `yaml:"sampling,omitempty"`
	// Changes of each point that the server keeps during an outage, from 2 to 100000. 0 means 300.
	QueueSize int `yaml:"queueSize,omitempty"`
	// Read all points at each `interval` instead of subscribing, for servers that allow few monitored items.
	Poll bool `yaml:"poll,omitempty"`
	// Time after which an unchanged value is stored again, from 1s to 24h. 0 means 5m.
	Heartbeat time.Duration `yaml:"heartbeat,omitempty"`
	// Time of a reading: `source` (the default) for when the value was measured, or `server` for when the server
	// received it.
	Timestamp string `yaml:"timestamp,omitempty"`
	// Shift the server's timestamps by the difference between its clock and the gateway's.
	CorrectClock bool `yaml:"correctClock,omitempty"`
	// Allow commands to write the points that the list marks as `writable`. It requires `commands.enabled`.
	Writes bool `yaml:"writes,omitempty"`
	// Timeout for connecting and for each response, from 100ms to 1m. 0 means 10s.
	Timeout time.Duration `yaml:"timeout,omitempty"`
	// Lifetime of the secure channel's keys, from 4s to 24h. 0 means 1h.
	ChannelLifetime time.Duration `yaml:"channelLifetime,omitempty"`
}

func (s Server) withDefaults() Server {
	s.Security, s.QueueSize = cmp.Or(s.Security, securityEncrypt), cmp.Or(s.QueueSize, queueDefault)
	s.Interval, s.Sampling = cmp.Or(s.Interval, intervalDefault), cmp.Or(s.Sampling, samplingDefault)
	s.Heartbeat, s.Timeout = cmp.Or(s.Heartbeat, heartbeatDefault), cmp.Or(s.Timeout, timeoutDefault)
	s.ChannelLifetime = cmp.Or(s.ChannelLifetime, lifetimeDefault)
	return s
}

// Validate checks a list of servers. It reads no files.
func Validate(servers []Server) error {
	if len(servers) > serversMax {
		return fmt.Errorf("opcua: %d entries: at most %d are allowed", len(servers), serversMax)
	}
	for i, s := range servers {
		err := s.Validate()
		if err == nil && s.Trust == "" && s.verifies() {
			err = errors.New("trust: must identify the server's certificate; " +
				"`sluice-edge opcua browse` shows its fingerprint")
		}
		if err == nil && slices.ContainsFunc(servers[:i], func(o Server) bool { return o.Name == s.Name }) {
			err = fmt.Errorf("name: %q is used twice", s.Name)
		}
		if err != nil {
			return fmt.Errorf("opcua[%d].%w", i, err)
		}
	}
	return nil
}

// Validate names the field and the value that are wrong. It allows an empty Trust, which matches no certificate.
func (s *Server) Validate() error {
	switch _, err := s.address(); {
	case s.Name == "" || len(s.Name) > nameBytesMax || s.Name != payload.CleanText(s.Name) ||
		strings.ContainsAny(s.Name, "+#"):
		return fmt.Errorf("name: %q: must be 1 to %d bytes of text without + or #", s.Name, nameBytesMax)
	case err != nil:
		return err
	case s.Points == "":
		return errors.New("points: must name the CSV file of a point list")
	case len(s.Zone) > payload.NameBytesMax:
		return fmt.Errorf("zone: must be at most %d bytes long", payload.NameBytesMax)
	case s.QueueSize != 0 && (s.QueueSize < 2 || s.QueueSize > queueMax):
		return fmt.Errorf("queueSize: %d: must be from 2 to %d", s.QueueSize, queueMax)
	case s.Timestamp != "" && s.Timestamp != timestampSource && s.Timestamp != timestampServer:
		return fmt.Errorf("timestamp: %q: must be source or server", s.Timestamp)
	case s.Poll && (s.Sampling != 0 || s.QueueSize != 0):
		return errors.New("poll: cannot be combined with sampling or queueSize, which apply to subscriptions")
	}
	longest := publishingMax
	if s.Poll {
		longest = durationMax
	}
	return cmp.Or(s.validateSecurity(),
		checkDuration("interval", s.Interval, intervalMin, longest),
		checkDuration("sampling", s.Sampling, samplingMin, durationMax),
		checkDuration("heartbeat", s.Heartbeat, time.Second, durationMax),
		checkDuration("timeout", s.Timeout, 100*time.Millisecond, time.Minute),
		checkDuration("channelLifetime", s.ChannelLifetime, lifetimeMin, durationMax))
}

func (s *Server) validateSecurity() error {
	known := slices.Concat(policies, deprecatedPolicies)
	switch fingerprint, pinned := s.fingerprint(); {
	case !slices.Contains([]string{"", securityEncrypt, securitySign, securityNone}, s.Security):
		return fmt.Errorf("security: %q: must be encrypt, sign or none", s.Security)
	case s.Policy != "" && !slices.Contains(known, s.Policy):
		return fmt.Errorf("policy: %q: must be one of %s", s.Policy, strings.Join(known, ", "))
	case s.Security == securityNone && s.Policy+s.Cert != "":
		return errors.New("security: none cannot be combined with policy or cert")
	case s.Trust != "" && !s.verifies():
		return errors.New("trust: has no effect with security: none and no user; remove one of the two settings")
	case pinned && (len(fingerprint) != 64 || strings.Trim(fingerprint, "0123456789abcdef") != ""):
		return fmt.Errorf("trust: %q: a fingerprint must have 64 hexadecimal digits", s.Trust)
	case (s.Cert == "") != (s.Key == ""):
		return errors.New("cert: cert and key must be set together")
	case s.User == "" && s.PasswordFile != "":
		return errors.New("user: is required with a password")
	}
	return nil
}

func checkDuration(setting string, d, least, most time.Duration) error {
	if d != 0 && (d < least || d > most) {
		return fmt.Errorf("%s: %v: must be from %v to %v", setting, d, least, most)
	}
	return nil
}

// verifies reports whether the client relies on the server's certificate, for the channel or for a password.
func (s *Server) verifies() bool { return s.Security != securityNone || s.User != "" }

// fingerprint returns the pinned fingerprint in lower case, without the colons that OpenSSL prints.
func (s *Server) fingerprint() (string, bool) {
	digits, ok := strings.CutPrefix(strings.ToLower(s.Trust), "sha256:")
	return strings.ReplaceAll(digits, ":", ""), ok
}

func (s *Server) address() (string, error) {
	u, err := url.Parse(s.URL)
	if err == nil && u.User != nil {
		return "", errors.New("url: must not contain credentials: use user and passwordFile")
	}
	if err != nil || u.Scheme != "opc.tcp" || u.Hostname() == "" {
		return "", fmt.Errorf("url: %q: must be opc.tcp://HOST:PORT", s.URL)
	}
	return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "4840")), nil
}
