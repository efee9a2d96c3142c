// Package grant decides what the caller of a route may do, and with which devices.
package grant

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"sluice/core/inventory"
)

// Rights is a set of things that a caller may do.
type Rights uint8

// The rights. Roles are made of them, because logins without a grant have other combinations.
const (
	View        Rights = 1 << iota
	Acknowledge        // and silence alerts
	Command            // devices, also by a schedule
	Edit               // devices, rules and saved views
	Administer         // grants, tokens and rollouts
)

var verbs = map[Rights]string{
	View: "view", Acknowledge: "acknowledge or silence", Command: "command", Edit: "edit", Administer: "administer",
}

// ErrDenied is a missing right. A route that returns it responds with status 403.
var ErrDenied = errors.New("permission denied")

// Grant gives rights for the devices of a selector, or for everything if that is nil.
type Grant struct {
	Rights Rights
	Select *inventory.Selector
}

// Caller is the user or the token of a request.
type Caller struct {
	Name   string // "" without a login
	Grants []Grant
}

type contextKey struct{}

// With returns a context whose caller is c.
func With(ctx context.Context, c *Caller) context.Context {
	return context.WithValue(ctx, contextKey{}, c)
}

// From returns the caller of a request. Outside a request, the caller has no rights.
func From(ctx context.Context) *Caller {
	if c, ok := ctx.Value(contextKey{}).(*Caller); ok {
		return c
	}
	return &Caller{}
}

// Require is the one permission check. It returns the devices for which the caller has a right, or ErrDenied if there
// is no grant with that right.
func Require(ctx context.Context, right Rights) (Scope, error) {
	var s Scope
	for _, g := range From(ctx).Grants {
		if g.Rights&right == right {
			s.selectors = append(s.selectors, g.Select)
		}
	}
	if len(s.selectors) == 0 {
		return s, fmt.Errorf("%w: your role does not allow you to %s", ErrDenied, verbs[right])
	}
	return s, nil
}

// RequireAll is Require for what cannot be limited to some devices.
func RequireAll(ctx context.Context, right Rights) error {
	s, err := Require(ctx, right)
	if err == nil && !s.All() {
		return fmt.Errorf("%w: this needs a role that allows you to %s all devices", ErrDenied, verbs[right])
	}
	return err
}

// Scope is a set of devices. The zero value is empty.
type Scope struct{ selectors []*inventory.Selector }

// All reports whether the scope has every device, and also what belongs to no device.
func (s Scope) All() bool { return slices.Contains(s.selectors, nil) }

// Has reports whether a device is in the scope.
func (s Scope) Has(d *inventory.Device) bool {
	return slices.ContainsFunc(s.selectors, func(one *inventory.Selector) bool { return one.Matches(d) })
}

// HasID is Has for the device with an id. An unregistered device is only in a scope that has all.
func (s Scope) HasID(registry *inventory.Registry, id string) bool {
	if s.All() {
		return true
	}
	d, ok := registry.Device(id)
	return ok && !d.Deleted && s.Has(&d)
}

// Select returns the devices of the scope that match a selector.
func (s Scope) Select(registry *inventory.Registry, selector *inventory.Selector) []inventory.Device {
	return slices.DeleteFunc(registry.Select(selector), func(d inventory.Device) bool { return !s.Has(&d) })
}
