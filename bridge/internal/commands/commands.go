// Package commands serves presence and commands to the dashboard.
package commands

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/bridge/client"
	"sluice/bridge/dashboard"
	"sluice/bridge/internal/access"
	"sluice/bridge/stream"
	"sluice/core/inventory"
	"sluice/core/payload/decode"
	"sluice/core/systopic"
)

const (
	// commandsShown is how many commands a device's page lists.
	commandsShown = 10
	// requestTimeout is sent with the Kafka requests that have one.
	requestTimeout = 10 * time.Second
	// permissionInterval is how long the bridge remembers whether a user of the cluster may view commands.
	permissionInterval = time.Minute
)

// What a user may do with commands. The page has a text for each.
const (
	accessSend   = "send"
	accessView   = "view"   // the configuration does not allow sending
	accessLogin  = "login"  // the user must log in again
	accessDenied = "denied" // the user may not read commands
)

// Options of a Service.
type Options struct {
	Config     *Config
	Brokers    []string
	KgoOptions []kgo.Opt
	Logins     *access.Logins
	Registry   *inventory.Registry // its owner keeps it current
	Mappings   *decode.Source
	Dashboard  func() *dashboard.Dashboard // called only while a request is served
}

// Service has the dashboard's routes for presence and commands.
type Service struct {
	o          Options
	client     *kgo.Client // set by Serve
	dispatcher inventory.Dispatcher
	presence   sharedLog[*inventory.PresenceLog]
	log        sharedLog[*inventory.CommandLog]

	mu          sync.Mutex
	permissions map[string]permission // by user of the cluster
}

type permission struct {
	mayView bool
	until   time.Time
}

// New returns a service. It does not need the cluster.
func New(o Options) *Service {
	c := &Service{o: o, permissions: map[string]permission{}}
	c.dispatcher.Registry = o.Registry
	c.presence.turn, c.presence.log = make(chan struct{}, 1), &inventory.PresenceLog{}
	c.log.turn, c.log.log = make(chan struct{}, 1), inventory.NewCommandLog(inventory.CommandQuery{})
	return c
}

// Routes returns the routes, which work only within Serve.
func (c *Service) Routes() map[string]dashboard.Route {
	return map[string]dashboard.Route{
		// The numbers of devices by connection state, and up to 500 devices.
		// - state: Only devices in this state.
		// - q: Only devices whose name contains this text.
		// - limit: Maximum number of devices.
		// - offset: Number of devices to skip.
		// - Response: presenceList
		"GET /api/v1/presence": c.listPresence,
		// A device's presence, buttons and last ten commands.
		// - device: Required. Name of the device.
		// - zone: Zone of the device, if it has one.
		// - Response: deviceCommands
		"GET /api/v1/commands": c.showDevice,
		// Send a command to a device, and return the command.
		// - Request: inventory.NewCommand
		"POST /api/v1/commands": c.send,
		// Ask the gateway to cancel a command, and return the command.
		// - Request: struct{ ID, Gateway string }
		"POST /api/v1/commands/cancel": c.cancel,
	}
}

// Serve runs the dashboard with the Kafka client that its routes share.
func (c *Service) Serve(ctx context.Context) error {
	kafka, err := newCommandClient(c.o.Brokers, c.o.KgoOptions)
	if err != nil {
		return err
	}
	defer kafka.Close()
	c.client = kafka
	return c.o.Dashboard().Run(ctx)
}

func newCommandClient(brokers []string, connection []kgo.Opt) (*kgo.Client, error) {
	return client.New(brokers, "sluice-dashboard", connection, kgo.MetadataMinAge(refreshInterval),
		kgo.RetryTimeout(requestTimeout), kgo.DisableClientMetrics())
}

