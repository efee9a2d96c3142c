package rollout

import (
	"cmp"
	"fmt"
	"strings"
	"time"
	"unicode"

	"sluice/bridge/internal/commands/group"
	"sluice/core/devicemsg"
)

const (
	// retryInterval separates two attempts to reach a target, so that one that cannot be reached causes few runs.
	retryInterval = 10 * time.Minute
	// silenceGrace is how long after the soak time a target's next reading may take, whatever its usual interval.
	silenceGrace = 5 * time.Minute
	// silenceMax replaces the usual interval of a device that has none.
	// Limit: Time after the soak time within which a device without a regular interval must send a reading.
	silenceMax = 48 * time.Hour
	// reasonRunesMax limits what a device can write into a chunk.
	reasonRunesMax = 160
)

// The states of a target.
const (
	pending    = "pending"    // it has no command
	waiting    = "waiting"    // for its gateway, the download, or its connection
	installing = "installing" // it has received the command
	soaking    = "soaking"    // it has reported the version
	succeeded  = "succeeded"
	failed     = "failed"
	skipped    = "skipped" // it cannot be addressed
)

// gone is the reason for a device that the sender no longer selects. It adds to the reasons of group.Target.Skipped.
const gone = "gone"

// target is the progress of a device or a gateway. Its methods have no clock and do no I/O.
type target struct {
	ID      string `json:"i"` // a device's id, or a gateway's name
	State   string `json:"s"`
	Gateway string `json:"g,omitempty"`
	Reason  string `json:"r,omitempty"`
	Wave    int    `json:"w,omitempty"` // the run of its chunk that has its last command
	// Since is the Unix time of the last attempt, and from the state soaking on, that of the installation.
	Since    int64 `json:"t,omitempty"`
	Mute     bool  `json:"m,omitempty"` // it had never sent a reading, so none is expected
	Offline  bool  `json:"o,omitempty"` // its gateway is, while it is installing or soaking
	Silent   bool  `json:"q,omitempty"` // it has failed by silence, which a reading reverses
	Accepted bool  `json:"a,omitempty"` // an administrator has resumed the rollout despite its failure
}

// Fleet is what a bridge has received from devices and gateways.
type Fleet struct {
	Devices  map[string]Device  // by id
	Gateways map[string]Gateway // by name
	// Behind is set if the bridge has not read all records, so that silence proves nothing.
	Behind bool
}

// Device describes a device's readings.
type Device struct {
	Gateway string
	Last    time.Time // when its gateway received the newest
	Overdue bool      // by its usual interval
}

// Gateway describes a gateway's records and reports.
type Gateway struct {
	Version  string    // "" without a report
	Reported time.Time // the time of the last report
	Through  time.Time // up to which it has forwarded what it has received
	Offline  bool
}

func (t *target) hasCommand() bool { return t.State == waiting || t.State == installing }
func (t *target) isUnderWay() bool { return t.hasCommand() || t.State == soaking }

func (t *target) isDue(now time.Time) bool {
	return t.State == pending && now.Sub(time.Unix(t.Since, 0)).Abs() >= retryInterval
}

func (t *target) set(state, reason string) {
	t.State, t.Silent, t.Offline = state, false, false
	t.Reason = fmt.Sprintf("%.*s", reasonRunesMax, strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) || strings.ContainsRune("<>&", r) { // JSON would escape these
			return ' '
		}
		return r
	}, reason))
}

// exclude records why the sender cannot address a target. Some reasons end by themselves.
func (t *target) exclude(reason string, now time.Time) {
	if t.set(skipped, reason); reason == "unreported" || reason == "unordered" || reason == "denied" {
		t.State, t.Since = pending, now.Unix()
	}
}

// follow applies the state of a target's command. recalled is set if the rollout has cancelled the run.
func (t *target) follow(r *rollout, result *group.Result, recalled bool, now time.Time) {
	t.Gateway = result.Gateway
	switch state := devicemsg.State(result.State); {
	case result.State == group.Skipped:
		t.exclude(result.Reason, now)
	case state == devicemsg.Succeeded:
		t.set(soaking, "")
		t.Since = now.Unix()
	case state == devicemsg.Delivered:
		t.set(installing, result.Reason)
	case state == devicemsg.Expired, state == devicemsg.Cancelled:
		if t.set(pending, result.Reason); recalled {
			t.Since, t.Reason = 0, ""
		}
	case !result.Final:
		t.set(waiting, result.Reason)
	case result.Inferred && (t.State != installing || !r.forGateways()):
		t.set(waiting, result.Reason) // the gateway is offline, and reports the outcome when it returns
	default:
		t.set(failed, cmp.Or(strings.Trim(result.Reason+": "+result.Response, ": "), result.State))
	}
}

// observe applies a target's readings, or a gateway's reports.
func (t *target) observe(r *rollout, f *Fleet, now time.Time) {
	if t.State != installing && t.State != soaking && !t.Silent {
		return
	}
	if r.forGateways() {
		t.observeGateway(r, f, now)
		return
	}
	device, soaked := f.Devices[t.ID], time.Unix(t.Since, 0).Add(r.soak())
	gateway := f.Gateways[cmp.Or(device.Gateway, t.Gateway)]
	silence := gateway.Through.Sub(soaked)
	switch t.Offline = gateway.Offline && !t.Silent; {
	case t.State == installing:
	case device.Last.After(soaked), t.Mute && now.After(soaked):
		t.set(succeeded, "")
	case t.Silent || f.Behind || gateway.Offline:
	case device.Overdue && silence > silenceGrace, silence > silenceMax:
		t.set(failed, "it has stopped sending readings since the installation")
		t.Silent = true
	}
}

// observeGateway takes an outage for a failure, because the update may have caused it.
func (t *target) observeGateway(r *rollout, f *Fleet, now time.Time) {
	gateway, soaked := f.Gateways[t.ID], time.Unix(t.Since, 0).Add(r.soak())
	switch late := now.Sub(soaked) > silenceGrace; {
	case t.State == installing:
	case gateway.Version == r.version() && gateway.Through.After(soaked):
		t.set(succeeded, "")
	case t.Silent || f.Behind || !late:
	case gateway.Version != r.version() && gateway.Reported.After(soaked):
		t.set(failed, "it reports the version "+gateway.Version+" after the update")
	case gateway.Offline:
		t.set(failed, "it has gone offline since the update")
		t.Silent = true
	}
}

// forgive applies an administrator's decision about the failures so far.
func (t *target) forgive(retry bool) {
	if retry && (t.State == failed || t.State == skipped) {
		*t = target{ID: t.ID, State: pending, Gateway: t.Gateway, Mute: t.Mute}
	}
	t.Accepted = t.State == failed
}
