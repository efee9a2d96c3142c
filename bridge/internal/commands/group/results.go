package group

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/devicemsg"
	"sluice/core/systopic"
	"sluice/core/topiclog"
)

const (
	// responseBytesMax is the part of each response that is kept. `sluice command show` has all of it.
	responseBytesMax = 200
	// statesMargin allows for a start by a wrong clock, when the first state of a run is looked up by its time.
	statesMargin = time.Hour
	// loadedFor is how long the results of an ended run stay in memory after their last use.
	loadedFor = time.Minute
)

// The values of Result.State, besides the states of a command.
const (
	Pending = "pending" // its turn has not come
	Skipped = "skipped" // it gets no command; Reason is a value of Target.Skipped
)

// Result is the state of one device's command.
type Result struct {
	Device   string    `json:"device"` // its id
	Name     string    `json:"name"`
	Place    string    `json:"place,omitempty"`
	Gateway  string    `json:"gateway,omitempty"`
	State    string    `json:"state"`
	Final    bool      `json:"final"`
	OK       bool      `json:"ok"` // it succeeded, or was delivered and expects no response
	Reason   string    `json:"reason,omitempty"`
	Response string    `json:"response,omitempty"`
	Updated  time.Time `json:"updated,omitzero"`
	// Inferred is set if State follows from the expiry, and the gateway has not reported it.
	Inferred bool `json:"-"`
}

// Summary counts the results of a run.
type Summary struct {
	Counts map[string]int `json:"counts,omitempty"` // by state
	OK     int            `json:"ok"`
	Open   int            `json:"open"` // not final
}

// loaded has the targets of a run, and follows their states.
type loaded struct {
	id      string
	targets []Target
	index   map[string]int // by device
	used    time.Time      // guarded by Sender.mu
	summary atomic.Pointer[Summary]

	mu       sync.Mutex
	position topiclog.Position
	progress []devicemsg.Progress
}

func (s *Sender) load(r *Run) (*loaded, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.loaded[r.Targets]
	if l == nil {
		targets, err := s.readTargets(r)
		if err != nil {
			return nil, err
		}
		l = &loaded{id: r.ID, targets: targets, index: make(map[string]int, len(targets))}
		for i, t := range targets {
			l.index[t.ID] = i
		}
		l.Reset("")
		s.unload(openMax - len(targets))
		s.loaded[r.Targets] = l
	}
	l.used = time.Now()
	return l, nil
}

// unload drops what is not in use, and then the least recently used until at most limit targets are left.
func (s *Sender) unload(limit int) {
	for {
		oldest, total := "", 0
		for key, l := range s.loaded {
			if total += len(l.targets); oldest == "" || l.used.Before(s.loaded[oldest].used) {
				oldest = key
			}
		}
		if oldest == "" || total <= limit && time.Since(s.loaded[oldest].used) < loadedFor {
			return
		}
		delete(s.loaded, oldest)
	}
}

// current adds the latest summary that this process has.
func (s *Sender) current(r Run) Run {
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.loaded[r.Targets]; l != nil && r.State != Done && l.summary.Load() != nil {
		r.Summary = *l.summary.Load()
	}
	return r
}

func (l *loaded) Reset(topiclog.Reason) { l.progress = make([]devicemsg.Progress, len(l.targets)) }
func (l *loaded) CaughtUp()             {}

func (l *loaded) Apply(r *kgo.Record) {
	device, ours := bytes.CutPrefix(r.Key, []byte(commandID(l.id, "")))
	i, known := l.index[string(device)]
	if !ours || !known {
		return
	}
	s, err := devicemsg.ParseStatus(r.Value)
	if err != nil || s.Gateway != l.targets[i].Gateway {
		return
	}
	s.ID, s.Device, s.Gateway, s.Attempts = "", "", l.targets[i].Gateway, 0 // to save memory
	s.Response = bytes.Clone(s.Response[:min(len(s.Response), responseBytesMax)])
	l.progress[i].Add(s)
}

// refresh reads the new states. The caller holds l.mu.
func (l *loaded) refresh(ctx context.Context, kafka *kgo.Client, start time.Time) error {
	if len(l.position.Offsets) == 0 {
		logs, err := topiclog.Describe(ctx, kafka, systopic.CommandStates)
		if errors.Is(err, kerr.UnknownTopicOrPartition) {
			return nil
		} else if err != nil {
			return err
		}
		at := topiclog.Position{TopicID: logs[0].TopicID}
		for _, log := range logs {
			end, _, err := log.Offset(ctx, -1)
			if err != nil {
				return err
			}
			first, _, err := log.Offset(ctx, max(0, start.Add(-statesMargin).UnixMilli()))
			if err != nil {
				return err
			} else if first < 0 {
				first = end
			}
			at.Offsets = append(at.Offsets, first)
		}
		l.position = at
	}
	return topiclog.Refresh(ctx, kafka, systopic.CommandStates, &l.position, l)
}

// Results reads the current states of a run, visits each target's result in the order of sending, and counts them.
func (s *Sender) Results(ctx context.Context, r *Run, visit func(*Result)) (Summary, error) {
	now, _ := s.Now(ctx) // states that are inferred from a guess are not stored
	return s.results(ctx, r, now, func(_ int, result *Result) { visit(result) })
}

func (s *Sender) results(ctx context.Context, r *Run, now time.Time, visit func(int, *Result)) (Summary, error) {
	sum := Summary{Counts: map[string]int{}}
	kafka, err := s.kafka()
	if err != nil || r.Devices == 0 {
		return sum, err
	}
	l, err := s.load(r)
	if err != nil {
		return sum, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.refresh(ctx, kafka, r.Start); err != nil {
		return sum, fmt.Errorf("read topic %s: %w", systopic.CommandStates, err)
	}
	command := r.command()
	for i := range l.targets {
		result := l.result(r, command, i, now)
		if sum.Counts[result.State]++; result.OK {
			sum.OK++
		} else if !result.Final {
			sum.Open++
		}
		visit(i, &result)
	}
	l.summary.Store(&sum)
	return sum, nil
}

func (l *loaded) result(r *Run, c devicemsg.Command, i int, now time.Time) Result {
	t := &l.targets[i]
	out := Result{Device: t.ID, Name: t.Name, Place: t.Place, Gateway: t.Gateway, Final: true}
	switch {
	case t.Skipped != "":
		out.State, out.Reason = Skipped, t.Skipped
	case i < r.Claimed || l.progress[i].State != "":
		s := l.progress[i].At(c, now)
		out.State, out.Final, out.Reason, out.Updated = string(s.State), s.Final, s.Reason, s.Time
		out.Inferred = s.Final && !l.progress[i].Final
		out.OK = s.State == devicemsg.Succeeded || s.State == devicemsg.Delivered && s.Final
		out.Response = strings.ToValidUTF8(string(s.Response), "\uFFFD")
	case r.State == Sending || r.Paused:
		out.State, out.Final = Pending, false
	case r.CancelledBy != "":
		out.State = string(devicemsg.Cancelled)
	default:
		out.State, out.Reason = string(devicemsg.Expired), "the bridge could not send the command in time"
	}
	return out
}

// command returns what the commands of a run have in common. It depends on nothing that changes.
func (r *Run) command() devicemsg.Command {
	c := r.parsed()
	c.Expires, c.Sender = r.Expires, fmt.Sprintf("%.200s (group %s)", strings.Join(strings.Fields(r.Author), " "), r.ID)
	return c
}
