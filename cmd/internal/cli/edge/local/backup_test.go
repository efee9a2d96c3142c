package local

import (
	"fmt"
	"io/fs"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"sluice/bridge/uplink/delivered"
)

func TestRestoreHintsAvoidDuplicates(t *testing.T) {
	for cause, want := range map[error]string{
		fs.ErrNotExist:                "run `sluice-edge join` first",
		kerr.TopicAuthorizationFailed: "--core-tls-cert",
		kerr.RequestTimedOut:          "--without-core",
	} {
		if got := withHint(fmt.Errorf("%w: %w", delivered.ErrQuery, cause)).Error(); !strings.Contains(got, want) {
			t.Errorf("got %q, want the advice %q", got, want)
		}
	}
}
