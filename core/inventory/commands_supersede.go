package inventory

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/devicemsg"
	"sluice/core/hint"
	"sluice/core/systopic"
	"sluice/core/wait"
)

// supersededBy begins the sender of a cancellation that a newer command has caused. A gateway of an earlier release
// would refuse a record with a field for this.
const supersededBy = "superseded by the command "

const (
	// confirmMax is how long a sender waits for a gateway to read a cancellation. It allows for a satellite link.
	confirmMax  = 3 * time.Second
	confirmPoll = 100 * time.Millisecond

	unorderedWarning = "older commands at other gateways may still reach the device: "
	unorderedHint    = "try again later, or send the command with --unordered (in the API, unordered) " +
		"if older commands may run after it"
)

// leftGateway is a gateway at which a command for a roaming device may be waiting.
type leftGateway struct {
	name string
	// connected is set if it reports the name as online. That is another device, unless the gateway has lost its link.
	connected bool
	// checks is set if it reads its topic before it delivers a waiting command: it is stopped, or has commands.roaming.
	checks bool
}

// otherGateways returns the gateways that have reported the device of a command, except the command's.
func (t *targets) otherGateways(n *NewCommand) (left []leftGateway) {
	for _, p := range t.presence.Everywhere(n.Device, t.now) {
		if p.Gateway != n.Gateway && p.Commands {
			left = append(left, leftGateway{p.Gateway, p.State == devicemsg.Online, t.presence.Checks(p.Gateway)})
		}
	}
	return left
}

// supersede cancels the commands that wait for a device at the gateways that it has left. The device would otherwise
// execute them after the new command, when it returns there. It returns warnings for the sender.
func supersede(ctx context.Context, kafka *kgo.Client, n NewCommand, left []leftGateway) ([]string, error) {
	if len(left) == 0 {
		return nil, nil
	}
	l := newWaitingLog(n.Device)
	for _, g := range left {
		l.narrowed.topics = append(l.narrowed.topics, systopic.CommandsOf(g.name))
	}
	warnings, doubtful, err := cancelWaiting(ctx, kafka, n, l, left)
	if err == nil {
		err = awaitCancellations(ctx, kafka, l, doubtful)
	}
	switch {
	case IsDenied(err): // the sender may be restricted to one gateway
		return append(warnings, unorderedWarning+err.Error()), nil
	case err != nil:
		return nil, hint.With(fmt.Errorf("the command for %q was not sent: %w", n.Device, err), unorderedHint)
	}
	return warnings, nil
}

// newWaitingLog returns a log of the commands that have not expired.
func newWaitingLog(device string) *CommandLog {
	recently := time.Now().Add(-clockDifferenceMax)
	l := NewCommandLog(CommandQuery{Device: device, Since: recently.Add(-devicemsg.TTLMax)})
	l.narrowed.expiringAfter = recently // so that the states are read only if a command may be waiting
	return l
}

// holds reports whether a command waits at the gateway for a device that has left it.
func (g leftGateway) holds(e *commandEntry) bool {
	return g.name == e.gateway && e.isWaiting() &&
		(!g.connected || e.progress.State == "" && time.Since(e.sent) >= confirmMax)
}

func (e *commandEntry) isWaiting() bool {
	return e.progress.State == "" || e.progress.State == devicemsg.AtGateway
}

// cancelWaiting also returns the cancelled commands that their gateways would deliver without a link.
func cancelWaiting(
	ctx context.Context, kafka *kgo.Client, n NewCommand, l *CommandLog, left []leftGateway,
) (warnings []string, doubtful []*commandEntry, err error) {
	if err := l.Refresh(ctx, kafka); err != nil {
		return nil, nil, fmt.Errorf("read its older commands at other gateways: %w", err)
	}
	for _, e := range l.sorted() {
		at := left[slices.IndexFunc(left, func(g leftGateway) bool { return g.name == e.gateway })]
		if !at.holds(e) {
			continue
		}
		if !at.checks {
			doubtful = append(doubtful, e)
		}
		if e.cancelled != nil {
			continue
		}
		value, err := devicemsg.Command{Cancel: e.command.ID, Device: n.Device, Sender: supersededBy + n.ID}.Encode()
		if err == nil {
			err = writeCommand(ctx, kafka, e.gateway, n.Device, value)
		}
		if err != nil {
			return warnings, nil, fmt.Errorf("cancel the command %s at the gateway %s: %w",
				e.command.ID, e.gateway, err)
		}
		warnings = append(warnings, fmt.Sprintf("requested the cancellation of the older command %s, "+
			"which was waiting for this device at the gateway %s", e.command.ID, e.gateway))
	}
	return warnings, doubtful, nil
}

// awaitCancellations returns a ConflictError unless it becomes certain that none of the commands will be delivered.
func awaitCancellations(ctx context.Context, kafka *kgo.Client, l *CommandLog, doubtful []*commandEntry) error {
	for began := time.Now(); len(doubtful) > 0; {
		if !wait.Sleep(ctx, confirmPoll) {
			return ctx.Err()
		}
		if err := l.Refresh(ctx, kafka); err != nil {
			return fmt.Errorf("read its older commands at other gateways: %w", err)
		}
		for ; len(doubtful) > 0; doubtful = doubtful[1:] {
			e := doubtful[0]
			overdue := time.Since(began) > confirmMax ||
				e.cancelled != nil && time.Since(e.cancelled.Appended) > confirmMax
			if e.isStopped(ctx, kafka, overdue) {
				continue
			} else if !overdue {
				break
			}
			return ConflictError(fmt.Sprintf("the gateway %s has not confirmed the cancellation of the older command "+
				"%s, and could deliver it until %s", e.gateway, e.command.ID, e.command.Expires.Format(time.RFC3339)))
		}
	}
	return nil
}

// isStopped reports whether a cancelled command can no longer be delivered. A gateway delivers only what its committed
// offset covers, and commits only at the end of its topic. So it is enough that the offset covers the cancellation, or
// that it does not cover the command although a commit that was under way is overdue.
func (e *commandEntry) isStopped(ctx context.Context, kafka *kgo.Client, overdue bool) bool {
	if !e.isWaiting() || time.Now().After(e.command.Expires) {
		return true
	}
	topic := systopic.CommandsOf(e.gateway)
	offsets, err := kadm.NewClient(kafka).FetchOffsets(ctx, topic)
	o, ok := offsets.Lookup(topic, 0)
	return err == nil && ok && o.Err == nil && e.cancelled != nil &&
		(o.At > e.cancelled.Offset || overdue && e.progress.State == "" && o.At <= e.offset)
}
