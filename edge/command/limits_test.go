package command

import (
	"testing"

	"sluice/core/devicemsg"
)

func TestLimitsOfAllDevices(t *testing.T) {
	for _, c := range []struct {
		config      Config
		open, bytes int
		fits        bool
	}{
		{Config{}, openDefault - 1, openBytesDefault - 1, true},
		{Config{}, openDefault, 0, false},
		{Config{}, 0, openBytesDefault, false},
		{Config{MaxOpen: 2 * openDefault, MaxOpenBytes: 2 * openBytesDefault}, openDefault, openBytesDefault, true},
	} {
		q := &Queue{config: c.config, open: c.open, bytes: c.bytes}
		if err := q.room(&devicemsg.Command{Payload: []byte("x")}); (err == nil) != c.fits {
			t.Errorf("%+v: error %v", c, err)
		}
	}
}
