package desired

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"sluice/bridge/internal/documents"
	"sluice/core/devicemsg"
)

// clearingsMax limits the documents that one round writes. The other devices wait for the next.
const clearingsMax = 200

// cleared is what a device has removed from its desired values.
type cleared struct {
	// Values are those of selectors. They do not apply to the device until the selectors have others.
	Values devicemsg.Values `json:"values,omitempty"`
	// Through identifies the last removal, so that a value that an operator sets again is not removed twice.
	Through string `json:"through,omitempty"`
}

// without returns the values, except those that are equal in removed.
func without(values, removed devicemsg.Values) devicemsg.Values {
	if len(removed) == 0 {
		return values
	}
	return values.Delta(removed)
}

// common returns the values that are equal in other, or nil.
func common(values, other devicemsg.Values) devicemsg.Values {
	return values.Delta(values.Delta(other))
}

// clearing is the next version of a device's own document.
type clearing struct {
	at     place
	author string
	documents.Document[setting]
}

// clearings returns the documents that lack a removal by their device, or hide a value that no selector has any more.
func (s *Service) clearings(devices []*device) (all []clearing) {
	for at, owners := range s.shadows.owners(devices, s.o.State.Devices) {
		h := s.shadows.held[at]
		through := fmt.Sprint(h.Gateway, " ", h.Revision, " ", digest(h.Cleared))
		for _, d := range owners {
			if len(h.Cleared) == 0 && !d.hides {
				continue
			}
			own, _ := s.own.Get(d.ID)
			next, hidden := own.Value, own.Value.Cleared.Values
			if len(h.Cleared) > 0 && next.Cleared.Through != through {
				next.Values, next.Cleared.Through = without(next.Values, h.Cleared).Merge(nil), through
				// A selector's value that the device's own has overridden must not take its place.
				hidden = hidden.Merge(sameNames(d.selected, common(d.Desired, h.Cleared)))
			}
			next.Cleared.Values = common(hidden, d.selected)
			if !reflect.DeepEqual(next, own.Value) {
				own.ID, own.Value = d.ID, next
				all = append(all, clearing{at, "device " + d.Name, own})
			}
		}
	}
	return all
}

// sameNames returns the values that have a name in other.
func sameNames(values, other devicemsg.Values) devicemsg.Values {
	out := devicemsg.Values{}
	for name, value := range other {
		part, isObject := value.(map[string]any)
		own, bothAre := values[name].(map[string]any)
		if isObject && bothAre {
			out[name] = map[string]any(sameNames(own, part))
		} else {
			out[name] = values[name]
		}
	}
	return devicemsg.Values{}.Merge(out)
}

// storeClearings returns the shadows that must get no change in this round, because their documents were outdated.
func (s *Service) storeClearings(ctx context.Context, devices []*device) (outdated map[place]bool, err error) {
	outdated = map[place]bool{}
	for i, c := range s.clearings(devices) {
		outdated[c.at] = true
		if i >= clearingsMax || err != nil {
			continue
		}
		if c.Value.Created.IsZero() {
			c.Value.Created = time.Now().UTC()
		}
		_, err = s.own.Put(ctx, c.author, c.ID, c.Version, c.Value)
		if errors.Is(err, documents.ErrConflict) { // another bridge was faster
			err = nil
		}
	}
	return outdated, err
}
