package acl

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/cmd/internal/cli"
	"sluice/core/admin"
)

const operations = "read, write, create, delete, alter, describe, describe-configs, alter-configs or all"

// selection holds the flags that describe ACLs.
type selection struct {
	allow, deny, hosts               []string
	topics, groups, transactionalIDs []string
	cluster                          bool
}

func (s *selection) addFlags(c *cobra.Command, isFilter bool) {
	allow, deny := "operations to allow: "+operations, "operations to deny; a denial overrides any allow ACL"
	from := "client IP addresses that the ACLs apply to (default all)"
	if isFilter {
		allow, deny = "match ACLs that allow these operations", "match ACLs that deny these operations"
		from = "match ACLs for these client IP addresses"
	}
	f := c.Flags()
	f.StringSliceVar(&s.allow, "allow", nil, allow)
	f.StringSliceVar(&s.deny, "deny", nil, deny)
	f.StringSliceVar(&s.hosts, "from", nil, from)
	f.StringSliceVar(&s.topics, "topic", nil, "topic: a name, a prefix such as 'plant.*', or '*' for all topics")
	f.StringSliceVar(&s.groups, "group", nil,
		"consumer group: a name, a prefix such as 'billing-*', or '*' for all groups")
	f.StringSliceVar(&s.transactionalIDs, "transactional-id", nil,
		"transactional id: an exact id, a prefix such as 'billing-*', or '*' for all ids")
	f.BoolVar(&s.cluster, "cluster", false,
		"select the cluster resource, which controls access to settings, ACLs and users")
}

func (s *selection) resources() (out []admin.ACLResource) {
	add := func(kind kmsg.ACLResourceType, names ...string) {
		for _, name := range names {
			r := admin.ACLResource{Type: kind, Pattern: kmsg.ACLResourcePatternTypeLiteral, Name: name}
			if prefix, ok := strings.CutSuffix(name, "*"); ok && prefix != "" {
				r.Pattern, r.Name = kmsg.ACLResourcePatternTypePrefixed, prefix
			}
			out = append(out, r)
		}
	}
	add(kmsg.ACLResourceTypeTopic, s.topics...)
	add(kmsg.ACLResourceTypeGroup, s.groups...)
	add(kmsg.ACLResourceTypeTransactionalId, s.transactionalIDs...)
	if s.cluster {
		add(kmsg.ACLResourceTypeCluster, admin.ClusterResource)
	}
	return out
}

// permissions returns ACLs that have only an operation and a permission type.
func (s *selection) permissions(c *cobra.Command) (out []admin.ACL, err error) {
	for i, word := range slices.Concat(s.allow, s.deny) {
		a := admin.ACL{Permission: kmsg.ACLPermissionTypeAllow}
		if i >= len(s.allow) {
			a.Permission = kmsg.ACLPermissionTypeDeny
		}
		if a.Operation, err = kmsg.ParseACLOperation(word); err != nil || a.Operation == kmsg.ACLOperationAny {
			return nil, cli.Usagef(c, "invalid --%s %q: use %s", admin.Keyword(a.Permission), word, operations)
		}
		out = append(out, a)
	}
	return out, nil
}

// combinations returns every combination of the users and the flags. A field for which nothing was given is zero.
func (s *selection) combinations(c *cobra.Command, users []string) (out []admin.ACL, err error) {
	permissions, err := s.permissions(c)
	if err != nil {
		return nil, err
	}
	for _, resource := range orZero(s.resources()) {
		for _, a := range orZero(permissions) {
			for _, user := range orZero(users) {
				for _, host := range orZero(s.hosts) {
					a.Resource, a.Host, a.Principal = resource, host, ""
					if user != "" {
						a.Principal = admin.Principal(user)
					}
					out = append(out, a)
				}
			}
		}
	}
	return out, nil
}

func orZero[T any](list []T) []T {
	if len(list) == 0 {
		return make([]T, 1)
	}
	return list
}
