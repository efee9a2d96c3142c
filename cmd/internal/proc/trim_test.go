package proc

import (
	"slices"
	"testing"
)

func TestOnlyUnmodifiedPagesOfTheProgramAreReleased(t *testing.T) {
	const smaps = `00400000-00500000 r-xp 00000000 fe:00 7   /usr/bin/sluice-edge
Anonymous:             0 kB
00500000-00600000 r--p 00100000 fe:00 7   /usr/bin/sluice-edge
Anonymous:             4 kB
00600000-00700000 rw-p 00200000 fe:00 7   /usr/bin/sluice-edge
Anonymous:             0 kB
00700000-00800000 r--s 00000000 fe:00 8   /var/lib/sessions.db
Anonymous:             0 kB
00800000-00900000 ---p 00000000 00:00 0
Anonymous:             0 kB
`
	if got := unmodifiedMappings(smaps, "/usr/bin/sluice-edge"); !slices.Equal(got, []mapping{{0x400000, 0x500000}}) {
		t.Errorf("got %x", got)
	}
}
