package objstore

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
)

var errNotS3 = errors.New("the endpoint is not an S3 store")

// permanentError is an error that retrying cannot fix.
type permanentError struct{ error }

func (e permanentError) Unwrap() error { return e.error }

// S3Error is an error response of an S3 store.
type S3Error struct {
	Status  int
	Code    string // such as AccessDenied or NoSuchBucket
	Message string
	Region  string // the bucket's region, if the response names it
}

func (r *S3Error) Error() string {
	text := fmt.Sprintf("the S3 store returned HTTP status %d", r.Status)
	if r.Code != "" {
		text = strings.TrimSuffix(fmt.Sprintf("the S3 store returned %s: %s", r.Code, r.Message), ": ")
	}
	if r.wrongRegion() {
		text += fmt.Sprintf(" (the bucket is in the region %s)", r.Region)
	}
	return text
}

func (r *S3Error) wrongRegion() bool {
	return r.Region != "" && (r.Status/100 == 3 || r.Code == minio.AuthorizationHeaderMalformed)
}

// Is maps a missing object to fs.ErrNotExist, and a denied operation to fs.ErrPermission.
func (r *S3Error) Is(target error) bool {
	return target == fs.ErrNotExist && r.Status == http.StatusNotFound && r.Code != minio.NoSuchBucket ||
		target == fs.ErrPermission && r.Code == minio.AccessDenied
}

// translate converts an error response of the client to an S3Error.
func translate(err error) error {
	response, ok := errors.AsType[minio.ErrorResponse](err)
	if !ok {
		return err
	}
	out := &S3Error{Status: response.StatusCode, Code: response.Code, Message: response.Message, Region: response.Region}
	if strings.HasPrefix(out.Code, fmt.Sprint(out.Status)) { // no XML: the status line, with a proxy's page as message
		out.Code, out.Message = "", ""
	}
	return out
}

// retriable reports whether the same request may succeed later.
func retriable(err error) bool {
	if r, ok := errors.AsType[*S3Error](err); ok {
		// RequestTimeout (a stalled link) and BadDigest (corruption in transit) come with status 400. InternalError can
		// come with status 200 when a multipart upload completes.
		return r.Status >= 500 && r.Status != http.StatusNotImplemented || r.Status == http.StatusTooManyRequests ||
			r.Status == http.StatusRequestTimeout ||
			slices.Contains([]string{"RequestTimeout", "BadDigest", minio.InternalError}, r.Code)
	}
	_, permanent := errors.AsType[permanentError](err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	return !permanent && !untrusted && !errors.Is(err, errNotS3)
}

// demandsVirtualHost reports whether a store rejected a request for its path-style URL.
func demandsVirtualHost(err error) bool {
	r, ok := errors.AsType[*S3Error](err)
	return ok && slices.Contains([]string{
		"SecondLevelDomainForbidden", // Alibaba Cloud OSS
		"PathStyleDomainForbidden",   // Tencent COS
		"VirtualHostDomainRequired",  // Huawei OBS
	}, r.Code)
}

// Hint returns the fix for an error of an S3 store, or the empty string if it has none.
func Hint(err error) string {
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok && errors.As(err, new(transportError)) {
		return "set AWS_CA_BUNDLE to the store's CA certificate, and check AWS_ENDPOINT_URL and this host's clock"
	}
	r, ok := errors.AsType[*S3Error](err)
	switch {
	case errors.Is(err, errNotS3) || errors.As(err, new(transportError)):
		return "check AWS_ENDPOINT_URL and any proxy on the way to the store"
	case errors.Is(err, ErrNoConditions):
		return "use a directory, or a store with conditional writes; the S3 APIs of Google Cloud Storage and " +
			"Backblaze B2 lack them. For another store, check its version, and that no proxy changes ETags"
	case !ok:
		return ""
	case r.wrongRegion():
		return "set AWS_REGION=" + r.Region
	case demandsVirtualHost(err):
		return "use the store's host name, not an IP address, in AWS_ENDPOINT_URL, " +
			"and set AWS_S3_ADDRESSING_STYLE=virtual"
	case r.Code == "RequestTimeTooSkewed":
		return "correct this host's clock"
	case r.Code == minio.AccessDenied:
		return "check the permissions of the credentials on the bucket"
	case r.Status == http.StatusUnauthorized || r.Status == http.StatusForbidden || r.Code == "ExpiredToken":
		return "check the credentials (AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, profile or role) and AWS_REGION"
	case retriable(r):
		return "the store is unavailable or overloaded; try again later"
	}
	return "check the bucket name, AWS_ENDPOINT_URL and AWS_REGION"
}
