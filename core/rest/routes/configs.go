package routes

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/admin"
	"sluice/core/rest/api"
)

var configRoutes = slices.Concat(
	configsOf("topics/{topic}", "topic", "the settings of a topic", kmsg.ConfigResourceTypeTopic),
	configsOf("groups/{group}", "group", "the settings of a group", kmsg.ConfigResourceTypeGroupConfig),
	configsOf("nodes/{node}", "node", "the settings of a node", kmsg.ConfigResourceTypeBroker),
	configsOf("cluster", "", "the cluster-wide settings", kmsg.ConfigResourceTypeBroker),
)

type configList struct {
	Configs []admin.ConfigEntry `json:"configs"`
}

// configsOf returns the routes for the settings of the resource that a path parameter names.
func configsOf(path, parameter, subject string, kind kmsg.ConfigResourceType) []api.Route {
	describe := func(ctx context.Context, c call) (configList, error) {
		name := c.Path(parameter)
		found, err := c.admin.DescribeConfigs(ctx, kind, []string{name}, nil)
		return configList{append([]admin.ConfigEntry{}, found[name]...)}, err
	}
	alter := func(ctx context.Context, c call, b *admin.ConfigChange) (changedItem, error) {
		if b.Empty() {
			return changedItem{}, admin.InvalidError(`nothing to alter: specify the field "set" or "reset"`)
		}
		if err := c.admin.AlterConfigs(ctx, kind, c.Path(parameter), *b); err != nil {
			return changedItem{}, fmt.Errorf("alter settings: %w", err)
		}
		return changedItem{c.Path(parameter)}, nil
	}
	return []api.Route{
		get(path+"/configs", "Show "+subject, describe),
		change("PATCH", path+"/configs", "Change "+subject, alter),
	}
}
