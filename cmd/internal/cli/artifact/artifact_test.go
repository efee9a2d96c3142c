package artifact

import (
	"crypto/ed25519"
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"sluice/bridge/fleet"
	"sluice/cmd/internal/cli/clitest"
	"sluice/core/artifact"
	"sluice/core/systopic"
)

func TestUploadIsSignedWithThePrintedKey(t *testing.T) {
	kafka := clitest.ServeKafka(t, kfake.SeedTopics(1, systopic.Artifacts, systopic.ArtifactChunks))
	key := filepath.Join(t.TempDir(), "firmware.key")
	printed := clitest.Run(t, Command(), "key "+key, 0)
	clitest.Contains(t, clitest.Run(t, Command(), "key "+key, 0), printed)
	public, err := fleet.ParsePublic(strings.TrimSpace(printed))
	if err != nil {
		t.Fatal(err)
	}

	file := clitest.File(t, "tasmota.bin.gz", "abc")
	out := kafka.Run(t, Command(), "upload tasmota@14.1.0 "+file+" --hardware plug -o json --sign "+key, 0)
	const sum = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad" // SHA-256 of abc
	clitest.Contains(t, out, sum, `"tasmota.bin.gz"`)
	var m artifact.Manifest
	if err := json.Unmarshal([]byte(out), &m); err != nil {
		t.Fatal(err)
	}
	if err := m.Verify([]ed25519.PublicKey{public}); err != nil {
		t.Error(err)
	}

	clitest.Rows(t, kafka.Run(t, Command(), "list", 0), "tasmota@14.1.0 firmware plug 3 B")
	kafka.Run(t, Command(), "delete tasmota@14.1.0", 0)
	clitest.SameJSON(t, kafka.Run(t, Command(), "list -o json", 0), "[]")
}

func TestWrongUploads(t *testing.T) {
	kafka := clitest.ServeKafka(t)
	t.Chdir(filepath.Dir(clitest.File(t, "image", "abc")))
	clitest.Run(t, Command(), "key key", 0)
	for _, c := range []struct {
		line, want string
		code       int
	}{
		{"plug image --sign key", "NAME@VERSION", 2},
		{"@1 image --sign key", "name:", 2},
		{"plug@1 image", "--sign is required", 2},
		{"plug@1 image --sign key --replaces 2", "requires --program", 2},
		{"plug@1 " + clitest.File(t, "empty", "") + " --sign key", "size: 0", 2},
		{"plug@1 key --sign image", "read image", 1},
		{"edge@1 image --sign key --program --hardware arm64", "--hardware cannot", 2},
		{"edge@1 image --sign key --program", "not the program sluice-edge", 1},
	} {
		clitest.Contains(t, kafka.Run(t, Command(), "upload "+c.line, c.code), c.want)
	}
}
