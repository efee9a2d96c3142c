package rollout

import (
	"fmt"
	"time"
)

// tally counts the targets of a stage.
type tally struct {
	targets  int // except skipped ones
	decided  int // succeeded, unconfirmed or failed
	failures int // that were not accepted
	busy     int // installing or soaking, at a gateway that is online
}

func (r *rollout) tallies(p progress) []tally {
	all := make([]tally, len(r.Ends))
	for i, t := range p.targets {
		stage := &all[r.stageOf(i)]
		if t.State != skipped {
			stage.targets++
		}
		switch t.State {
		case succeeded, unconfirmed, failed:
			if stage.decided++; t.State == failed && !t.Accepted {
				stage.failures++
			}
		case installing, soaking:
			if !t.Offline {
				stage.busy++
			}
		}
	}
	return all
}

// evaluate stops, advances or ends a running rollout. It has no clock and does no I/O.
func (r *rollout) evaluate(stages []tally, now time.Time) {
	current, isLast, open := stages[r.Stage], r.Stage == len(stages)-1, 0
	for _, s := range stages {
		open += s.targets - s.decided
	}
	// Targets that are offline must not hold up a stage, but a stage without results has tested nothing.
	passes := !isLast && current.busy == 0 && current.decided > 0 && 2*current.decided >= current.targets
	for n, s := range stages[:r.Stage+1] {
		of := s.targets
		if passes && n == r.Stage {
			of = s.decided
		}
		if float64(100*s.failures) > *r.Threshold*float64(of) {
			r.State, r.Reason = stopped, fmt.Sprintf("%d of %d failed in stage %d, and the threshold is %v%%",
				s.failures, of, n+1, *r.Threshold)
			return
		}
	}
	if open == 0 && isLast {
		r.State, r.Ended = done, now
	} else if passes || open == 0 {
		r.Stage++
	}
}

// The actions of an administrator.
const (
	actionPause   = "pause"
	actionResume  = "resume"  // and accept the failures that have stopped it
	actionRetry   = "retry"   // resume, and try the failed and skipped targets again
	actionAdvance = "advance" // from the stage that the request names
	actionAbort   = "abort"
)

// control applies an action. Repeating one changes nothing, except that retry also covers newer failures.
func (r *rollout) control(in *controlRequest, by, owner string, now time.Time) error {
	if r.isEnded() && (in.Action != actionAbort || r.State == done) {
		return conflict("the rollout %s has ended: start another", in.ID)
	}
	switch in.Action {
	case actionPause:
		if r.State == running {
			r.State, r.Reason = paused, "paused by "+by
		}
	case actionResume, actionRetry:
		if r.State == stopped || in.Action == actionRetry {
			r.Round++
		}
		if in.Action == actionRetry {
			r.Retried = r.Round
		}
		r.State, r.Reason, r.Owner = running, "", owner
	case actionAdvance:
		if r.State != running || in.Stage != r.Stage+1 || in.Stage == len(r.Ends) {
			return conflict("cannot advance from stage %d: the rollout %s is %s in stage %d of %d",
				in.Stage, in.ID, r.State, r.Stage+1, len(r.Ends))
		}
		r.Stage++
	case actionAbort:
		if r.State != aborted {
			r.State, r.Reason, r.Ended = aborted, "aborted by "+by, now
		}
	default:
		return invalid("invalid action %.40q: use pause, resume, retry, advance or abort", in.Action)
	}
	return nil
}