// deviceCommands is the response of the dashboard's GET /api/v1/commands.
type deviceCommands struct {
	Presence *inventory.DevicePresence `json:"presence"` // null if no gateway reports the device
	// OtherClient is set if the device shares its name in presence with another client, which would get the command.
	OtherClient bool                `json:"other_client,omitempty"`
	Access      string              `json:"access,omitempty"` // "" if its gateway does not accept commands
	Buttons     []offeredButton     `json:"buttons"`
	Commands    []inventory.Command `json:"commands"`
}

type offeredButton struct {
	Label   stream.Text          `json:"label"`
	Command inventory.NewCommand `json:"command"`
}

func (c *Service) showDevice(ctx context.Context, r *dashboard.Request) (any, error) {
	out, device := deviceCommands{Buttons: []offeredButton{}, Commands: []inventory.Command{}}, r.Query("device")
	if device == "" {
		return nil, dashboard.StatusError{
			Status: http.StatusBadRequest, Message: `the query parameter "device" is required`,
		}
	}
	connection, hasReadings := c.o.Dashboard().Connection(r.Query("zone"), device)
	if !hasReadings {
		connection.Client = device // an actuator is known only from presence
	}
	registry := c.o.Registry
	registered, _ := registry.Device(registry.Holder(c.o.Mappings.Decoder().Devices(), r.Query("zone"), device))
	gateway := "" // of a device that does not roam
	if registered.Address.Gateway != "" {
		gateway = connection.Gateway
	}
	err := c.presence.use(ctx, c.client, func(log *inventory.PresenceLog) {
		p, ok := presenceOf(log, connection, time.Now())
		if ok && gateway != "" {
			p, ok = log.DeviceAt(p.Device, gateway, time.Now())
		}
		if ok {
			out.Presence = &p
		}
	})
	p := out.Presence
	if err != nil && !inventory.IsDenied(err) {
		return nil, err
	} else if p == nil || !p.Commands {
		return out, nil
	}
	clientID := cmp.Or(p.Client, p.Device)
	out.OtherClient = hasReadings && p.Device == connection.User && p.Protocol == "mqtt" && clientID != connection.Client
	if out.Access, err = c.access(ctx, r); err != nil || out.Access == accessLogin || out.Access == accessDenied {
		return out, err
	}
	name := device // as the hardware knows it, which may have replaced the device's first
	for _, member := range registry.Family(registered.ID) {
		if slices.Equal(member.Seen.Senders, registered.Seen.Senders) {
			name = member.Address.Name
		}
	}
	for _, b := range c.o.Config.Buttons {
		if stream.Fits(b.Devices, device) || stream.Fits(b.Devices, name) {
			command := b.command(name, p.Device, clientID)
			command.Gateway = gateway
			out.Buttons = append(out.Buttons, offeredButton{b.Label, command})
		}
	}
	err = c.log.use(ctx, c.client, func(log *inventory.CommandLog) {
		all := slices.DeleteFunc(log.Commands(p.Device, "", time.Now()), func(c inventory.Command) bool {
			return gateway != "" && c.Gateway != gateway
		})
		out.Commands = all[:min(len(all), commandsShown)]
	})
	return out, err
}

// access returns what a user may do. For a user of the cluster, the core decides about each command.
func (c *Service) access(ctx context.Context, r *dashboard.Request) (string, error) {
	switch {
	case len(c.o.Logins.Core) > 0:
	case c.o.Config.Anonymous || r.User != "" && slices.Contains(c.o.Config.Senders, r.User):
		return accessSend, nil
	default:
		return accessView, nil
	}
	if r.Password == "" {
		return accessLogin, nil
	}
	switch mayView, err := c.mayView(ctx, r); {
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		return accessLogin, nil // the password has changed
	case !mayView:
		return accessDenied, err
	}
	return accessSend, nil
}

