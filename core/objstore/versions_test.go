package objstore

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
)

func TestOldVersionsAreCounted(t *testing.T) {
	var denied atomic.Bool
	var listings atomic.Int32
	endpoint := quirk(func(w http.ResponseWriter, r *http.Request) bool {
		if !r.URL.Query().Has("versions") {
			return false
		}
		listings.Add(1)
		return denied.Load() && reject(w, http.StatusForbidden, "AccessDenied")
	}).serve(t)
	s, neighbour := open(t, "s3://backups/city", keys(endpoint)), open(t, "s3://backups/city-2", keys(endpoint))
	b := s.backend.(*s3)
	upload := func(to *Store, name string, size int) {
		_, err := to.Upload(t.Context(), name, strings.NewReader(strings.Repeat("x", size)))
		must(t, err)
	}
	upload(s, "early", 1000)
	b.countOldVersions(t.Context())
	if listings.Load() != 0 {
		t.Error("a bucket without versioning was listed")
	}

	must(t, b.client.EnableVersioning(t.Context(), b.bucket))
	for _, size := range []int{1, 20, 300} {
		upload(s, "replaced", size)
		upload(neighbour, "replaced", size)
	}
	upload(s, "removed", 4000)
	must(t, s.Remove(t.Context(), "removed"))
	b.countOldVersions(t.Context())
	if bytes, problem := s.OldVersions(); bytes != 4021 || problem != "" {
		t.Errorf("the old versions have %d bytes, want 4021: %s", bytes, problem)
	}

	denied.Store(true)
	b.countOldVersions(t.Context())
	if _, problem := s.OldVersions(); !strings.Contains(problem, "s3:ListBucketVersions") {
		t.Errorf("without the permission, the problem is %q", problem)
	}
}
