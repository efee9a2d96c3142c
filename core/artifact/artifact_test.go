package artifact

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/systopic"
)

var key = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))

func image(version string, size int) (Manifest, []byte) {
	content := make([]byte, size)
	_, _ = rand.NewChaCha8(sha256.Sum256([]byte(version))).Read(content)
	return Manifest{
		Name: "plug", Version: version, Kind: Firmware, File: "plug.bin", Size: int64(size),
		SHA256: fmt.Sprintf("%x", sha256.Sum256(content)),
	}.Signed(key), content
}

func TestSignatureCoversEveryField(t *testing.T) {
	m, _ := image("1", 10)
	keys := []ed25519.PublicKey{key.Public().(ed25519.PublicKey)}
	if err := m.Verify(keys); err != nil || m.Verify(nil) == nil {
		t.Fatalf("with the key: %v; without: %v", err, m.Verify(nil))
	}
	for i, change := range []func(*Manifest){
		func(m *Manifest) { m.Name = "lamp" }, func(m *Manifest) { m.Version = "2" },
		func(m *Manifest) { m.Kind = Program }, func(m *Manifest) { m.Hardware = "linux/arm" },
		func(m *Manifest) { m.File = "x" }, func(m *Manifest) { m.Size++ }, func(m *Manifest) { m.Signature = nil },
		func(m *Manifest) { m.SHA256 = strings.Repeat("0", 64) },
		func(m *Manifest) { m.SHA256 = "../x"; *m = m.Signed(key) },
	} {
		changed := m
		if change(&changed); changed.Verify(keys) == nil {
			t.Errorf("change %d is accepted: %+v", i, changed)
		}
	}
}

func TestUploadReadDelete(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, systopic.Artifacts, systopic.ArtifactChunks))
	must(err)
	defer cluster.Close()
	kafka, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DisableClientMetrics())
	must(err)
	defer kafka.Close()
	ctx := t.Context()
	m, content := image("2", 3*ChunkBytes+5)
	if _, err := Upload(ctx, kafka, m, bytes.NewReader(make([]byte, m.Size))); err == nil {
		t.Fatal("a file that does not match its manifest was uploaded")
	}
	for _, version := range []string{"1", "2", "3", "2"} {
		m, content := image(version, len(content))
		_, err := Upload(ctx, kafka, m, bytes.NewReader(content))
		must(err)
	}
	other, small := image("2", 7)
	if _, err := Upload(ctx, kafka, other, bytes.NewReader(small)); err == nil {
		t.Fatal("an artifact was replaced by other content")
	}
	m, err = Find(ctx, kafka, "plug@2")
	must(err)
	var fetches atomic.Int64
	cluster.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		fetches.Add(1)
		return nil, nil, false
	})
	var got []byte
	errCut := errors.New("cut")
	for i := range m.chunks() { // each read resumes at the next chunk
		err := Read(ctx, kafka, m, i, func(chunk []byte) error { got = append(got, chunk...); return errCut })
		if !errors.Is(err, errCut) {
			t.Fatal(err)
		}
	}
	if !bytes.Equal(got, content) || fetches.Load() != 4 {
		t.Fatalf("read %d of %d bytes with %d fetches, want 4", len(got), len(content), fetches.Load())
	}
	must(Delete(ctx, kafka, m))
	list, err := List(ctx, kafka)
	if _, missing := Find(ctx, kafka, "plug@2"); err != nil || len(list) != 2 || !errors.Is(missing, ErrNotFound) {
		t.Fatalf("after the deletion: %v, %v, %v", list, err, missing)
	}
	m.Name = "compacted"
	if err := Read(ctx, kafka, m, 0, func([]byte) error { return nil }); !errors.Is(err, ErrNotFound) {
		t.Fatalf("reading missing chunks: %v", err)
	}
}
