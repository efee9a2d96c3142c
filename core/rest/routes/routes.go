// Package routes defines the operations of the JSON API. Each one converts a request into a call of package admin,
// with a Kafka client that acts as the caller, and pages the result. The names of the response types appear in the
// OpenAPI document.
package routes

import (
	"context"
	"slices"

	"sluice/core/admin"
	"sluice/core/inventory"
	"sluice/core/rest/api"
)

// All returns the routes below api.Prefix.
func All[G admin.Gateway](node Node, fleet admin.Fleet[G]) []api.Route {
	registry := inventory.New(inventory.Limits{}) // loaded by the first call that needs it
	return slices.Concat(
		clusterRoutes(node), topicRoutes, configRoutes, messageRoutes(node), groupRoutes, transactionRoutes, userRoutes,
		aclRoutes, quotaRoutes, gatewayRoutes(fleet), schemaRoutes(node),
		commandRoutes(registry), deviceRoutes(registry),
	)
}

// call is a request with the caller's admin client.
type call struct {
	*api.Call
	admin *admin.Client
}

func get[A any](path, summary string, do func(context.Context, call) (A, error), p ...api.Parameter) api.Route {
	return api.Get(path, summary, func(ctx context.Context, c *api.Call) (out A, err error) {
		client, err := c.AdminClient()
		if err != nil {
			return out, err
		}
		return do(ctx, call{c, client})
	}, p...)
}

func change[B, A any](method, path, summary string, do func(context.Context, call, *B) (A, error)) api.Route {
	return api.Change(method, path, summary, func(ctx context.Context, c *api.Call, body *B) (out A, err error) {
		client, err := c.AdminClient()
		if err != nil {
			return out, err
		}
		return do(ctx, call{c, client}, body)
	})
}

// deletion is a DELETE route for the path parameter name.
func deletion(path, name, summary string, do func(*admin.Client, context.Context, ...string) []error) api.Route {
	return change("DELETE", path, summary, func(ctx context.Context, c call, _ *struct{}) (admin.DeletedItem, error) {
		return admin.DeletedItem{Name: c.Path(name), Deleted: true}, do(c.admin, ctx, c.Path(name))[0]
	})
}

// paged returns the paging parameters followed by more.
func paged(more ...api.Parameter) []api.Parameter { return slices.Concat(api.Paged, more) }

// optional returns a text parameter as a list that is empty if the parameter is.
func (c call) optional(name string) []string {
	if c.Text(name) == "" {
		return nil
	}
	return []string{c.Text(name)}
}

// changedItem names the object that a request changed.
type changedItem struct {
	Name string `json:"name"`
}
