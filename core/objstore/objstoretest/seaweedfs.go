package objstoretest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"sluice/core/porttest"
	"sluice/core/wait"
)

// seaweedStartTimeout is generous, for a loaded machine.
const seaweedStartTimeout = 3 * time.Minute

const seaweedUsers = `{"identities": [
	{"name": "admin", "credentials": [{"accessKey": "admin", "secretKey": "s/+x"}], "actions": ["Admin"]},
	{"name": "reader", "credentials": [{"accessKey": "reader", "secretKey": "s/+x"}], "actions": ["Read", "List"]}]}`

// SeaweedFS is like FakeS3, but runs a SeaweedFS server, or skips the test. Besides admin, it has the user reader.
func SeaweedFS(t testing.TB) (location string, env map[string]string) {
	weed, err := exec.LookPath("weed")
	if err != nil || testing.Short() {
		t.Skip("needs weed (SeaweedFS) on PATH, and does not run with -short")
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "users.json"), []byte(seaweedUsers), 0o600); err != nil {
		t.Fatal(err)
	}
	args := []string{"server", "-dir=.", "-ip=127.0.0.1", "-master.telemetry=false", "-master.volumeSizeLimitMB=64",
		"-volume.max=100", "-s3", "-s3.config=users.json", "-s3.port.iceberg=0", "-s3.localSocket=s3.sock",
		"-filer.localSocket=filer.sock"}
	ports := FreePorts(t, 8)
	for i, server := range []string{"s3", "master", "volume", "filer"} {
		args = append(args, fmt.Sprintf("-%s.port=%d", server, ports[2*i]),
			fmt.Sprintf("-%s.port.grpc=%d", server, ports[2*i+1]))
	}
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), weed, args...)
	cmd.Dir, cmd.Env, cmd.Stderr = dir, []string{"HOME=" + dir, "TMPDIR=" + dir}, log
	if err := errors.Join(cmd.Start(), log.Close()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	env = map[string]string{"AWS_ENDPOINT_URL": fmt.Sprintf("http://127.0.0.1:%d", ports[0]),
		"AWS_ACCESS_KEY_ID": "admin", "AWS_SECRET_ACCESS_KEY": "s/+x"}
	if err := awaitBucket(t.Context(), env); err != nil {
		text, _ := os.ReadFile(log.Name())
		t.Fatalf("SeaweedFS did not start: %v\n%s", err, text)
	}
	return "s3://" + Bucket, env
}

// FreePorts returns ports on loopback that are not in use.
func FreePorts(t testing.TB, n int) (ports []int) {
	for range n {
		ports = append(ports, porttest.Reserve(t))
	}
	return ports
}

// awaitBucket creates the bucket, and returns when the server stores data in it.
func awaitBucket(ctx context.Context, env map[string]string) error {
	ctx, cancel := context.WithTimeout(ctx, seaweedStartTimeout)
	defer cancel()
	client, err := minio.New(strings.TrimPrefix(env["AWS_ENDPOINT_URL"], "http://"), &minio.Options{Region: "us-east-1",
		Creds: credentials.NewStaticV4(env["AWS_ACCESS_KEY_ID"], env["AWS_SECRET_ACCESS_KEY"], "")})
	if err != nil {
		return err
	}
	for {
		if err = client.MakeBucket(ctx, Bucket, minio.MakeBucketOptions{}); err == nil {
			probe := bytes.NewReader(make([]byte, 64<<10))
			_, err = client.PutObject(ctx, Bucket, "ready/probe", probe, probe.Size(), minio.PutObjectOptions{})
			return err
		}
		if !wait.Sleep(ctx, 100*time.Millisecond) {
			return err
		}
	}
}
