package group

import (
	"context"
	"fmt"

	"sluice/core/devicemsg"
	"sluice/core/inventory"
)

// resumedSuffix ends the id of the run that repeats the recalled commands of another.
const resumedSuffix = ":resumed"

// Resume continues a run that a restore has paused. Its remaining commands keep their ids, so a gateway ignores those
// that it has received after the backup. The devices whose commands were recalled get a run of their own.
func (s *Sender) Resume(ctx context.Context, id, by string) (Run, error) {
	d, ok := s.runs.Get(id)
	r := d.Value
	now, unverified := s.Now(ctx)
	switch {
	case !ok:
		return r, NotFound(id)
	case unverified == nil && !now.Before(r.Expires):
		return r, inventory.ConflictError(fmt.Sprintf("the group command %s has expired: send it again", id))
	case !r.Paused:
		return r, inventory.ConflictError(fmt.Sprintf("the group command %s is not paused", id))
	case r.State == Cancelling:
		return r, inventory.ConflictError(fmt.Sprintf(
			"the bridge is still recalling the waiting commands of %s: try again in %v", id, lease))
	}
	again := r.Order
	again.IDs, again.Author, again.Schedule = map[string]bool{}, by, ""
	_, err := s.Results(ctx, &r, func(result *Result) {
		if result.State == string(devicemsg.Cancelled) {
			again.IDs[result.Device] = true
		}
	})
	if _, started := s.Get(id + resumedSuffix); err == nil && !started && len(again.IDs) > 0 {
		_, err = s.Start(ctx, id+resumedSuffix, again, nil)
	}
	if err != nil {
		return r, err
	}
	r.State, r.Paused = Sending, false
	_, err = s.runs.Put(ctx, by, id, d.Version, r)
	return s.current(r), err
}
