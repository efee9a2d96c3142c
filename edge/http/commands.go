package http

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"sluice/core/devicemsg"
	"sluice/edge/command"
	"sluice/edge/device"
	"sluice/edge/ingest"
)

const (
	commandsPath = "/v1/commands"
	// pollWaitMax limits how long a poll holds one of the connectionsMax connections.
	// Limit: Time for which an HTTP device can wait for a command in one request.
	pollWaitMax = 5 * time.Minute
)

func isCommands(ctx *fasthttp.RequestCtx) bool {
	path := string(ctx.Path())
	return path == commandsPath || strings.HasPrefix(path, commandsPath+"/")
}

// seen notes the presence of a device that has sent messages, and offers them as responses to its commands.
func (s *Server) seen(inputs []ingest.Input) {
	if s.presence == nil || len(inputs) == 0 {
		return
	}
	if name := s.deviceName(inputs[0].User, inputs[0].Client); name != "" {
		s.presence.Request(name)
		s.commands.Observe(name, inputs[0].Topic, inputs[0].Payload)
	}
}

func (s *Server) deviceName(user, client string) string {
	if client == anonymousClient {
		client = ""
	}
	return s.presence.Name(user, client)
}

// caller is the device behind a request for commands.
type caller struct {
	device, user, client string
	login                *device.Login // nil on a gateway that is open to all devices
}

func (s *Server) serveCommands(ctx *fasthttp.RequestCtx) {
	who, err := s.caller(ctx)
	if err == nil {
		s.presence.Request(who.device)
		if rest := strings.Trim(string(ctx.Path())[len(commandsPath):], "/"); rest == "" {
			err = s.poll(ctx, who)
		} else {
			err = s.respond(ctx, who, rest)
		}
	}
	if errors.Is(err, command.ErrStopped) {
		err = context.Canceled
	}
	if err != nil {
		s.refuse(ctx, err)
	}
}

func (s *Server) caller(ctx *fasthttp.RequestCtx) (who caller, err error) {
	if s.commands == nil {
		return who, refuse(fasthttp.StatusNotFound, "commands are disabled on this gateway",
			"set commands.enabled: true in its configuration")
	}
	if name := ctx.QueryArgs().Peek("device"); len(name) > 0 {
		ctx.Request.Header.SetBytesV("X-Client-Id", name)
	}
	if who.client, who.login, err = s.mayPublish(ctx, ""); err != nil {
		return who, err
	}
	if who.login != nil {
		who.user = who.login.Name
	}
	if who.device = s.deviceName(who.user, who.client); who.device == "" {
		return who, refuse(fasthttp.StatusBadRequest, "the request does not name a device",
			"authenticate as the device, or add ?device=NAME")
	}
	return who, nil
}

func methodNotAllowed(ctx *fasthttp.RequestCtx, allowed string) error {
	return &refusal{code: fasthttp.StatusMethodNotAllowed, text: string(ctx.Method()) + " is not allowed here",
		hint: "use " + allowed, allowMethod: allowed}
}

// poller receives at most one command for a request.
type poller struct {
	caller
	devices *device.Registry
	taken   bool
	command chan devicemsg.Command
}

// Ready implements command.Receiver. A poll can last minutes, so it checks that the device has not been revoked.
func (p *poller) Ready(c *devicemsg.Command) command.Readiness {
	if p.taken {
		return command.NotReady
	}
	if p.login != nil {
		login, err := p.devices.Again(p.login)
		if err != nil {
			return command.NotReady
		}
		if c.Topic != "" && !login.MaySubscribe(p.client, c.Topic) {
			return command.NotPermitted
		}
	}
	return command.Acknowledged
}

// Send implements command.Receiver.
func (p *poller) Send(_ context.Context, c *devicemsg.Command, _ command.Readiness, _ time.Duration) error {
	if p.taken {
		return command.ErrNotSent
	}
	p.taken = true
	p.command <- *c
	return nil
}

// poll returns the device's next command. The command is not delivered until the device says so in another request.
func (s *Server) poll(ctx *fasthttp.RequestCtx, who caller) error {
	if !ctx.IsGet() {
		return methodNotAllowed(ctx, "GET")
	}
	wait, err := pollWait(string(ctx.QueryArgs().Peek("wait")))
	if err != nil {
		return err
	}
	p := &poller{caller: who, devices: s.devices, command: make(chan devicemsg.Command, 1)}
	link := s.commands.Attach(who.device, who.user, p)
	waiting, cancel := context.WithTimeout(s.polling, wait)
	defer cancel()
	var c devicemsg.Command
	if err = s.sync(); err == nil {
		select {
		case c = <-p.command:
		case <-waiting.Done():
		}
	}
	if link.Close(); len(p.command) > 0 {
		c = <-p.command
	}
	ctx.Response.Header.Set("Cache-Control", "no-store")
	if c.ID == "" {
		ctx.SetStatusCode(fasthttp.StatusNoContent)
		return err
	}
	ctx.Response.Header.Set("Sluice-Command-Id", c.ID)
	ctx.Response.Header.Set("Sluice-Command-Expires", c.Expires.Format(time.RFC3339))
	if c.Topic != "" {
		ctx.Response.Header.Set("Sluice-Command-Topic", c.Topic)
	}
	ctx.Response.Header.Set("X-Content-Type-Options", "nosniff")
	ctx.SetContentType(cmp.Or(c.ContentType, typeRaw))
	ctx.SetBody(c.Payload)
	return nil
}

func (s *Server) sync() error {
	ctx, cancel := context.WithTimeout(s.stop, s.config.Timeout)
	defer cancel()
	return s.commands.Sync(ctx)
}

// pollWait reads a duration, or a number of seconds.
func pollWait(text string) (time.Duration, error) {
	if _, err := strconv.ParseUint(text, 10, 32); err == nil {
		text += "s"
	}
	wait, err := time.ParseDuration(cmp.Or(text, "0s"))
	if err != nil || wait < 0 || wait > pollWaitMax {
		return 0, refuse(fasthttp.StatusBadRequest, fmt.Sprintf("wait: %.40q is not a duration from 0s to 5m", text),
			"use, for example, ?wait=30s")
	}
	return wait, nil
}

var answerStates = map[string]devicemsg.State{
	"": devicemsg.Succeeded, "failed": devicemsg.Failed, "ack": devicemsg.Delivered,
}

// respond stores an acknowledgement or a response.
func (s *Server) respond(ctx *fasthttp.RequestCtx, who caller, path string) error {
	id, action, _ := strings.Cut(path, "/")
	state, known := answerStates[action]
	if !known {
		return refuse(fasthttp.StatusNotFound, "no such path: "+string(ctx.Path()),
			"respond with POST /v1/commands/ID, /v1/commands/ID/failed or /v1/commands/ID/ack")
	}
	if !ctx.IsPost() {
		return methodNotAllowed(ctx, "POST")
	}
	body, err := s.content(ctx)
	if err != nil {
		return err
	}
	a := command.Answer{ID: id, Device: who.device, User: who.user, State: state, Response: body, Exact: true}
	if err := s.commands.Answer(a); err != nil {
		return refuse(fasthttp.StatusNotFound, err.Error(),
			"take the command ID from the Sluice-Command-Id header of the response to GET /v1/commands")
	}
	ctx.SetStatusCode(fasthttp.StatusNoContent)
	return s.sync()
}
