package objstore

import (
	"bytes"
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"sluice/core/objstore/objstoretest"
)

// quirk imitates a store's deviation. It returns true if it has responded; otherwise the fake store does.
type quirk func(w http.ResponseWriter, r *http.Request) bool

func (q quirk) handler(t *testing.T) http.Handler {
	fake := objstoretest.Handler(t)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !q(w, r) {
			fake.ServeHTTP(w, r)
		}
	})
}

func keys(endpoint string) map[string]string {
	return map[string]string{"AWS_ENDPOINT_URL": endpoint, "AWS_ACCESS_KEY_ID": "k", "AWS_SECRET_ACCESS_KEY": "s"}
}

func (q quirk) serve(t *testing.T) string {
	server := httptest.NewServer(q.handler(t))
	t.Cleanup(server.Close)
	return server.URL
}

func (q quirk) open(t *testing.T) *Store { return open(t, "s3://backups", keys(q.serve(t))) }

func reject(w http.ResponseWriter, status int, code string) bool {
	w.WriteHeader(status)
	_, _ = fmt.Fprintf(w, "<Error><Code>%s</Code><Message>rejected</Message></Error>", code)
	return true
}

func setQuery(r *http.Request, key, value string) {
	query := r.URL.Query()
	query.Set(key, value)
	r.URL.RawQuery = query.Encode()
}

func isListing(r *http.Request) bool { return r.URL.Query().Has("prefix") }

// roundTrip writes, lists and reads five objects.
func roundTrip(t *testing.T, s *Store) {
	t.Helper()
	var want []string
	for i := range 5 {
		name, err := s.Put(t.Context(), fmt.Sprint("a b/", i), []byte("readings"))
		must(t, err)
		want = append(want, name)
	}
	if got := names(t, s, ""); !slices.Equal(got, want) {
		t.Errorf("listed %v, want %v", got, want)
	}
	_, err := s.Get(t.Context(), want[0])
	must(t, err)
}

func TestStoresThatWork(t *testing.T) {
	t.Parallel()
	everyOther := func(q quirk) quirk {
		var calls atomic.Int64
		return func(w http.ResponseWriter, r *http.Request) bool {
			if isListing(r) {
				setQuery(r, "max-keys", "2")
			}
			return calls.Add(1)%2 == 0 && q(w, r)
		}
	}
	var cut atomic.Bool
	for name, q := range map[string]quirk{
		"slow down": everyOther(func(w http.ResponseWriter, _ *http.Request) bool {
			return reject(w, http.StatusServiceUnavailable, "SlowDown")
		}),
		"stalled link": everyOther(func(w http.ResponseWriter, _ *http.Request) bool {
			return reject(w, http.StatusBadRequest, "RequestTimeout")
		}),
		"download breaks off": func(w http.ResponseWriter, r *http.Request) bool {
			if r.Method != http.MethodGet || isListing(r) || cut.Swap(true) {
				return false
			}
			w.Header().Set("Content-Length", "8")
			_, _ = w.Write([]byte("read"))
			return true
		},
		"object lock, no trailers": func(w http.ResponseWriter, r *http.Request) bool {
			return r.Method == http.MethodPut &&
				(r.Header.Get("Content-MD5") == "" || len(r.Header.Get("X-Amz-Content-Sha256")) != 64) &&
				reject(w, http.StatusBadRequest, "InvalidRequest")
		},
		"only ListObjects version 1": func(w http.ResponseWriter, r *http.Request) bool {
			if r.URL.Query().Has("list-type") {
				_, _ = fmt.Fprint(w, "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>")
				return true
			}
			return false
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			roundTrip(t, q.open(t))
		})
	}
}

func TestMD5IsOmittedUntilTheStoreRequiresIt(t *testing.T) {
	t.Parallel()
	for locked, want := range map[bool]int64{false: 5, true: 1} {
		var omitted atomic.Int64
		s := quirk(func(w http.ResponseWriter, r *http.Request) bool {
			if r.Method != http.MethodPut || r.Header.Get("Content-MD5") != "" {
				return false
			}
			omitted.Add(1)
			return locked && reject(w, http.StatusBadRequest, "InvalidRequest")
		}).open(t)
		s.OmitMD5()
		if roundTrip(t, s); omitted.Load() != want {
			t.Errorf("Object Lock %t: %d writes without MD5, want %d", locked, omitted.Load(), want)
		}
	}
}