func (c *Service) mayView(ctx context.Context, r *dashboard.Request) (bool, error) {
	c.mu.Lock()
	known := c.permissions[r.User]
	c.mu.Unlock()
	if time.Now().Before(known.until) {
		return known.mayView, nil
	}
	topics, err := c.o.Logins.DescribeTopicsAs(ctx, r.User, r.Password, systopic.CommandStates)
	if err != nil {
		return false, fmt.Errorf("look up the permissions of user %s: %w", r.User, err)
	}
	mayView := len(topics) == 1 && topics[0].ErrorCode == 0 &&
		topics[0].AuthorizedOperations&(1<<kmsg.ACLOperationRead) != 0
	c.mu.Lock()
	defer c.mu.Unlock()
	c.permissions[r.User] = permission{mayView, time.Now().Add(permissionInterval)}
	return mayView, nil
}

func (c *Service) send(ctx context.Context, r *dashboard.Request) (any, error) {
	var n inventory.NewCommand
	return c.change(ctx, r, &n, func(client *kgo.Client, sender string) (*inventory.FollowedCommand, error) {
		return c.dispatcher.Send(ctx, client, n, sender)
	})
}

func (c *Service) cancel(ctx context.Context, r *dashboard.Request) (any, error) {
	var which struct{ ID, Gateway string }
	return c.change(ctx, r, &which, func(client *kgo.Client, sender string) (*inventory.FollowedCommand, error) {
		f, err := inventory.FindCommand(ctx, client, which.ID, which.Gateway)
		if err != nil {
			return nil, err
		}
		return f, f.Cancel(ctx, sender)
	})
}

// change decodes a request into body, and calls do if the user may send commands. A user of the cluster acts with the
// user's own credentials, so the bridge needs no permission to send, and the audit log names the person.
func (c *Service) change(
	ctx context.Context, r *dashboard.Request, body any,
	do func(client *kgo.Client, sender string) (*inventory.FollowedCommand, error),
) (any, error) {
	if err := c.checkSender(ctx, r); err != nil {
		return nil, err
	}
	d := json.NewDecoder(bytes.NewReader(r.Body))
	d.DisallowUnknownFields()
	if d.Decode(body) != nil {
		return nil, withStatus(inventory.InvalidError(
			"the body must be a JSON object with the fields in docs/concepts/command-delivery.md"))
	}
	acting := c.client
	if brokers := c.o.Logins.Core; len(brokers) > 0 {
		options, err := c.o.Logins.OptionsAs(r.User, r.Password)
		if err != nil {
			return nil, err
		}
		kafka, err := newCommandClient(brokers, options)
		if err != nil {
			return nil, err
		}
		defer kafka.Close()
		acting = kafka
	}
	f, err := do(acting, fmt.Sprintf("%s (dashboard, %s)", cmp.Or(r.User, "anonymous"), r.Address))
	if err != nil {
		return nil, withStatus(err)
	}
	return f.Command, nil
}

func (c *Service) checkSender(ctx context.Context, r *dashboard.Request) error {
	allowed, err := c.access(ctx, r)
	refusal := dashboard.StatusError{Status: http.StatusForbidden}
	switch {
	case err != nil || allowed == accessSend:
		return err
	case allowed == accessLogin:
		refusal.Status, refusal.Message = http.StatusUnauthorized, "log in again to send commands"
	case allowed == accessDenied:
		refusal.Message = r.User + ` may not send commands: an administrator can grant the role "command"`
	case r.User != "":
		refusal.Message = r.User + " may not send commands: add the name to dashboard.commands.senders"
	default:
		refusal.Message = "sending commands is disabled: set dashboard.login, or dashboard.commands.anonymous"
	}
	return refusal
}

func withStatus(err error) error {
	out := dashboard.StatusError{Status: http.StatusServiceUnavailable, Message: err.Error()}
	switch {
	case errors.As(err, new(inventory.InvalidError)):
		out.Status = http.StatusBadRequest
	case errors.As(err, new(inventory.NotFoundError)):
		out.Status = http.StatusNotFound
	case errors.As(err, new(inventory.ConflictError)):
		out.Status = http.StatusConflict
	case inventory.IsDenied(err):
		out.Status = http.StatusForbidden
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		out.Status = http.StatusUnauthorized
	}
	return out
}
