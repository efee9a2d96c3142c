package dashboard

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/valyala/fasthttp"

	"sluice/bridge/internal/access/grant"
	"sluice/bridge/internal/documents"
	"sluice/core/inventory"
	weborigin "sluice/core/origin"
)

// routeTimeout limits a Route, so that it responds before the page gives up on it.
const routeTimeout = 20 * time.Second

// Route is an endpoint that another part of the bridge implements. Its result is returned as JSON. An error is returned
// with status 503, unless it is a StatusError.
type Route func(context.Context, *Request) (any, error)

// Request is an authenticated request to a Route. It is valid until the route returns.
type Request struct {
	User     string // "" if the dashboard has no login
	Password string // with Login.KeepPassword; "" if the session began before the bridge started
	Address  string // the client's IP address
	Body     []byte
	query    *fasthttp.Args
}

// Query returns a parameter of the URL.
func (r *Request) Query(name string) string { return string(r.query.Peek(name)) }

// StatusError is an error with an HTTP status.
type StatusError struct {
	Status  int
	Message string
}

func (e StatusError) Error() string { return e.Message }

func (d *Dashboard) serveRoute(ctx *fasthttp.RequestCtx, route Route) {
	if ctx.IsPost() && !d.checkSource(ctx) {
		return
	}
	user, ok := d.who(ctx)
	if !ok {
		return
	}
	r := &Request{Address: ctx.RemoteIP().String(), Body: ctx.PostBody(), query: ctx.QueryArgs()}
	if user != nil {
		r.User, r.Password = user.User, user.password
	}
	within, cancel := context.WithTimeout(ctx, routeTimeout)
	defer cancel()
	result, err := route(within, r)
	if known, ok := errors.AsType[StatusError](err); ok {
		fail(ctx, known.Status, err.Error())
	} else if errors.Is(err, grant.ErrDenied) {
		fail(ctx, fasthttp.StatusForbidden, err.Error())
	} else if errors.Is(err, documents.ErrConflict) || errors.Is(err, inventory.ErrConflict) {
		fail(ctx, fasthttp.StatusConflict, err.Error())
	} else if errors.Is(err, documents.ErrInvalid) || errors.Is(err, inventory.ErrInvalid) {
		fail(ctx, fasthttp.StatusBadRequest, err.Error())
	} else if errors.Is(err, inventory.ErrNotFound) {
		fail(ctx, fasthttp.StatusNotFound, err.Error())
	} else if err != nil {
		fail(ctx, fasthttp.StatusServiceUnavailable, err.Error())
	} else {
		writeJSON(ctx, result)
	}
}

// callerOf returns the rights of a session, which is nil without a login.
func (d *Dashboard) callerOf(s *session) *grant.Caller {
	c := &grant.Caller{Grants: []grant.Grant{{Rights: grant.View}}}
	if s == nil || s.Change {
		c.Grants[0].Rights |= grant.Acknowledge
	}
	if s != nil {
		c.Name = s.User
	} else if weborigin.IsLoopback(d.o.Listen) {
		c.Grants[0].Rights |= grant.Edit | grant.Administer
	}
	if d.o.Sender != nil && d.o.Sender(c.Name) {
		c.Grants[0].Rights |= grant.Command
	}
	return c
}

// checkSource rejects a POST that another site's page may have made a browser send.
func (d *Dashboard) checkSource(ctx *fasthttp.RequestCtx) bool {
	h, host := &ctx.Request.Header, string(ctx.Host())
	switch from := string(h.Peek("Origin")); {
	case mediaType(ctx) != "application/json":
		fail(ctx, fasthttp.StatusUnsupportedMediaType, "the Content-Type must be application/json")
	case !weborigin.IsSame(from, string(h.Peek("Sec-Fetch-Site")), host):
		fail(ctx, fasthttp.StatusForbidden, fmt.Sprintf("cross-origin request from %q rejected", from))
	default:
		return d.checkHost(ctx)
	}
	return false
}

// checkHost rejects a public name that is not ours, whose owner could make it resolve to this machine (DNS rebinding).
// With a login that gains nothing, because a browser keeps credentials separate for each host name.
func (d *Dashboard) checkHost(ctx *fasthttp.RequestCtx) bool {
	host := string(ctx.Host())
	if d.logins != nil || weborigin.IsOwnHost(host, func() []string { return d.o.Hosts }) {
		return true
	}
	fail(ctx, fasthttp.StatusMisdirectedRequest, fmt.Sprintf("the Host header %q is not a name of this bridge: "+
		"use its IP address, or add the name to dashboard.hosts in the bridge's configuration", host))
	return false
}

// Connection says through which connection a device's last message came. One connection can carry several devices.
type Connection struct {
	Zone, Device          string
	Gateway, User, Client string
}

func (d *device) connection() Connection {
	return Connection{d.zone, d.id, d.message.Gateway, d.message.User, d.message.Client}
}

// Connection returns the connection of a device that has readings.
func (d *Dashboard) Connection(zone, device string) (Connection, bool) {
	d.model.mu.Lock()
	defer d.model.mu.Unlock()
	if found := d.model.devices[deviceKey{zone, device}]; found != nil {
		return found.connection(), true
	}
	return Connection{}, false
}

// Connections returns the connections of all devices, in no order.
func (d *Dashboard) Connections() []Connection {
	d.model.mu.Lock()
	defer d.model.mu.Unlock()
	all := make([]Connection, 0, len(d.model.devices))
	for _, device := range d.model.devices {
		all = append(all, device.connection())
	}
	return all
}
