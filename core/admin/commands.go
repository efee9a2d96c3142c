package admin

import (
	"context"

	"sluice/core/devicemsg"
	"sluice/core/inventory"
)

// Package inventory implements commands and presence, because the bridge needs them too.
type (
	// NewCommand is a command to send.
	NewCommand = inventory.NewCommand
	// Command is a command for a device, with its current state.
	Command = inventory.Command
	// FollowedCommand is one command whose state can be polled.
	FollowedCommand = inventory.FollowedCommand
	// CommandQuery selects commands.
	CommandQuery = inventory.CommandQuery
	// DevicePresence is the state of a device's connection.
	DevicePresence = inventory.DevicePresence
)

// CommandStates are the values of Command.State.
var CommandStates = []string{
	string(devicemsg.Queued), string(devicemsg.AtGateway), string(devicemsg.Delivered), string(devicemsg.Succeeded),
	string(devicemsg.Failed), string(devicemsg.Expired), string(devicemsg.Cancelled), string(devicemsg.Refused),
	string(devicemsg.Unknown),
}

// PresenceStates are the values of DevicePresence.State.
var PresenceStates = []string{string(devicemsg.Online), string(devicemsg.Offline), string(devicemsg.Unreachable)}

// IsDenied reports whether a client lacks permission for a topic.
func IsDenied(err error) bool { return inventory.IsDenied(err) }

// SendCommand writes a command to the topic of its device's gateway, as inventory.Dispatcher does.
func (c *Client) SendCommand(ctx context.Context, n NewCommand, sender string) (*FollowedCommand, error) {
	return c.devices.Send(ctx, c.kafka, n, sender)
}

// FindCommand returns the command with an id. gateway may be empty unless several gateways have that id.
func (c *Client) FindCommand(ctx context.Context, id, gateway string) (*FollowedCommand, error) {
	return inventory.FindCommand(ctx, c.kafka, id, gateway)
}

// CommandLog joins the command topics with the topic of states. It is not safe for concurrent use.
type CommandLog struct{ commandLog }

type commandLog = inventory.CommandLog

// NewCommandLog returns an empty log. Refresh fills it.
func NewCommandLog(q CommandQuery) *CommandLog { return &CommandLog{*inventory.NewCommandLog(q)} }

// Refresh reads the records that were added since the last call.
func (l *CommandLog) Refresh(ctx context.Context, c *Client) error {
	return l.commandLog.Refresh(ctx, c.kafka)
}

// ReadCommands reads the commands that a query selects. Its Device may be any name of a device.
func (c *Client) ReadCommands(ctx context.Context, q CommandQuery) (*CommandLog, error) {
	l, err := c.devices.Commands(ctx, c.kafka, q)
	return &CommandLog{*l}, err
}

// PresenceLog is a copy of the presence topic. The zero value is empty. It is not safe for concurrent use.
type PresenceLog struct{ presenceLog }

type presenceLog = inventory.PresenceLog

// Refresh reads the records that were added since the last call.
func (l *PresenceLog) Refresh(ctx context.Context, c *Client) error {
	return l.presenceLog.Refresh(ctx, c.kafka)
}

// ReadPresence reads the presence topic. The result is empty if no gateway reports presence.
func (c *Client) ReadPresence(ctx context.Context) (*PresenceLog, error) {
	l := &PresenceLog{}
	return l, l.Refresh(ctx, c)
}

// FindPresence returns the presence of a device by any of its names.
func (c *Client) FindPresence(ctx context.Context, name string) (DevicePresence, error) {
	return c.devices.Presence(ctx, c.kafka, name)
}
