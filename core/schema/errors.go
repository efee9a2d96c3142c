package schema

import "fmt"

// Error codes of Confluent's REST API. The first three digits of a code are its HTTP status.
const (
	Forbidden             = 40301
	SubjectNotFound       = 40401
	VersionNotFound       = 40402
	SchemaNotFound        = 40403
	SubjectSoftDeleted    = 40404
	SubjectNotSoftDeleted = 40405
	VersionSoftDeleted    = 40406
	VersionNotSoftDeleted = 40407
	CompatibilityNotSet   = 40408
	ModeNotSet            = 40409
	Incompatible          = 409
	InvalidSchema         = 42201
	InvalidVersion        = 42202
	InvalidCompatibility  = 42203
	InvalidMode           = 42204
	NotPermitted          = 42205
	StillReferenced       = 42206
	InvalidSubject        = 42208
	TooLarge              = 42209
	InvalidRuleSet        = 42210
	Internal              = 500
	// Unavailable means that the request may or may not have been carried out, and can be repeated.
	Unavailable = 50301
)

// Error is a rejected request. Where clients are known to compare Confluent's message, Message begins with it.
type Error struct {
	Code    int    `json:"error_code"`
	Message string `json:"message"`
}

// Errorf returns an Error.
func Errorf(code int, format string, args ...any) *Error {
	return &Error{code, fmt.Sprintf(format, args...)}
}

func (e *Error) Error() string { return e.Message }

// Status returns the HTTP status.
func (e *Error) Status() int {
	if e.Code >= 10_000 {
		return e.Code / 100
	}
	return e.Code
}

// NoSubject returns the error for a subject without versions.
func NoSubject(subject string) *Error {
	return Errorf(SubjectNotFound, "Subject '%s' not found.", subject)
}
