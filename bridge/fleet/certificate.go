package fleet

import (
	"slices"
	"strings"
	"time"
)

// Certificate describes the certificate of a gateway that renews it by itself.
type Certificate struct {
	Expires time.Time `json:"expires"`
	Overdue time.Time `json:"overdue"` // when its renewal should long have happened
}

// expiryAlarm begins the alarm of an overdue certificate.
const expiryAlarm = "the gateway's certificate "

// Alarm returns "" unless the certificate is overdue. c may be nil.
func (c *Certificate) Alarm(now time.Time) string {
	if c == nil || now.Before(c.Overdue) {
		return ""
	}
	at := c.Expires.UTC().Format(time.RFC3339)
	if now.After(c.Expires) {
		return expiryAlarm + "expired at " + at + ": once the gateway is online, run `sluice gateways approve --expired`"
	}
	return expiryAlarm + "expires at " + at + " and has not been renewed: check the gateway's link"
}

// CheckCertificate brings the alarm about the certificate up to date. Readers of reports call it, because a gateway
// that is offline, or whose certificate has expired, cannot report that. It does not modify the previous Alarms.
func (r *Report) CheckCertificate(now time.Time) {
	if alarm := r.Certificate.Alarm(now); alarm != "" {
		r.Alarms = append([]string{alarm}, slices.DeleteFunc(slices.Clone(r.Alarms), func(other string) bool {
			return strings.HasPrefix(other, expiryAlarm+"expire")
		})...)
	}
}
