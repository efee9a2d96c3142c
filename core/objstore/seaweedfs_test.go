package objstore

import (
	"errors"
	"io/fs"
	"maps"
	"testing"

	"github.com/minio/minio-go/v7"
)

// checkSeaweedFS checks what needs a store that verifies signatures and permissions and has Object Lock.
func checkSeaweedFS(t *testing.T, location string, env map[string]string) {
	ctx, admin := t.Context(), open(t, location, env)
	name, err := admin.Put(ctx, "kept", []byte("x"))
	must(t, err)
	other := maps.Clone(env)
	other["AWS_ACCESS_KEY_ID"] = "reader"
	if err := open(t, location, other).Remove(ctx, name); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("removing without permission gives %v", err)
	}
	other["AWS_SECRET_ACCESS_KEY"] = "wrong"
	_, err = open(t, location, other).Get(ctx, name)
	wantError(t, err, "SignatureDoesNotMatch")

	client := admin.backend.(*s3).client
	must(t, client.MakeBucket(ctx, "locked", minio.MakeBucketOptions{ObjectLocking: true}))
	must(t, client.SetObjectLockConfig(ctx, "locked", new(minio.Compliance), new(uint(1)), new(minio.Days)))
	locked := open(t, "s3://locked", env)
	name, err = locked.Put(ctx, "a", []byte("x"))
	must(t, err)
	mode, _, err := client.GetObjectRetention(ctx, "locked", name, "")
	if err != nil || *mode != minio.Compliance {
		t.Errorf("the object's retention is %v, %v", mode, err)
	}
	if err := locked.Remove(ctx, name); err != nil && !errors.Is(err, fs.ErrPermission) {
		t.Errorf("removing a locked object gives %v", err)
	}
}
