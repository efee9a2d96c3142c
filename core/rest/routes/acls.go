package routes

import (
	"context"
	"errors"
	"net/http"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/admin"
	"sluice/core/rest/api"
)

var aclRoutes = []api.Route{
	get("acls", "List ACLs", listACLs, paged(
		api.Parameter{Name: "user", Text: "only ACLs of this user", Default: ""},
		api.Parameter{Name: "topic", Text: "only ACLs that apply to this topic", Default: ""},
		api.Parameter{Name: "group", Text: "only ACLs that apply to this group", Default: ""},
	)...),
	change("POST", "acls", "Add an ACL", addACL),
	change("POST", "acls/remove", "Remove an ACL", removeACL),
}

type aclPage struct {
	ACLs  []admin.ACLEntry `json:"acls"`
	Total int              `json:"total"`
}

func listACLs(ctx context.Context, c call) (out aclPage, err error) {
	var filter admin.ACL
	if user := c.Text("user"); user != "" {
		filter.Principal = admin.Principal(user)
	}
	const match = kmsg.ACLResourcePatternTypeMatch
	switch topic, group := c.Text("topic"), c.Text("group"); {
	case topic != "" && group != "":
		return out, admin.InvalidError("specify a topic or a group, not both")
	case topic != "":
		filter.Resource = admin.ACLResource{Type: kmsg.ACLResourceTypeTopic, Pattern: match, Name: topic}
	case group != "":
		filter.Resource = admin.ACLResource{Type: kmsg.ACLResourceTypeGroup, Pattern: match, Name: group}
	}
	list, err := c.admin.ListACLs(ctx, filter)
	list, out.Total = api.Page(c.Call, list, func(a admin.ACL) string { return a.Principal + " " + a.Resource.Name })
	out.ACLs = admin.ACLEntries(list)
	return out, err
}

type newACL struct {
	admin.ACLEntry
	Close bool `json:"close,omitempty"` // confirms the first ACL on an open resource
}

func addACL(ctx context.Context, c call, b *newACL) (admin.ACLEntry, error) {
	acl, err := b.Parse()
	if err == nil {
		_, err = c.admin.AddACLs(ctx, []admin.ACL{acl}, b.Close)
	}
	if open, ok := errors.AsType[admin.OpenResourceError](err); ok {
		err = api.Refuse(http.StatusConflict, "%v", open).
			Hinted(`set "close": true to confirm that users without an ACL lose access. ` +
				"Add ACLs for the resource's current users, such as gateways, first")
	}
	return acl.Entry(), err
}

func removeACL(ctx context.Context, c call, b *admin.ACLEntry) (admin.ACLEntry, error) {
	acl, err := b.Parse()
	if err == nil {
		_, err = c.admin.RemoveACLs(ctx, acl)
	}
	return acl.Entry(), err
}
