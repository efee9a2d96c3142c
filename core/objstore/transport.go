package objstore

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
	"github.com/minio/minio-go/v7/pkg/signer"
)

// requestTimeout limits one request with its body. Objects usually have up to 16 MiB, which takes two minutes at
// 1 Mbit/s.
const requestTimeout = 10 * time.Minute

// transport sends the client's requests to exactly the configured endpoint, and checks that an S3 store responds.
type transport struct {
	base           *http.Transport
	endpoint       *url.URL
	bucket, region string
	credentials    *credentials.Credentials
}

// transportError is a failure to reach the store.
type transportError struct{ error }

func (e transportError) Unwrap() error { return e.error }

func (t *transport) RoundTrip(req *http.Request) (*http.Response, error) {
	req, err := t.address(req)
	if err != nil {
		return nil, err
	}
	// A signature is valid for one URL only, so redirects are reported as errors.
	client := http.Client{Transport: t.base, Timeout: requestTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	resp, err := client.Do(req)
	if failure, ok := errors.AsType[*url.Error](err); ok {
		err = failure.Err // the caller adds the URL
	}
	if err != nil {
		return nil, transportError{err}
	}
	if resp.StatusCode/100 != 2 {
		return resp, nil
	}
	isObject := resp.Header.Get("ETag") != "" && req.URL.RawQuery == ""
	if strings.HasPrefix(resp.Header.Get("Content-Type"), "text/html") && resp.ContentLength != 0 && !isObject {
		_ = resp.Body.Close()
		return nil, fmt.Errorf("%w: received a web page instead of an S3 response", errNotS3)
	}
	// The client insists on two details that some stores omit and that do not matter here.
	if req.Method == http.MethodDelete {
		resp.StatusCode = http.StatusNoContent
	}
	if resp.Header.Get("Last-Modified") == "" {
		resp.Header.Set("Last-Modified", time.Unix(0, 0).UTC().Format(http.TimeFormat))
	}
	return resp, nil
}

// bareETag is the key of a context value that makes the transport send If-Match without the client's quotes.
type bareETag struct{}

// address corrects the URL of a request and signs it again where the client deviates from the endpoint. The client does
// not support endpoints with a path, and replaces AWS host names from a table that lacks newer regions.
func (t *transport) address(req *http.Request) (*http.Request, error) {
	bucket := ""
	if req.URL.Hostname() != t.endpoint.Hostname() && strings.HasPrefix(req.URL.Host, t.bucket+".") {
		bucket = t.bucket + "."
	}
	base := strings.TrimSuffix(t.endpoint.Path, "/")
	bare := req.Context().Value(bareETag{}) != nil
	if base == "" && req.URL.Hostname() == bucket+t.endpoint.Hostname() && !bare {
		return req, nil
	}
	v, err := t.credentials.GetWithContext(&credentials.CredContext{Context: req.Context()})
	if err != nil {
		return nil, err
	}
	req = req.Clone(req.Context())
	if bare {
		req.Header.Set("If-Match", strings.Trim(req.Header.Get("If-Match"), `"`))
	}
	req.URL.Host, req.URL.Path = bucket+t.endpoint.Host, base+req.URL.Path
	req.Host, req.URL.RawPath = req.URL.Host, s3utils.EncodePath(req.URL.Path)
	return signer.SignV4(*req, v.AccessKeyID, v.SecretAccessKey, v.SessionToken, t.region), nil
}
