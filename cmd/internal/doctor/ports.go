package doctor

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"syscall"

	"sluice/edge/listener"
)

// Ports checks the addresses that are listened on: they are free, or the node or gateway holds them.
func Ports(m *Machine) Check {
	return Check{"ports", func(ctx context.Context) []Finding {
		var ports []port
		for _, a := range m.Listen {
			if _, number, err := net.SplitHostPort(a.Addr); err == nil && number != "0" { // which is any free one
				ports = append(ports, lookAtPort(ctx, a))
			}
		}
		ports = withoutUnusedOnStandby(ports, m.Standby)
		answers := false
		for _, p := range ports {
			answers = answers || p.held() && p.holder.PID == 0 && m.Answers(ctx)
		}
		return judgePorts(ports, answers)
	}}
}

// withoutUnusedOnStandby returns only the port of a standby, if that is held and all others are free.
func withoutUnusedOnStandby(ports []port, standby string) []port {
	taken := slices.DeleteFunc(slices.Clone(ports), func(p port) bool { return p.err == nil })
	if len(taken) == 1 && taken[0].Setting == standby {
		return taken
	}
	return ports
}

// port is what was seen of an address.
type port struct {
	Address
	err    error   // of listening on it; nil: it is free
	holder Process // as far as it can be seen
}

func (p port) String() string { return p.Addr + " (" + p.Setting + ")" }
func (p port) held() bool     { return errors.Is(p.err, syscall.EADDRINUSE) }

// owner names the node or gateway that holds the port, "" when it is somebody else. With answers it answers here, but may be invisible.
func (p port) owner(answers bool) string {
	switch {
	case p.held() && p.holder.ours():
		return p.holder.String()
	case p.held() && p.holder.PID == 0 && answers:
		return "the running node or gateway"
	}
	return ""
}

func lookAtPort(ctx context.Context, a Address) port {
	p := port{Address: a, err: bindable(ctx, a.Addr)}
	if p.held() {
		p.holder = holder(ctx, a.Addr)
	}
	return p
}

// judgePorts takes what holds a port for the node when that answers and the process cannot be seen.
func judgePorts(ports []port, answers bool) []Finding {
	var free, owners []string
	held := make(map[string][]string) // by owner
	var out []Finding
	for _, p := range ports {
		owner := p.owner(answers)
		switch {
		case p.err == nil:
			free = append(free, p.String())
		case owner != "":
			if held[owner] == nil {
				owners = append(owners, owner)
			}
			held[owner] = append(held[owner], p.String())
		default:
			out = append(out, judgeTaken(p))
		}
	}
	for i, owner := range owners {
		owners[i] = owner + " holds " + strings.Join(held[owner], ", ")
	}
	return append(out, judgeHeld(owners, free, out == nil)...)
}

// judgeHeld judges what processes of the project hold. With alone nothing else was found.
func judgeHeld(owners, free []string, alone bool) []Finding {
	const advice = "Run `sluice doctor` with the process's configuration file and flags, or choose other addresses."
	switch {
	case len(owners) > 1:
		return []Finding{warning(advice, "several Sluice processes hold the configured ports: %s",
			strings.Join(owners, "; "))}
	case len(owners) == 1 && len(free) > 0:
		return []Finding{warning(advice, "%s, but not %s: that process uses a different configuration", owners[0],
			strings.Join(free, ", "))}
	case !alone:
		return nil
	case len(owners) == 1:
		return fine("%s", owners[0])
	case len(free) > 0:
		return fine("nothing runs here yet; available addresses: %s", strings.Join(free, ", "))
	}
	return fine("no fixed ports are configured")
}

// judgeTaken says why an address cannot be listened on.
func judgeTaken(p port) Finding {
	switch {
	case p.held() && p.holder.PID == 0:
		return warning("Run `sluice doctor` as root to identify the process.",
			"%s is in use by a process of another user", p)
	case p.held():
		return failure(fmt.Sprintf("Stop that process, or set `%s` to another address.", p.Setting),
			"%s is in use by %s", p, p.holder)
	case listener.NetworkIsLate(p.err):
		return warning(fmt.Sprintf("Bring the network interface up, or correct `%s`. "+
			"At startup, Sluice waits until the address is available.", p.Setting),
			"no interface of this machine has the address %s", p)
	case errors.Is(p.err, syscall.EACCES):
		return failure(fmt.Sprintf("Set `%s` to port 1024 or above, or grant CAP_NET_BIND_SERVICE.", p.Setting),
			"this user may not listen on %s", p)
	}
	return failure(fmt.Sprintf("Correct `%s`.", p.Setting), "cannot listen on %s: %v", p, p.err)
}
