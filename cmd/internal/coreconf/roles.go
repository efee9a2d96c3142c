package coreconf

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice/core/acl"
	"sluice/core/meta"
)

// ACL has the permissions that apply in addition to the cluster's ACLs. Use the same on all nodes.
type ACL struct {
	// Principals that have all permissions regardless of ACLs (`super.users`). `User:ANONYMOUS` is every
	// unauthenticated client.
	SuperUsers []string `yaml:"superUsers"`
	// Resources without an ACL are open to all users (`allow.everyone.if.no.acl.found`).
	AllowEveryone bool `yaml:"allowEveryoneIfNoAclFound"`
	// Assigns users to predefined [roles](roles.md#permissions-of-gateways-the-bridge-connectors-and-backups):
	// `gateway`, `bridge`, `connect`, `backup`, `monitor` and `command`.
	Roles map[string]Role `yaml:"roles,omitempty"`
	// Reject the readings, presence, command states and health reports in which a member of the role `gateway` names
	// another gateway. `sluice init` sets it to true.
	VerifyGatewayNames bool `yaml:"verifyGatewayNames"`
}

// Role is the configuration of an [acl.Role].
type Role struct {
	// Principals that have the role. A trailing `*` matches a prefix.
	Users []string `yaml:"users"`
	// Data topics that these principals may also read.
	Read []string `yaml:"read,omitempty"`
	// Data topics that these principals may also write.
	Write []string `yaml:"write,omitempty"`
}

// Rules returns the settings in the form that the broker takes.
func (a ACL) Rules() acl.Rules {
	roles := make(map[string]acl.Role, len(a.Roles))
	for name, r := range a.Roles {
		roles[name] = acl.Role(r)
	}
	return acl.Rules{
		SuperUsers: a.SuperUsers, Closed: !a.AllowEveryone, Roles: roles, VerifyGatewayNames: a.VerifyGatewayNames,
	}
}

func (a ACL) validate() error {
	if err := checkPrincipals("acl.superUsers", a.SuperUsers); err != nil {
		return err
	}
	if len(a.SuperUsers) == 0 && !a.AllowEveryone {
		return errors.New("acl.superUsers: must not be empty when allowEveryoneIfNoAclFound is false: " +
			"nobody could create the first ACL")
	}
	if _, ok := a.Roles[acl.RoleGateway]; a.VerifyGatewayNames && !ok {
		return errors.New("acl.verifyGatewayNames: requires acl.roles.gateway, which gives each gateway its name")
	}
	for _, name := range slices.Sorted(maps.Keys(a.Roles)) {
		if !slices.Contains(acl.RoleNames(), name) {
			return fmt.Errorf("acl.roles: %q: must be %s", name, oneOf(acl.RoleNames()))
		}
		if err := a.Roles[name].validate("acl.roles." + name); err != nil {
			return err
		}
	}
	return nil
}

func (r Role) validate(field string) error {
	if len(r.Users) == 0 {
		return fmt.Errorf("%s.users: must name at least one user", field)
	}
	for _, topic := range slices.Concat(r.Read, r.Write) {
		name := strings.ReplaceAll(strings.TrimSuffix(topic, "*"), acl.MemberName, "x")
		if topic == "" || meta.ValidateTopicName("x"+name) != nil {
			return fmt.Errorf("%s: %q: must be a topic name; the placeholder %s and a trailing * are allowed",
				field, topic, acl.MemberName)
		}
	}
	for i, user := range r.Users {
		if strings.Contains(strings.TrimSuffix(user, "*"), "*") {
			return fmt.Errorf("%s.users[%d]: %q: * is allowed only at the end", field, i, user)
		}
	}
	return checkPrincipals(field+".users", r.Users)
}

// Lint reports principals that are accepted for compatibility, but that match no user.
func (a ACL) Lint() (errs []error) {
	check := func(field string, principals []string) {
		for i, p := range principals {
			name, isUser := strings.CutPrefix(p, "User:")
			if !isUser || name != strings.TrimSpace(name) || strings.Contains(name, ";User:") {
				errs = append(errs, fmt.Errorf("%s[%d]: %q matches no user: write each entry as User:NAME", field, i, p))
			}
		}
	}
	check("acl.superUsers", a.SuperUsers)
	for _, name := range slices.Sorted(maps.Keys(a.Roles)) {
		check("acl.roles."+name+".users", a.Roles[name].Users)
	}
	return errs
}

func checkPrincipals(field string, principals []string) error {
	for i, p := range principals {
		if kind, name, _ := strings.Cut(p, ":"); kind == "" || name == "" {
			return fmt.Errorf("%s[%d]: %q: must be a principal, such as User:alice", field, i, p)
		}
	}
	return nil
}
