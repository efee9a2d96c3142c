package routes

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"sluice/core/admin"
	"sluice/core/inventory"
	"sluice/core/rest/api"
)

const (
	// waitSecondsMax leaves a call time to respond before the API's own timeout.
	waitSecondsMax = 30
	// waitingMax keeps half of the API's concurrent calls free for other requests.
	waitingMax = 16
)

type commandPage struct {
	Commands []admin.Command `json:"commands"`
	Total    int             `json:"total"`
	Warnings []string        `json:"warnings,omitempty"`
}

type presencePage struct {
	Devices []admin.DevicePresence `json:"devices"`
	Total   int                    `json:"total"`
	Invalid int                    `json:"invalid_records,omitempty"`
}

type commands struct {
	waiting chan struct{} // has an element for each call that waits for a final state
	devices *inventory.Dispatcher
}

func commandRoutes(registry *inventory.Registry) []api.Route {
	device := api.Parameter{Name: "device", Text: "only this device", Default: ""}
	gateway := api.Parameter{Name: "gateway", Text: "only this gateway", Default: ""}
	state := func(words []string) api.Parameter {
		return api.Parameter{Name: "state", Text: "only this state", Default: "", Words: append([]string{""}, words...)}
	}
	since := api.Parameter{Name: "since", Text: "only commands sent at or after this RFC 3339 time", Default: ""}
	wait := api.Parameter{
		Name: "wait", Text: "seconds to wait for a final state", Default: 0, Most: waitSecondsMax, Seconds: true,
	}
	w := commands{make(chan struct{}, waitingMax), &inventory.Dispatcher{Registry: registry}}
	send := change("POST", "commands", "Send a command to a device", w.send)
	cancel := change("POST", "commands/{id}/cancel", "Cancel a command that has not been delivered", w.cancel)
	send.Parameters, cancel.Parameters = []api.Parameter{wait}, []api.Parameter{gateway, wait}
	return []api.Route{
		get("commands", "List commands, the newest first", w.list,
			paged(device, gateway, state(admin.CommandStates), since)...),
		send,
		get("commands/{id}", "Show the state of a command and the device's response", w.show, gateway, wait),
		cancel,
		get("presence", "List devices as online, offline or unknown", w.presence,
			paged(device, gateway, state(admin.PresenceStates))...),
	}
}

func (w commands) list(ctx context.Context, c call) (out commandPage, err error) {
	q := admin.CommandQuery{Device: c.Text("device"), Gateway: c.Text("gateway")}
	if text := c.Text("since"); text != "" {
		if q.Since, err = time.Parse(time.RFC3339, text); err != nil {
			return out, api.Refuse(http.StatusBadRequest,
				"invalid value %q for the parameter since: use a time such as 2026-07-01T14:00:00Z", text)
		}
	}
	log, err := c.admin.WithDispatcher(w.devices).ReadCommands(ctx, q)
	if err != nil {
		return out, err
	}
	out.Commands, out.Total = api.Page(c.Call, log.Commands("", c.Text("state"), time.Now()),
		func(c admin.Command) string { return c.Device })
	out.Warnings = log.Warnings()
	return out, nil
}

func (w commands) presence(ctx context.Context, c call) (out presencePage, err error) {
	log, err := c.admin.ReadPresence(ctx)
	if err != nil {
		return out, err
	}
	name, gateway, state := c.Text("device"), c.Text("gateway"), c.Text("state")
	var found []admin.DevicePresence
	if p, ok := log.Device(name, time.Now()); ok {
		found = append(found, p)
	} else if name == "" {
		found = log.Devices("", "", time.Now())
	} else if p, err := c.admin.WithDispatcher(w.devices).FindPresence(ctx, name); err == nil {
		found = append(found, p)
	} else if !errors.As(err, new(admin.NotFoundError)) {
		return out, err
	}
	found = slices.DeleteFunc(found, func(p admin.DevicePresence) bool {
		return gateway != "" && p.Gateway != gateway || state != "" && p.State != state
	})
	out.Devices, out.Total = api.Page(c.Call, found, func(p admin.DevicePresence) string { return p.Device })
	out.Invalid = log.Invalid()
	return out, nil
}

func (w commands) send(ctx context.Context, c call, n *admin.NewCommand) (admin.Command, error) {
	f, err := c.admin.WithDispatcher(w.devices).SendCommand(ctx, *n, admin.UserName(c.Who.Principal))
	if err != nil {
		return admin.Command{}, err
	}
	_ = w.wait(ctx, c, f) // the command was sent, so the caller needs its id whatever happens
	return f.Command, nil
}

func (w commands) show(ctx context.Context, c call) (admin.Command, error) {
	f, err := c.admin.FindCommand(ctx, c.Path("id"), c.Text("gateway"))
	if err != nil {
		return admin.Command{}, err
	}
	err = w.wait(ctx, c, f)
	return f.Command, err
}

func (w commands) cancel(ctx context.Context, c call, _ *struct{}) (admin.Command, error) {
	f, err := c.admin.FindCommand(ctx, c.Path("id"), c.Text("gateway"))
	if err == nil {
		err = f.Cancel(ctx, admin.UserName(c.Who.Principal))
	}
	if err != nil {
		return admin.Command{}, err
	}
	err = w.wait(ctx, c, f)
	return f.Command, err
}

// wait follows a command for as long as the call asks. A state that is not final by then is no error.
func (w commands) wait(ctx context.Context, c call, f *admin.FollowedCommand) error {
	select {
	case w.waiting <- struct{}{}:
		defer func() { <-w.waiting }()
	default:
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(c.Number("wait"))*time.Second)
	defer cancel()
	if err := f.Wait(ctx, nil); !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return nil
}
