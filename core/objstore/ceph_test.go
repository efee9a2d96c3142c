package objstore

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"sluice/core/objstore/objstoretest"
)

// ifMatch imitates a store by what it makes of the header If-Match. The empty string stands for no condition.
func ifMatch(interpret func(header string) string) quirk {
	return func(_ http.ResponseWriter, r *http.Request) bool {
		if header := r.Header.Get("If-Match"); header != "" {
			r.Header.Set("If-Match", interpret(header))
		}
		return false
	}
}

func TestSwapFindsTheFormOfETags(t *testing.T) {
	t.Parallel()
	only := func(quoted bool, otherwise string) quirk {
		return ifMatch(func(header string) string {
			if strings.HasPrefix(header, `"`) != quoted {
				return otherwise
			}
			return `"` + strings.Trim(header, `"`) + `"`
		})
	}
	for name, q := range map[string]quirk{
		"Ceph 16": only(false, `"other"`), "only quoted": only(true, `"other"`), "ignores bare ones": only(true, ""),
	} {
		t.Run(name, func(t *testing.T) {
			checkSwap(t, q.open(t))
			s := q.open(t) // as tiered storage, without CheckSwap
			must(t, s.Swap(t.Context(), "file", []byte("1"), ""))
			if err := s.Swap(t.Context(), "file", []byte("2"), Version(Sum(nil))); !errors.Is(err, ErrConflict) {
				t.Errorf("a swap with a wrong version returned %v", err)
			}
			_, version, err := s.Load(t.Context(), "file")
			must(t, errors.Join(err, s.Swap(t.Context(), "file", []byte("3"), version)))
		})
	}
}

func TestCheckSwapRejectsStoresWithWrongConditions(t *testing.T) {
	t.Parallel()
	for name, q := range map[string]quirk{
		"rejects all": ifMatch(func(string) string { return `"other"` }),
		"accepts all": ifMatch(func(string) string { return "" }),
		"rejects quoted ETags and ignores bare ones": ifMatch(func(header string) string {
			if strings.HasPrefix(header, `"`) {
				return `"other"`
			}
			return ""
		}),
		"not implemented": func(w http.ResponseWriter, r *http.Request) bool {
			return r.Method == http.MethodPut && reject(w, http.StatusNotImplemented, "NotImplemented")
		},
	} {
		err := q.open(t).CheckSwap(t.Context(), "probe")
		if !errors.Is(err, ErrNoConditions) || !strings.Contains(Hint(err), "use a directory") {
			t.Errorf("%s: the check returned %v", name, err)
		}
	}
}

// Ceph 16 responds like this.
func TestMultipartUploadWithoutAnETag(t *testing.T) {
	t.Parallel()
	for _, completes := range []bool{true, false} {
		fake := objstoretest.Handler(t)
		s := quirk(func(w http.ResponseWriter, r *http.Request) bool {
			if r.Method != http.MethodPost || !r.URL.Query().Has("uploadId") {
				fake.ServeHTTP(w, r)
				return true
			}
			if completes {
				fake.ServeHTTP(httptest.NewRecorder(), r)
			}
			_, _ = fmt.Fprint(w, "<CompleteMultipartUploadResult><Bucket>backups</Bucket><ETag></ETag>"+
				"</CompleteMultipartUploadResult>")
			return true
		}).open(t)
		_, err := s.Upload(t.Context(), "segment", bytes.NewReader(make([]byte, partBytes+1)))
		if (err == nil) != completes {
			t.Errorf("an upload that the store completes (%t) returned %v", completes, err)
		}
	}
}
