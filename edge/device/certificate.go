package device

import (
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"sluice/core/revocation"
)

// A nameRule finds a device's name in its certificate: where to look, and what to take of it.
type nameRule struct {
	values  func(*x509.Certificate) []string
	pattern *regexp.Regexp // nil: the whole value
}

// places are the parts of a certificate that can hold a device's name.
var places = map[string]func(*x509.Certificate) []string{
	"cn":      func(c *x509.Certificate) []string { return []string{c.Subject.CommonName} },
	"subject": func(c *x509.Certificate) []string { return []string{c.Subject.String()} },
	"serial":  func(c *x509.Certificate) []string { return []string{c.Subject.SerialNumber} },
	"dns":     func(c *x509.Certificate) []string { return c.DNSNames },
	"email":   func(c *x509.Certificate) []string { return c.EmailAddresses },
	"uri": func(c *x509.Certificate) (all []string) {
		for _, u := range c.URIs {
			all = append(all, u.String())
		}
		return all
	},
}

// parseNameRule reads a place, as dns, or a place and a regular expression, as dns:(.+)\.devices\.example.
func parseNameRule(text string) (r nameRule, err error) {
	place, pattern, more := strings.Cut(text, ":")
	if r.values = places[place]; r.values == nil {
		return r, fmt.Errorf("%q: must begin with a certificate field: cn, subject, serial, dns, uri or email", text)
	}
	if more {
		if r.pattern, err = regexp.Compile("^(?:" + pattern + ")$"); err != nil {
			return r, fmt.Errorf("%q: %w", text, err)
		}
	}
	return r, nil
}

// name is the first group of the expression, or all that it matches.
func (r nameRule) name(c *x509.Certificate) string {
	for _, value := range r.values(c) {
		if r.pattern == nil {
			if value != "" {
				return value
			}
			continue
		}
		if m := r.pattern.FindStringSubmatch(value); len(m) > 1 {
			return m[1]
		} else if m != nil {
			return m[0]
		}
	}
	return ""
}

// certificate is what is kept of one that a device has shown.
type certificate struct {
	name   string
	id     string
	listed revocation.Shown
	ours   bool // an authority of this gateway, or of another one of the fleet, has signed it
}

func (r *Registry) read(c *x509.Certificate, chains [][]*x509.Certificate) *certificate {
	out := &certificate{id: certificateID(c), listed: revocation.Of(c, chains)}
	if out.ours = r.isOwn(c.AuthorityKeyId) || r.isFleets(c); out.ours { // a gateway has written the name there
		out.name = c.Subject.CommonName
		return out
	}
	for _, rule := range r.names {
		if out.name = rule.name(c); out.name != "" {
			break
		}
	}
	return out
}

// certificateID is the key of who issued a certificate and its serial number, in hexadecimal digits.
func certificateID(c *x509.Certificate) string {
	return hex.EncodeToString(c.AuthorityKeyId) + "/" + c.SerialNumber.Text(16)
}

// isFleets says whether another gateway of the fleet has given the certificate to the device that it names: the fleet's topic has its fingerprint.
func (r *Registry) isFleets(c *x509.Certificate) bool {
	i := r.find(c.Subject.CommonName)
	return i != nil && i.source != fromFile && slices.Contains(i.Fingerprints, digestOf(c.Raw))
}
