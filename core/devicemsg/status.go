package devicemsg

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"
	"time"
	"unicode/utf8"
)

// State is how far a command has come.
type State string

// The states of a command.
const (
	Queued    State = "queued"     // in the command topic; no gateway writes this state
	AtGateway State = "at-gateway" // on the gateway's disk
	Delivered State = "delivered"  // the device acknowledged its receipt
	Succeeded State = "succeeded"  // the device responded
	Failed    State = "failed"     // the device responded with a failure
	Expired   State = "expired"    // never sent
	Cancelled State = "cancelled"  // never sent
	Refused   State = "refused"    // never sent: malformed, not permitted, or the queue was full
	Unknown   State = "unknown"    // possibly sent, and not confirmed
)

// Status is a record of the topic of command states. Its key is the ID.
type Status struct {
	ID      string `json:"id"`
	Device  string `json:"device,omitempty"`
	Gateway string `json:"gateway"`
	State   State  `json:"state"`
	// Final is true once the gateway has finished with the command. A late response can still follow.
	Final    bool      `json:"final"`
	Time     time.Time `json:"time"`
	Reason   string    `json:"reason,omitempty"`
	Attempts int       `json:"attempts,omitempty"` // how often the gateway has sent the command
	Response []byte    `json:"-"`
}

type statusFields Status // without the methods

type statusJSON struct {
	statusFields
	Response       string `json:"response,omitempty"`
	ResponseBase64 []byte `json:"response_base64,omitempty"`
}

// Encode returns the value of the status's record.
func (s Status) Encode() []byte {
	j := statusJSON{statusFields: statusFields(s)}
	if utf8.Valid(s.Response) {
		j.Response = string(s.Response)
	} else {
		j.ResponseBase64 = s.Response
	}
	return marshal(j)
}

// MarshalJSON writes the response as text if it is UTF-8, and in base64 otherwise.
func (s Status) MarshalJSON() ([]byte, error) { return s.Encode(), nil }

// UnmarshalJSON reads what MarshalJSON wrote.
func (s *Status) UnmarshalJSON(value []byte) error {
	var j statusJSON
	if err := json.Unmarshal(value, &j); err != nil {
		return err
	}
	*s = Status(j.statusFields)
	if s.Response = j.ResponseBase64; j.Response != "" {
		s.Response = []byte(j.Response)
	}
	return nil
}

// ParseStatus decodes a record. It ignores fields that it does not know.
func ParseStatus(value []byte) (Status, error) {
	var s Status
	if s.UnmarshalJSON(value) != nil || s.ID == "" || s.State == "" {
		return Status{}, errors.New("the record is not a command status: it must be a JSON object with id and state")
	}
	return s, nil
}

// rank orders statuses by how much they prove. Evidence that a command was sent outranks the claim that it was not,
// which a second gateway or a restored one can make. A response outranks everything.
func (s Status) rank() int {
	switch s.State {
	case Succeeded, Failed:
		return 6
	case Delivered:
		if s.Final {
			return 5
		}
		return 3
	case Unknown:
		return 4
	case Expired, Cancelled, Refused:
		return 2
	case AtGateway:
		return 1
	}
	return 0
}

// Progress is what the statuses of one command add up to. Statuses may be added more than once.
type Progress struct {
	Status
	// SentBy lists the gateways that sent the command to the device. With more than one, the device may have executed
	// the command twice.
	SentBy []string
}

// Add folds in a status.
func (p *Progress) Add(s Status) {
	if s.Attempts > 0 && !slices.Contains(p.SentBy, s.Gateway) {
		p.SentBy = append(p.SentBy, s.Gateway)
	}
	// A command that ended unsent at one gateway may have been sent again, with the same id, through another.
	elsewhere := s.Gateway != p.Gateway && s.rank() <= 2 && p.rank() <= 2
	switch {
	case elsewhere && s.Final && !p.Final && p.State != "":
	case elsewhere, s.rank() >= p.rank(), p.State == Refused: // a refused id may be used again
		p.Status = s
	}
}

// reportWithin is how long a gateway may take to report the end of a command before readers stop waiting for it.
const reportWithin = time.Minute

// At returns the status to show at a time. A command must end even if its gateway is gone, so after the expiry At
// supplies a final state. The gateway's own report replaces it if one arrives later.
func (p Progress) At(c Command, now time.Time) Status {
	s := p.Status
	s.ID, s.Device = cmp.Or(s.ID, c.ID), cmp.Or(s.Device, c.Device)
	overdue := c.Expires.Add(c.Timeout + reportWithin)
	switch {
	case s.Final:
	case s.State == "" && now.Before(c.Expires):
		s.State = Queued
	case s.State == "":
		s.State, s.Final, s.Time, s.Reason = Expired, true, c.Expires, "the gateway never collected the command"
	case now.After(overdue):
		s.State, s.Final, s.Time, s.Reason = Unknown, true, overdue, "the gateway has not reported the outcome"
	}
	return s
}
