package doctor

import (
	"context"
	"fmt"
	"time"

	"sluice/bridge/fleet"
)

// Gateway checks the gateway on this machine by what it serves.
func Gateway(ask func(context.Context) (fleet.Report, error), m *Machine) Check {
	return Check{"gateway", func(ctx context.Context) []Finding {
		r, err := ask(ctx)
		if err == nil {
			return judgeGateway(r)
		}
		start := command("systemctl start sluice-edge")
		if !m.Begun() {
			return []Finding{warning("Start it with `sluice edge` and the same configuration file.",
				"the gateway has never run here: %v", err).with(start)}
		}
		return []Finding{failure("Start the gateway, and check its log if it exits.", "%v", err).with(start)}
	}}
}

// backlogOld is what a link may be away before somebody should know. Within times of day in which a gateway does not send, more is usual.
const backlogOld = time.Hour

func judgeGateway(r fleet.Report) []Finding {
	var out []Finding
	for _, alarm := range r.Alarms {
		out = append(out,
			failure("Fix the cause; `sluice edge status` shows whether the alarm has cleared.", "alarm: %s", alarm))
	}
	if r.LinkError != "" {
		out = append(out, warning("Check the network and the `uplink` settings; readings are buffered on disk meanwhile.",
			"the cluster cannot be reached: %s", r.LinkError))
	}
	if time.Duration(r.Backlog.Age)*time.Second >= backlogOld {
		out = append(out,
			warning("Check the link's bandwidth, `uplink.bytesPerSecond` and `uplink.windows`.", "backlog: %s", r.Backlog))
	}
	if f := judgeOffset("its clock", r); f != nil {
		out = append(out, *f)
	}
	if out == nil && r.Servers != nil {
		return fine("no alarms; %s", fleet.Plain(r.Servers.String()))
	}
	if out == nil {
		return fine("no alarms; backlog: %s", r.Backlog)
	}
	return out
}

// judgeOffset compares the clock of a gateway with the core's, nil when they agree or nothing is known.
func judgeOffset(whose string, r fleet.Report) *Finding {
	if r.Clock.Offset == nil {
		return nil
	}
	offset := time.Duration(*r.Clock.Offset) * time.Millisecond
	if offset.Abs() < apartMuch {
		return nil
	}
	f := warning("Run an NTP client on the gateway; until then, the gateway corrects the timestamps that it sends.",
		"%s is %s", whose, r.Clock)
	return &f
}

// Reported is a gateway as it was last heard of in the cluster.
type Reported struct {
	fleet.Report
	Silent bool
	Seen   time.Time
}

// Gateways checks what all gateways have reported to the cluster.
func Gateways(read func(context.Context) ([]Reported, error)) Check {
	return Check{"gateways", func(ctx context.Context) []Finding {
		all, err := read(ctx)
		if err != nil {
			return unseen(seeBrokers, err)
		}
		return judgeGateways(all)
	}}
}

func judgeGateways(all []Reported) []Finding {
	var silent, overdue, alarmed, waiting, wrong, replicated []string
	for _, g := range all {
		name := g.Key()
		switch {
		case g.Silent:
			silent = append(silent, fmt.Sprintf("%s (since %s)", name, g.Seen.UTC().Format(time.DateTime)))
			if alarm := g.Certificate.Alarm(time.Now()); alarm != "" {
				overdue = append(overdue, name+": "+alarm)
			}
			continue // the rest is as old
		case len(g.Alarms) > 0:
			alarmed = append(alarmed, name+": "+g.Alarms[0])
		case time.Duration(g.Backlog.Age)*time.Second >= backlogOld:
			waiting = append(waiting, fmt.Sprintf("%s (%s)", name, g.Backlog))
		}
		if g.Servers != nil {
			replicated = append(replicated, fleet.Plain(fmt.Sprintf("%s (%s)", name, g.Servers)))
		}
		if judgeOffset("", g.Report) != nil {
			wrong = append(wrong, fmt.Sprintf("%s (%s)", name, g.Clock))
		}
	}
	var out []Finding
	for _, f := range []struct {
		list         []string
		text, advice string
	}{
		{silent, "silent: ", "Check their power and network; `sluice gateways forget` removes a decommissioned gateway."},
		{overdue, "silent, with an overdue certificate: ", "`sluice gateways certificates` lists requests for approval."},
		{alarmed, "with an alarm: ", "Fix the causes; `sluice gateways show` has the details."},
		{waiting, "with a backlog: ", "Check their network and their `uplink` settings."},
		{wrong, "with a wrong clock: ", "Run an NTP client on these gateways. Until then, they use the core's clock " +
			"to correct the timestamps that they send."},
	} {
		if len(f.list) > 0 {
			out = append(out, warning(f.advice, "%s%s", f.text, some(f.list)))
		}
	}
	if out == nil {
		out = fine("%d reporting, none silent or with an alarm", len(all))
	}
	if len(replicated) > 0 {
		out = append(out, fine("replicated: %s", some(replicated))...)
	}
	return out
}
