package routes

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"

	"sluice/core/admin"
	"sluice/core/rest/api"
)

var groupRoutes = []api.Route{
	get("groups", "List groups with their member count and lag", listGroups, paged(
		api.Parameter{Name: "state", Text: "only groups in this state, such as Stable or Empty", Default: ""},
		api.Parameter{Name: "topic", Text: "only groups that consume this topic, with their lag in it", Default: ""},
		api.Parameter{Name: "sort", Text: "sort by name, or by lag (highest first)", Default: "name",
			Words: []string{"name", "lag"}},
	)...),
	get("groups/{group}", "Show the members, committed offsets and lag of a group", describeGroup, api.Paged...),
	deletion("groups/{group}", "group", "Delete an empty group and its offsets", (*admin.Client).DeleteGroups),
	change("POST", "groups/{group}/reset-offsets", "Reset the committed offsets of an empty group", resetOffsets),
}

// Limits that keep the time and size of a response small.
const (
	sortedGroupsMax = 1000 // groups whose lag is requested in order to sort them
	membersMax      = 1000 // members in the description of a group
)

type groupPage struct {
	Groups  []groupRow `json:"groups"`
	Total   int        `json:"total"`
	Missing []string   `json:"missing,omitempty"` // nodes that did not list their groups
}

type groupRow struct {
	admin.ListedGroup
	Members int    `json:"members"`
	Lag     *int64 `json:"lag"` // null if unknown at the moment

	elsewhere bool // it is known not to consume the topic of the request
}

func listGroups(ctx context.Context, c call) (out groupPage, err error) {
	groups, missing, err := c.admin.ListGroups(ctx, c.optional("state")...)
	if err != nil {
		return out, err
	}
	rows, name := make([]groupRow, len(groups)), func(g groupRow) string { return g.Group }
	for i, g := range groups {
		rows[i].ListedGroup = g
	}
	out.Missing = missing
	if c.Text("sort") == "name" && c.Text("topic") == "" {
		out.Groups, out.Total = api.Page(c.Call, rows, name)
		return out, addLag(ctx, c, out.Groups)
	}
	if rows = api.Find(c.Call, rows, name); len(rows) > sortedGroupsMax {
		return out, api.Refuse(http.StatusBadRequest, "cannot sort %d groups by lag or filter them: the limit is %d",
			len(rows), sortedGroupsMax).Hinted(`filter the groups by name with the "search" parameter`)
	}
	err = addLag(ctx, c, rows)
	rows = slices.DeleteFunc(rows, func(g groupRow) bool { return g.elsewhere })
	if unknown := new(int64(-1)); c.Text("sort") == "lag" {
		slices.SortStableFunc(rows, func(a, b groupRow) int {
			return cmp.Compare(*cmp.Or(b.Lag, unknown), *cmp.Or(a.Lag, unknown))
		})
	}
	out.Groups, out.Total = api.Page(c.Call, rows, name)
	return out, err
}

func addLag(ctx context.Context, c call, rows []groupRow) error {
	names := make([]string, len(rows))
	for i, row := range rows {
		names[i] = row.Group
	}
	described, err := c.admin.DescribeAvailableGroups(ctx, names...)
	for i := range rows {
		if g, ok := described[rows[i].Group]; ok {
			rows[i].Members, rows[i].Lag = len(g.Members), &g.Lag
			if topic := c.Text("topic"); topic != "" {
				rows[i].limitTo(topic, g.Offsets)
			}
		}
	}
	return err
}

func (g *groupRow) limitTo(topic string, offsets []admin.GroupOffset) {
	g.Lag, g.elsewhere = new(int64), true
	for _, o := range offsets {
		if o.Topic == topic {
			*g.Lag, g.elsewhere = *g.Lag+max(0, o.Lag), false
		}
	}
}

// shownGroup is a group with one page of its offsets and its first members.
type shownGroup struct {
	admin.DescribedGroup
	Total       int `json:"total"` // offsets
	MemberCount int `json:"memberCount"`
}

func describeGroup(ctx context.Context, c call) (shownGroup, error) {
	groups, err := c.admin.DescribeGroups(ctx, c.Path("group"))
	if err != nil {
		return shownGroup{}, err
	}
	out := shownGroup{DescribedGroup: groups[0], MemberCount: len(groups[0].Members)}
	out.Members = out.Members[:min(len(out.Members), membersMax)]
	out.Offsets, out.Total = api.Page(c.Call, out.Offsets, func(o admin.GroupOffset) string {
		return fmt.Sprintf("%s-%d", o.Topic, o.Partition)
	})
	return out, nil
}

// groupResetBody corresponds to the flags of `sluice group reset-offsets`.
type groupResetBody struct {
	Topics []string `json:"topics,omitempty"`
	To     string   `json:"to"`
	DryRun bool     `json:"dryRun,omitempty"`
}

type movedOffsets struct {
	Offsets []admin.MovedOffset `json:"offsets"`
}

func resetOffsets(ctx context.Context, c call, b *groupResetBody) (out movedOffsets, err error) {
	reset := admin.OffsetReset{DryRun: b.DryRun}
	if reset.To, err = admin.ParsePosition(b.To); err != nil {
		return out, api.Refuse(http.StatusBadRequest, "invalid to %v", err)
	}
	if reset.Topics, err = admin.ParseTopicPartitions(b.Topics); err != nil {
		return out, err
	}
	offsets, err := c.admin.ResetOffsets(ctx, c.Path("group"), reset)
	return movedOffsets{append([]admin.MovedOffset{}, offsets...)}, err
}
