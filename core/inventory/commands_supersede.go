package inventory

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/devicemsg"
	"sluice/core/hint"
	"sluice/core/systopic"
)

// supersededBy begins the sender of a cancellation that a newer command has caused. A gateway of an earlier release
// would refuse a record with a field for this.
const supersededBy = "superseded by the command "

// leftGateways returns the other gateways at which a command for a roaming device may be waiting.
func leftGateways(everywhere []devicemsg.Presence, current string) (left []string) {
	for _, p := range everywhere {
		if p.Gateway != current && p.Commands {
			left = append(left, p.Gateway)
		}
	}
	return left
}

// supersede cancels the commands that wait for a device at the gateways that it has left. The device would otherwise
// execute them after the new command, when it returns there. It returns warnings for the sender.
func supersede(ctx context.Context, kafka *kgo.Client, n NewCommand, left []string) ([]string, error) {
	warnings, err := cancelWaiting(ctx, kafka, n, left)
	switch {
	case IsDenied(err): // the sender may be restricted to one gateway
		return append(warnings, "older commands at other gateways may still reach the device: "+err.Error()), nil
	case err != nil:
		return nil, hint.With(fmt.Errorf("cancel older commands for %q at other gateways: %w", n.Device, err),
			"try again, or specify the gateway (--gateway) to send the command without cancelling them")
	}
	return warnings, nil
}

func cancelWaiting(ctx context.Context, kafka *kgo.Client, n NewCommand, left []string) (warnings []string, err error) {
	if len(left) == 0 {
		return nil, nil
	}
	recently := time.Now().Add(-clockDifferenceMax)
	l := NewCommandLog(CommandQuery{Device: n.Device, Since: recently.Add(-devicemsg.TTLMax)})
	l.narrowed.expiringAfter = recently // so that the states are read only if a command may be waiting
	for _, gateway := range left {
		l.narrowed.topics = append(l.narrowed.topics, systopic.CommandsOf(gateway))
	}
	if err := l.Refresh(ctx, kafka); err != nil {
		return nil, err
	}
	for _, e := range l.sorted() {
		if state := e.progress.State; e.cancelled || state != "" && state != devicemsg.AtGateway {
			continue
		}
		value, err := devicemsg.Command{Cancel: e.command.ID, Device: n.Device, Sender: supersededBy + n.ID}.Encode()
		if err == nil {
			err = writeCommand(ctx, kafka, e.gateway, n.Device, value)
		}
		if err != nil {
			return warnings, fmt.Errorf("cancel the command %s at the gateway %s: %w", e.command.ID, e.gateway, err)
		}
		warnings = append(warnings, fmt.Sprintf("requested the cancellation of the older command %s, "+
			"which was waiting for this device at the gateway %s", e.command.ID, e.gateway))
	}
	return warnings, nil
}
