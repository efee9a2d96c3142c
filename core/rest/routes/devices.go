package routes

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/admin"
	"sluice/core/inventory"
	"sluice/core/rest/api"
)

// registriesMax limits the calls that use the device registry, because each may copy all devices.
const registriesMax = 2

type devicePage struct {
	Devices []inventory.Device `json:"devices"`
	Total   int                `json:"total"`
	Invalid int                `json:"invalid_records,omitempty"`
}

type duplicatePage struct {
	Duplicates []inventory.Duplicate `json:"duplicates"`
	Total      int                   `json:"total"`
}

type deviceEdits struct {
	Edits  []inventory.Edit `json:"edits,omitempty"`
	CSV    string           `json:"csv,omitempty"` // an import, applied after Edits
	DryRun bool             `json:"dry_run,omitempty"`
}

type deviceOutcomes struct {
	Outcomes []inventory.Outcome `json:"outcomes"`
}

// registries shares the node's copy of the registry. Each call refreshes it with its caller's permissions.
type registries struct {
	registry *inventory.Registry
	calls    chan struct{}
}

func deviceRoutes(registry *inventory.Registry) []api.Route {
	r := registries{registry, make(chan struct{}, registriesMax)}
	selector := api.Parameter{Name: "select", Text: "only the devices that match this selector", Default: ""}
	return []api.Route{
		api.Get("devices", "List the devices of the registry", r.list, paged(selector)...),
		api.Get("devices/{name}", "Show a device by its id or any of its names, with / written as %2F", r.show),
		api.Get("duplicates", "List pairs of devices that may be one, with the edits that merge them", r.duplicates,
			paged()...),
		api.Change("POST", "devices", "Add, edit, move, merge, replace, split, retire or import devices", r.edit),
	}
}

func (r registries) use(ctx context.Context, c *api.Call, do func(*kgo.Client, *inventory.Registry) error) error {
	select {
	case r.calls <- struct{}{}:
		defer func() { <-r.calls }()
	case <-ctx.Done():
		return ctx.Err()
	}
	client, err := c.Client()
	if err == nil {
		err = r.registry.Refresh(ctx, client)
	}
	if err == nil {
		err = do(client, r.registry)
	}
	switch {
	case errors.Is(err, inventory.ErrInvalid):
		return admin.InvalidError(err.Error())
	case errors.Is(err, inventory.ErrNotFound):
		return admin.NotFoundError(err.Error())
	case errors.Is(err, inventory.ErrConflict):
		return admin.ConflictError(err.Error())
	}
	return err
}

func (r registries) list(ctx context.Context, c *api.Call) (out devicePage, err error) {
	err = r.use(ctx, c, func(_ *kgo.Client, registry *inventory.Registry) error {
		selector, err := inventory.ParseSelector(c.Text("select"))
		if err == nil {
			out.Devices, out.Total = api.Page(c, registry.Select(selector),
				func(d inventory.Device) string { return d.Name + " " + d.Label() })
			out.Invalid = registry.Status().Invalid
		}
		return err
	})
	return out, err
}

func (r registries) duplicates(ctx context.Context, c *api.Call) (out duplicatePage, err error) {
	err = r.use(ctx, c, func(_ *kgo.Client, registry *inventory.Registry) error {
		out.Duplicates, out.Total = api.Page(c, registry.Duplicates(),
			func(d inventory.Duplicate) string { return d.Device.Name + " " + d.Into.Name })
		return nil
	})
	return out, err
}

func (r registries) show(ctx context.Context, c *api.Call) (out inventory.Device, err error) {
	err = r.use(ctx, c, func(_ *kgo.Client, registry *inventory.Registry) (err error) {
		out, err = registry.Find(c.Path("name"))
		return err
	})
	return out, err
}

func (r registries) edit(ctx context.Context, c *api.Call, body *deviceEdits) (out deviceOutcomes, err error) {
	err = r.use(ctx, c, func(client *kgo.Client, registry *inventory.Registry) (err error) {
		var imported []inventory.Edit
		if body.CSV != "" {
			if imported, err = inventory.ParseCSV([]byte(body.CSV)); err != nil {
				return err
			}
		}
		out.Outcomes, err = registry.Edit(ctx, client, admin.UserName(c.Who.Principal),
			append(body.Edits, imported...), body.DryRun)
		return err
	})
	return out, err
}