func TestStoresThatFail(t *testing.T) {
	t.Parallel()
	respond := func(status int, header, value, body string) quirk {
		return func(w http.ResponseWriter, _ *http.Request) bool {
			w.Header().Set(header, value)
			w.WriteHeader(status)
			_, _ = fmt.Fprint(w, body)
			return true
		}
	}
	const truncated = "<ListBucketResult><Contents><Key>a</Key></Contents><IsTruncated>true</IsTruncated>" +
		"</ListBucketResult>"
	for name, c := range map[string]struct {
		quirk           quirk
		put, list, hint string
	}{
		"web page": {respond(200, "Content-Type", "text/html", "<html><body>Sign in</body></html>"),
			"not an S3 store", "not an S3 store", "check AWS_ENDPOINT_URL"},
		"truncated listing": {respond(200, "Content-Type", "text/xml", truncated),
			"has no ETag", "only part of the list of objects", "check AWS_ENDPOINT_URL"},
		"other region": {respond(301, "X-Amz-Bucket-Region", "eu-north-1", ""),
			"in the region eu-north-1", "in the region eu-north-1", "set AWS_REGION=eu-north-1"},
		"redirect": {respond(307, "Location", "/elsewhere", ""), "status 307", "status 307", "check the bucket name"},
		"down":     {respond(503, "Server", "proxy", "<h1>down"), "status 503", "status 503", "the store is unavailable"},
		"no bucket": {respond(404, "Server", "s3", "<Error><Code>NoSuchBucket</Code></Error>"),
			"NoSuchBucket", "NoSuchBucket", "check the bucket name"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := c.quirk.open(t)
			_, err := s.Put(t.Context(), "a", []byte("x"))
			wantError(t, err, c.put)
			if hint := Hint(err); !strings.HasPrefix(hint, c.hint) || errors.Is(err, fs.ErrNotExist) {
				t.Errorf("%v has the hint %q, want %q", err, hint, c.hint)
			}
			_, err = s.List(t.Context(), "")
			wantError(t, err, c.list)
		})
	}
}

func TestNoPermissionToDelete(t *testing.T) {
	t.Parallel()
	s := quirk(func(w http.ResponseWriter, r *http.Request) bool {
		return r.Method == http.MethodDelete && reject(w, http.StatusForbidden, "AccessDenied")
	}).open(t)
	roundTrip(t, s)
	_, err := s.Upload(t.Context(), "large", bytes.NewReader(make([]byte, partBytes+1)))
	must(t, err)
	if err := s.Remove(t.Context(), "large"); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("got %v, want a permission error", err)
	}
}

func TestRangeIgnored(t *testing.T) {
	t.Parallel()
	s := quirk(func(_ http.ResponseWriter, r *http.Request) bool { r.Header.Del("Range"); return false }).open(t)
	_, err := s.Upload(t.Context(), "a", strings.NewReader("0123"))
	must(t, err)
	_, err = s.ReadAt(t.Context(), "a", make([]byte, 1), 2)
	wantError(t, err, "ignored the Range header")
}

// TestAddresses connects every host name to a server on loopback, which accepts one form of URL.
func TestAddresses(t *testing.T) {
	for _, c := range []struct{ endpoint, style, host, path string }{
		{"http://store.test:9000", "", "store.test:9000", "/backups/"},
		{"http://store.test:9000", "", "backups.store.test:9000", "/"},
		{"http://store.test", "virtual", "backups.store.test", "/"},
		{"http://store.test/storage/v1/s3/", "path", "store.test", "/storage/v1/s3/backups/"},
		{"http://s3.xx-new-9.amazonaws.com", "", "s3.xx-new-9.amazonaws.com", "/backups/"},
	} {
		server := httptest.NewServer(quirk(func(w http.ResponseWriter, r *http.Request) bool {
			key, ok := strings.CutPrefix(r.URL.Path, c.path)
			if !ok || r.Host != c.host {
				return reject(w, http.StatusForbidden, "SecondLevelDomainForbidden")
			}
			r.URL.Path = "/backups/" + key
			return false
		}).handler(t))
		env := keys(c.endpoint)
		env["AWS_S3_ADDRESSING_STYLE"], env["AWS_REGION"] = c.style, "xx-new-9"
		standard := http.DefaultTransport
		http.DefaultTransport = &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
			return net.Dial("tcp", server.Listener.Addr().String())
		}}
		s := open(t, "s3://backups", env)
		http.DefaultTransport = standard
		if _, err := s.Size(t.Context(), "missing"); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%+v: a missing file gives %v", c, err)
		}
		roundTrip(t, s)
		server.Close()
	}
}

// A bucket cannot be a subdomain of an IP address, so the store's demand is reported with the fix.
func TestVirtualHostStoreAtAnIPAddress(t *testing.T) {
	t.Parallel()
	s := quirk(func(w http.ResponseWriter, _ *http.Request) bool {
		return reject(w, http.StatusForbidden, "SecondLevelDomainForbidden")
	}).open(t)
	_, err := s.List(t.Context(), "states")
	wantError(t, err, "SecondLevelDomainForbidden")
	if !strings.Contains(Hint(err), "host name, not an IP address") {
		t.Errorf("the hint is %q", Hint(err))
	}
}

func TestCustomCA(t *testing.T) {
	t.Parallel()
	server := httptest.NewTLSServer(objstoretest.Handler(t))
	defer server.Close()
	env := keys(server.URL)
	_, err := open(t, "s3://backups", env).List(t.Context(), "")
	if !strings.Contains(Hint(err), "AWS_CA_BUNDLE") {
		t.Errorf("an unknown CA gives %v with the hint %q", err, Hint(err))
	}
	env["AWS_CA_BUNDLE"] = filepath.Join(t.TempDir(), "ca.pem")
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	must(t, os.WriteFile(env["AWS_CA_BUNDLE"], ca, 0o600))
	roundTrip(t, open(t, "s3://backups", env))
}
