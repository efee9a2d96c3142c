// Package objstoretest provides S3 stores for tests.
package objstoretest

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

// Bucket is the name of the fake's only bucket.
const Bucket = "backups"

// Handler returns an in-memory S3 store with an empty bucket. It verifies Content-MD5, but not signatures.
func Handler(t testing.TB) http.Handler {
	t.Helper()
	backend := s3mem.New()
	if err := backend.CreateBucket(Bucket); err != nil {
		t.Fatal(err)
	}
	return gofakes3.New(backend).Server()
}

// FakeS3 serves Handler on loopback until the test ends, and returns the arguments for objstore.Open.
func FakeS3(t testing.TB) (location string, env map[string]string) {
	t.Helper()
	server := httptest.NewServer(Handler(t))
	t.Cleanup(server.Close)
	return "s3://" + Bucket, map[string]string{"AWS_ENDPOINT_URL": server.URL, "AWS_ACCESS_KEY_ID": "backup",
		"AWS_SECRET_ACCESS_KEY": "secret"}
}
