package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/valyala/fasthttp"

	"sluice/core/admin"
	"sluice/core/rest"
)

// Failure is the answer to a call that failed.
type Failure struct {
	Error string `json:"error"`
	Code  string `json:"code,omitempty"` // Kafka's name of the error, where it has one
	Hint  string `json:"hint,omitempty"` // what to do about it
}

// Refusal is an error with an HTTP status of its own.
type Refusal struct {
	status     int
	text, hint string
}

// Refuse returns an error with a status.
func Refuse(status int, format string, args ...any) *Refusal {
	return &Refusal{status: status, text: fmt.Sprintf(format, args...)}
}

// Hinted returns the refusal with what to do about it.
func (r *Refusal) Hinted(text string) *Refusal { return &Refusal{r.status, r.text, text} }

func (r *Refusal) Error() string { return r.text }

// Status implements the interface by which package rest finds an error's status.
func (r *Refusal) Status() int { return r.status }

// Hint implements rest.Hinter.
func (r *Refusal) Hint() string { return r.hint }

// BodyError returns the error for a request body that encoding/json rejected.
func BodyError(err error) error {
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return Refuse(http.StatusBadRequest, "invalid request body: a JSON %s is not valid for the field %q",
			wrong.Value, wrong.Field).
			Hinted("see the types in " + Prefix + documentPath)
	}
	return Refuse(http.StatusBadRequest, "invalid request body: %s", strings.TrimPrefix(err.Error(), "json: "))
}

// statuses are those of Kafka's errors. Others that a client may try again are 503, and the rest 400.
var statuses = map[*kerr.Error]int{
	kerr.TopicAuthorizationFailed: http.StatusForbidden, kerr.GroupAuthorizationFailed: http.StatusForbidden, kerr.ClusterAuthorizationFailed: http.StatusForbidden,
	kerr.TransactionalIDAuthorizationFailed: http.StatusForbidden, kerr.UnknownTopicOrPartition: http.StatusNotFound, kerr.UnknownTopicID: http.StatusNotFound,
	kerr.GroupIDNotFound: http.StatusNotFound, kerr.ResourceNotFound: http.StatusNotFound, kerr.TransactionalIDNotFound: http.StatusNotFound,
	kerr.TopicAlreadyExists: http.StatusConflict, kerr.NonEmptyGroup: http.StatusConflict, kerr.DuplicateResource: http.StatusConflict, kerr.PolicyViolation: http.StatusConflict,
	kerr.UnknownMemberID: http.StatusConflict, kerr.RebalanceInProgress: http.StatusConflict, kerr.ConcurrentTransactions: http.StatusConflict,
	kerr.ThrottlingQuotaExceeded: http.StatusTooManyRequests, kerr.RequestTimedOut: http.StatusGatewayTimeout, kerr.UnknownServerError: http.StatusInternalServerError,
}

// statusOf chooses the HTTP status of an error.
func statusOf(err error) int {
	var own interface{ Status() int }
	var kafka *kerr.Error
	switch {
	case errors.As(err, &own):
		return own.Status()
	case errors.As(err, new(admin.InvalidError)):
		return http.StatusBadRequest
	case errors.As(err, new(admin.NotFoundError)):
		return http.StatusNotFound
	case errors.As(err, new(admin.ConflictError)):
		return http.StatusConflict
	case errors.As(err, &kafka):
		if status, ok := statuses[kafka]; ok {
			return status
		}
		if kafka.Retriable {
			return http.StatusServiceUnavailable
		}
		return http.StatusBadRequest
	case errors.Is(err, context.DeadlineExceeded):
		return http.StatusGatewayTimeout
	}
	return http.StatusInternalServerError
}

func (a *API) fail(ctx *fasthttp.RequestCtx, err error) {
	f := Failure{Error: strings.ReplaceAll(err.Error(), "\n", "; ")}
	var kafka *kerr.Error
	if errors.As(err, &kafka) {
		f.Code = kafka.Message
	}
	var hinter rest.Hinter
	if errors.As(err, &hinter) {
		f.Hint = hinter.Hint()
	}
	if f.Hint == "" && a.o.Hint != nil {
		f.Hint = a.o.Hint(err)
	}
	text, encoding := json.MarshalIndent(f, "", "  ")
	if encoding != nil {
		panic("BUG: encode an error response as JSON: " + encoding.Error())
	}
	ctx.ResetBody()
	ctx.SetStatusCode(statusOf(err))
	ctx.SetContentType("application/json")
	ctx.SetBody(append(text, '\n'))
}
