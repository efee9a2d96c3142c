package uplink

import (
	"slices"
	"strings"
	"testing"

	"sluice/core/vfs"
)

// The disk has forgotten a part of the journal: the uplink begins a new one by itself, nothing is lost, and what may come twice is counted.
func TestDamagedJournal(t *testing.T) {
	fs, c := vfs.NewMem(), cluster3(t)
	b := newBuffer(t, fs)
	b.add(series("mqtt", 5, 0, 10)...)
	u := start(t, b, fs, c, nil)
	b.until(u.Uplink)
	if err := u.stop(); err != nil {
		t.Fatal(err)
	}
	f, err := fs.Open("/uplink/" + journalFile)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte{0xff, 0xff}, frameHeader+3); err != nil {
		t.Fatal(err)
	}
	f.Close()
	b.add(series("mqtt", 5, 10, 20)...)
	u = start(t, b, fs, c, nil)
	b.until(u.Uplink)
	got := read(t, c, "mqtt", 150)
	for key, values := range got {
		slices.Sort(values)
		if n := len(slices.Compact(values)); n != 20 {
			t.Errorf("%s: %d different readings, want 20", key, n)
		}
	}
	if s := u.Status(); s.PossiblyTwice != 100 || !strings.Contains(s.Alarm, "journal") {
		t.Errorf("%d may have come twice, alarm %q", s.PossiblyTwice, s.Alarm)
	}
	if _, err := fs.Stat("/uplink/" + journalFile + damagedSuffix); err != nil {
		t.Error(err)
	}
}

func TestCopyCountsEachUnsentReadingOnce(t *testing.T) {
	fs, c := vfs.NewMem(), cluster3(t)
	b := newBuffer(t, fs)
	on := func(disk string) func(*Options) {
		return func(o *Options) { o.DiskID, o.Lanes = disk, []LaneOptions{{Name: "alarms"}} }
	}
	u := start(t, b, fs, c, on("1"))
	b.add(message{"mqtt", "a", "0"}, message{"mqtt", "door@alarms", "0"})
	b.until(u.Uplink)
	if err := u.stop(); err != nil {
		t.Fatal(err)
	}
	for range 10 {
		b.add(message{"mqtt", "a", "1"}, message{"mqtt", "door@alarms", "1"}, message{})
	}
	if n := start(t, b, fs, c, on("2")).Status().PossiblyTwice; n != 20 {
		t.Errorf("%d possible duplicates of 20 readings", n)
	}
}
