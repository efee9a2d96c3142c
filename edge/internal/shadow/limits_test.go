package shadow

import (
	"errors"
	"testing"

	"sluice/core/vfs"
)

func TestLimitsAreSettings(t *testing.T) {
	for _, c := range []Config{{MaxDevices: 1}, {MaxBytes: 20}} {
		r := open(t, vfs.NewMem())
		r.o.Config = c
		if err := r.put("a", entry{Version: 1}); err != nil {
			t.Errorf("%+v: the first shadow: %v", c, err)
		}
		if err := r.put("b", entry{Version: 1}); !errors.Is(err, errFull) {
			t.Errorf("%+v: the second shadow: %v", c, err)
		}
	}
}
