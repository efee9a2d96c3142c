package history

import (
	"strings"
	"testing"
	"testing/synctest"
)

func TestSecondProcessIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		open(t, dir, Limits{})
		if _, err := Open(Options{Dir: dir}); err == nil || !strings.Contains(err.Error(), "already running on this") {
			t.Errorf("the error is %v", err)
		}
	})
}
