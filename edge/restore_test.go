package edge

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice/core/vfs"
)

func TestGatewayDoesNotStartAfterAFailedRestore(t *testing.T) {
	g := &Gateway{}
	g.config.DataDir = t.TempDir()
	if err := os.Mkdir(filepath.Join(g.config.DataDir, "restoring"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := g.open(vfs.OS); err == nil || !strings.Contains(err.Error(), "run `sluice-edge restore` again") {
		t.Errorf("opening returned %v", err)
	}
}
