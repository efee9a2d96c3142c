package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"sluice/core/hint"
)

// ListedUser is a user with the SCRAM mechanisms that it has a password for.
type ListedUser struct {
	User       string   `json:"user"`
	Mechanisms []string `json:"mechanisms"`
}

// ListUsers returns all SCRAM users, sorted.
func (c *Client) ListUsers(ctx context.Context) ([]ListedUser, error) {
	users, err := c.adm.DescribeUserSCRAMs(ctx)
	if err != nil {
		return nil, fmt.Errorf("list users: %w", err)
	}
	out := []ListedUser{}
	for _, u := range users.Sorted() {
		item := ListedUser{User: u.User, Mechanisms: []string{}}
		for _, info := range u.CredInfos {
			item.Mechanisms = append(item.Mechanisms, info.Mechanism.String())
		}
		out = append(out, item)
	}
	return out, nil
}

// ChangedUser is the result of adding a user or changing a password.
type ChangedUser struct {
	User  string `json:"user"`
	Added bool   `json:"added"`
}

// SCRAMOptions determine how a password is stored.
type SCRAMOptions struct {
	Mechanisms []string
	Iterations int32
}

var scramMechanisms = map[string]kadm.ScramMechanism{
	kadm.ScramSha256.String(): kadm.ScramSha256, kadm.ScramSha512.String(): kadm.ScramSha512,
}

// DefaultSCRAM selects both mechanisms, with twice the iterations of Kafka's tools.
func DefaultSCRAM() SCRAMOptions {
	return SCRAMOptions{Mechanisms: []string{kadm.ScramSha256.String(), kadm.ScramSha512.String()}, Iterations: 8192}
}

// Validate returns an InvalidError for an unknown mechanism.
func (o SCRAMOptions) Validate() error {
	known := DefaultSCRAM().Mechanisms
	for _, name := range o.Mechanisms {
		if !slices.Contains(known, name) {
			return invalid("invalid mechanism %q: use %s", name, strings.Join(known, " or "))
		}
	}
	return nil
}

// CheckUser returns an error if a user that is to be added exists or has an unusable name, or if any other user does
// not exist.
func (c *Client) CheckUser(ctx context.Context, user string, adding bool) error {
	if adding && strings.TrimSpace(user) != user { // lists do not show it, and no dashboard role can name it
		return invalid("invalid user name %q: remove the white space at its start or end", user)
	}
	users, err := c.adm.DescribeUserSCRAMs(ctx, user)
	err = cmp.Or(err, Explain(users[user].Err, users[user].ErrMessage))
	missing := errors.Is(err, kerr.ResourceNotFound)
	switch {
	case err != nil && !missing:
		return fmt.Errorf("describe user %s: %w", user, err)
	case adding && !missing:
		return hint.With(ConflictError("user "+user+" already exists"), "change the password with `sluice user passwd`")
	case !adding && missing:
		return hint.With(NotFoundError("user "+user+" does not exist"),
			"add it with `sluice user add`, or list the users with `sluice user list`")
	}
	return nil
}

// SetPassword stores a user's password for each mechanism. The protocol allows one mechanism per user and request.
func (c *Client) SetPassword(ctx context.Context, user, password string, o SCRAMOptions) error {
	if err := o.Validate(); err != nil {
		return err
	}
	for _, name := range o.Mechanisms {
		done, err := c.adm.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{
			{User: user, Mechanism: scramMechanisms[name], Iterations: o.Iterations, Password: password},
		})
		if err = cmp.Or(err, Explain(done[user].Err, done[user].ErrMessage)); err != nil {
			return fmt.Errorf("set the %s password of %s: %w", name, user, err)
		}
	}
	return nil
}

// DeleteUsers deletes all credentials of users, and returns an error or nil for each name.
func (c *Client) DeleteUsers(ctx context.Context, names ...string) []error {
	users, err := c.adm.DescribeUserSCRAMs(ctx, names...)
	return deleteEach("user", names, func(name string) error {
		u := users[name]
		if err := cmp.Or(err, Explain(u.Err, u.ErrMessage)); err != nil {
			return err
		}
		for _, info := range u.CredInfos {
			done, err := c.adm.AlterUserSCRAMs(ctx, []kadm.DeleteSCRAM{{User: name, Mechanism: info.Mechanism}}, nil)
			err = cmp.Or(err, Explain(done[name].Err, done[name].ErrMessage))
			if err != nil && !errors.Is(err, kerr.ResourceNotFound) {
				return err
			}
		}
		return nil
	})
}
