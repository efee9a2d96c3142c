package identity

import (
	"crypto/x509"
	"testing"
	"time"
)

func TestValidationTime(t *testing.T) {
	year := func(n int) time.Time { return time.Date(n, 1, 1, 0, 0, 0, 0, time.UTC) }
	valid := func(from, to int) *x509.Certificate {
		return &x509.Certificate{NotBefore: year(from), NotAfter: year(to)}
	}
	for name, c := range map[string]struct {
		own       *x509.Certificate
		now, want int
	}{
		"a right clock":         {valid(2027, 2029), 2028, 2028},
		"behind":                {valid(2027, 2029), 1970, 2026},
		"ahead, while joining":  {nil, 2036, 2026},
		"ahead, while renewing": {valid(2027, 2029), 2036, 2027},
		"the node's expired before its own began": {valid(2031, 2032), 2036, 2031},
		"only the node's has expired":             {valid(2029, 2032), 2031, 2031},
	} {
		if got := validationTime(year(c.now), valid(2026, 2030), c.own); got.Year() != c.want {
			t.Errorf("%s: got %v, want %d", name, got, c.want)
		}
	}
}
