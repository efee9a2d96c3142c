package uplink

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
)

const (
	lanesDir = "lanes"
	// DefaultLane is the name of the lane for records that name none.
	DefaultLane = "default"
	// lanesMax bounds the lanes: each reads the whole buffer.
	// Limit: Priority lanes.
	lanesMax = 8
)

var laneNames = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,31}$`)

// CheckLanes says what is wrong with the lanes of a configuration.
func CheckLanes(lanes []LaneOptions) error {
	if len(lanes) > lanesMax {
		return fmt.Errorf("%d priority lanes are configured, but at most %d are allowed, "+
			"because the gateway reads its whole disk buffer once for each lane",
			len(lanes), lanesMax)
	}
	for i, l := range lanes {
		if !laneNames.MatchString(l.Name) {
			return fmt.Errorf("%q: the name of a priority lane must consist of "+
				"at most 32 lower-case letters, digits and hyphens", l.Name)
		}
		if slices.ContainsFunc(lanes[:i], func(o LaneOptions) bool { return o.Name == l.Name }) {
			return fmt.Errorf("the priority lane %q is listed twice", l.Name)
		}
	}
	return nil
}

// openLanes opens the default lane, and those that were there before.
func (u *Uplink) openLanes() error {
	var err error
	if u.main, err = u.openLane("", u.o.Dir, u.buffer.Log(), nil); err != nil {
		return err
	}
	u.lanes, u.opened = []*lane{u.main}, u.buffer.Synced()
	names, _ := u.o.FS.List(filepath.Join(u.o.Dir, lanesDir)) // there are none where there is no directory
	for _, name := range names {
		if laneNames.MatchString(name) {
			if err := u.openNamed(name); err != nil {
				return err
			}
		}
	}
	if err := u.startLanes(); err != nil {
		return err
	}
	for _, l := range slices.Clone(u.lanes) {
		if err := l.openAsides(); err != nil {
			return err
		}
	}
	u.holdBuffer()
	u.confirmBuffer() // the buffer does not remember it
	return nil
}

// startLanes opens the lanes of the options as soon as the gateway's formats allow it. What was buffered before stays with the default lane.
func (u *Uplink) startLanes() error {
	if u.o.FormatFinal() {
		if err := u.lane("").journal.raise(); err != nil {
			return err
		}
	}
	if u.named || len(u.o.Lanes) == 0 || !u.o.FormatFinal() {
		return nil
	}
	u.named = true
	for _, o := range u.o.Lanes {
		if o.Name != DefaultLane && u.lane(o.Name) == nil {
			if err := u.openNamed(o.Name); err != nil {
				return err
			}
		}
	}
	for _, o := range u.o.Lanes {
		name := o.Name
		if name == DefaultLane {
			name = ""
		}
		l := u.lane(name)
		l.newest = o.NewestFirst
		l.ranged = l.ranged || l.newest
	}
	u.sortLanes()
	return nil
}

// openNamed opens a lane other than the default one. One that is new has what comes from now on.
func (u *Uplink) openNamed(name string) error {
	dir := filepath.Join(u.o.Dir, lanesDir, name)
	l, err := u.openLane(name, dir, u.buffer.Log(), nil)
	if err != nil {
		return fmt.Errorf("lane %s: %w", name, err)
	}
	if s := &l.journal.state; !s.Started {
		s.Offset, s.Birth, s.Started = u.buffer.Synced(), u.buffer.Synced(), true
		l.cutAt, l.heldFrom, l.heldTo = s.Offset, s.Offset, s.Offset
		if err := l.journal.rewrite(); err != nil {
			return errors.Join(fmt.Errorf("lane %s: %w", name, err), l.journal.close())
		}
	}
	l.birth = l.journal.state.Birth
	u.lanes = append(u.lanes, l)
	return nil
}

// sortLanes puts the lanes in the order of the options, each with what waits aside for it behind it.
func (u *Uplink) sortLanes() {
	rank := func(l *lane) int {
		i := slices.IndexFunc(u.o.Lanes, func(o LaneOptions) bool { return o.Name == laneName(l.name) })
		if i < 0 {
			i = len(u.o.Lanes)
		}
		if l.aside != nil {
			return 2*i + 1
		}
		return 2 * i
	}
	u.lanes = slices.Clone(u.lanes)
	slices.SortStableFunc(u.lanes, func(a, b *lane) int { return rank(a) - rank(b) })
}

func (u *Uplink) hasLanes() bool {
	return slices.ContainsFunc(u.lanes, func(l *lane) bool { return l.aside == nil && l.name != "" })
}

// endLanes removes lanes that the options no longer name, when every lane is past the last record that can be theirs.
func (u *Uplink) endLanes() error {
	for _, l := range u.lanes {
		if l.aside != nil || l.name == "" || len(l.asides) > 0 || slices.ContainsFunc(u.o.Lanes, func(o LaneOptions) bool { return o.Name == l.name }) {
			continue
		}
		if slices.ContainsFunc(u.lanes, func(o *lane) bool { return o.aside == nil && o.onDisk() < u.opened }) {
			continue
		}
		if err := errors.Join(l.journal.close(), u.o.FS.RemoveAll(l.dir()), u.o.FS.SyncDir(filepath.Dir(l.dir()))); err != nil {
			return fmt.Errorf("remove lane %s: %w", l.name, err)
		}
		u.lanes = slices.DeleteFunc(slices.Clone(u.lanes), func(o *lane) bool { return o == l })
	}
	return nil
}

// lane finds a lane over the buffer by the name that records have.
func (u *Uplink) lane(name string) *lane {
	for _, l := range u.lanes {
		if l.aside == nil && l.name == name {
			return l
		}
	}
	return nil
}

// filter tells which of the buffer's records are l's. A lane that a configuration no longer names goes on with its own, so that the outcome never changes; nil: all are.
func (l *lane) filter() func(name string, offset int64) bool {
	u := l.u
	switch {
	case l.aside != nil:
		return nil
	case !u.hasLanes():
		return nil
	case l.name != "":
		return func(name string, offset int64) bool { return name == l.name && offset >= l.birth }
	}
	return func(name string, offset int64) bool {
		o := u.lane(name)
		return o == l || o == nil || offset < o.birth
	}
}
