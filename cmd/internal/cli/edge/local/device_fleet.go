package local

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice/cmd/internal/gateway"
	"sluice/core/smallsort"
	"sluice/core/systopic"

	"sluice/bridge/fleet"
	"sluice/edge/device"
)

// fleetStore is the deviceStore for the fleet's topic.
type fleetStore struct {
	ctx    context.Context
	config gateway.Config
	claims map[string]device.Claim // by key, as the latest session read them
}

// session calls fn with the topic and the devices in it.
func (k *fleetStore) session(fn func(s *fleet.Session, topic fleet.Topic, known map[string]device.Device) error) error {
	options, err := k.config.Uplink.Options(nil)
	if err != nil {
		return err
	}
	s, err := fleet.Dial(k.config.Uplink.Core, nil, options...)
	if err != nil {
		return err
	}
	defer s.Close()
	name := k.config.Devices.Topic
	if name == "" {
		name = systopic.Devices
	}
	topic, err := s.Have(k.ctx, name)
	if err != nil {
		return err
	}
	latest, err := s.Latest(k.ctx, topic)
	if err != nil {
		return err
	}
	known := map[string]device.Device{}
	k.claims = map[string]device.Claim{}
	for name, e := range latest {
		if _, isClaim := device.ClaimDigest(name); isClaim {
			if c, err := device.DecodeClaim(e.Value); err == nil {
				k.claims[name] = c
			}
		} else if d, err := device.Decode(name, e.Value); err == nil {
			known[name] = d
		}
	}
	return fn(s, topic, known)
}

// Add implements deviceStore. All devices are checked before the first is written.
func (k *fleetStore) Add(names []string, lifetime time.Duration, change device.Change) error {
	return k.session(func(s *fleet.Session, topic fleet.Topic, known map[string]device.Device) error {
		var changed []device.Device
		for _, name := range names {
			d, err := change.Apply(name, known[name],
				func(d *device.Device) (chain, key []byte, err error) { return device.IssueForFleet(d, lifetime) })
			if err != nil {
				return err
			}
			changed = append(changed, d)
		}
		return k.put(s, topic, changed)
	})
}

func (k *fleetStore) put(s *fleet.Session, topic fleet.Topic, changed []device.Device) error {
	for _, d := range changed {
		if _, err := s.Put(k.ctx, topic, d.Name, d.Encode()); err != nil {
			return err
		}
	}
	return nil
}

// change applies update to existing devices and writes the results. A nil result removes the device.
func (k *fleetStore) change(names []string, update func(device.Device) (*device.Device, error)) error {
	return k.session(func(s *fleet.Session, topic fleet.Topic, known map[string]device.Device) error {
		values := map[string][]byte{}
		for _, name := range names {
			d, ok := known[name]
			if !ok {
				return fmt.Errorf("%w %q", device.ErrNotFound, name)
			}
			now, err := update(d)
			if err != nil {
				return err
			}
			if values[name] = nil; now != nil {
				values[name] = now.Encode()
			}
		}
		for name, value := range values {
			if _, err := s.Put(k.ctx, topic, name, value); err != nil {
				return err
			}
		}
		return nil
	})
}

// Revoke implements deviceStore.
func (k *fleetStore) Revoke(names []string, _ func(name string) bool) error {
	return k.change(names, func(d device.Device) (*device.Device, error) {
		d = d.Revoke()
		return &d, nil
	})
}

// Admit implements deviceStore.
func (k *fleetStore) Admit(names []string, _ func(name string) bool) error {
	return k.change(names, func(d device.Device) (*device.Device, error) {
		d, err := d.Admit()
		return &d, err
	})
}

// Remove implements deviceStore.
func (k *fleetStore) Remove(names []string, _ func(name string) bool) error {
	return k.change(names, func(device.Device) (*device.Device, error) { return nil, nil })
}

// List implements deviceStore.
func (k *fleetStore) List() (list []device.Listed, err error) {
	err = k.session(func(_ *fleet.Session, _ fleet.Topic, known map[string]device.Device) error {
		for _, d := range known {
			list = append(list, d.Listed(true))
		}
		return nil
	})
	smallsort.Func(list, func(a, b device.Listed) int { return strings.Compare(a.Name, b.Name) })
	return list, err
}

// NewClaim implements deviceStore. It also deletes the expired tokens.
func (k *fleetStore) NewClaim(c device.Claim) (string, error) {
	token, key, value, err := device.NewFleetClaim(c)
	if err != nil {
		return "", err
	}
	return token, k.session(func(s *fleet.Session, topic fleet.Topic, _ map[string]device.Device) error {
		for key, old := range k.claims {
			if old.UntilMs < time.Now().UnixMilli() {
				if _, err := s.Put(k.ctx, topic, key, nil); err != nil {
					return err
				}
			}
		}
		_, err := s.Put(k.ctx, topic, key, value)
		return err
	})
}

// Claims implements deviceStore.
func (k *fleetStore) Claims() ([]device.Claimed, error) {
	list := []device.Claimed{}
	err := k.session(func(_ *fleet.Session, _ fleet.Topic, known map[string]device.Device) error {
		used := map[string]int{}
		for _, d := range known {
			used[d.ClaimUsed()]++
		}
		for key, c := range k.claims {
			digest, _ := device.ClaimDigest(key)
			c.Left = max(0, c.Left-used[digest]) // one without uses is listed, because removing a device frees a use
			if one := c.Listed(digest); one.Until.After(time.Now()) {
				list = append(list, one)
			}
		}
		return nil
	})
	smallsort.Func(list, func(a, b device.Claimed) int { return a.Until.Compare(b.Until) })
	return list, err
}

// EndClaims implements deviceStore.
func (k *fleetStore) EndClaims(ids []string) error {
	return k.session(func(s *fleet.Session, topic fleet.Topic, _ map[string]device.Device) error {
		keys := map[string]string{}
		for key, c := range k.claims {
			digest, _ := device.ClaimDigest(key)
			keys[c.Listed(digest).ID] = key
		}
		if i := slices.IndexFunc(ids, func(id string) bool { return keys[id] == "" }); i >= 0 {
			return fmt.Errorf("claim token id %q not found among the tokens that all gateways share", ids[i])
		}
		for _, id := range ids {
			if _, err := s.Put(k.ctx, topic, keys[id], nil); err != nil {
				return err
			}
		}
		return nil
	})
}
