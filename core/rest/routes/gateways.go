package routes

import (
	"context"

	"sluice/core/admin"
	"sluice/core/rest/api"
)

type gatewayPage[G any] struct {
	Gateways []G `json:"gateways"`
	Total    int `json:"total"`
}

func gatewayRoutes[G admin.Gateway](fleet admin.Fleet[G]) []api.Route {
	key := func(c call) string { return c.Path("name") + "/" + c.Path("id") }
	list := func(ctx context.Context, c call) (out gatewayPage[G], err error) {
		all, err := admin.ListGateways(ctx, c.admin, fleet, c.Text("sort") == "state")
		out.Gateways, out.Total = api.Page(c.Call, all, G.Key)
		return out, err
	}
	describe := func(ctx context.Context, c call) (G, error) {
		return admin.DescribeGateway(ctx, c.admin, fleet, key(c))
	}
	forget := func(ctx context.Context, c call, _ *struct{}) (admin.DeletedItem, error) {
		return admin.DeletedItem{Name: key(c), Deleted: true}, admin.ForgetGateway(ctx, c.admin, fleet, key(c))
	}
	return []api.Route{
		get("gateways", "List gateways and their status", list, paged(api.Parameter{
			Name: "sort", Text: "sort by name, or by state: alarm, then silent (report overdue), then ok",
			Default: "name", Words: []string{"name", "state"},
		})...),
		get("gateways/{name}/{id}", "Show the last report of a gateway", describe),
		change("DELETE", "gateways/{name}/{id}", "Remove a decommissioned gateway from the list", forget),
	}
}
