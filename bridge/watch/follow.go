package watch

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/health"
	"sluice/bridge/internal/feed"
	"sluice/bridge/internal/idle"
	"sluice/bridge/internal/inspector"
	"sluice/bridge/internal/state"
	"sluice/bridge/position"
	"sluice/bridge/stream"
	"sluice/core/systopic"
	"sluice/core/wait"
)

const (
	// probeInterval and probeTimeout pace the requests that show whether the cluster responds.
	probeInterval = 2 * time.Second
	probeTimeout  = 5 * time.Second
	// lookBack is how much of the topics is read at the start, to learn which devices use which gateway.
	lookBack = 5 * time.Minute
	// reportsInterval is how soon a gateway's report is seen, and reportsTimeout limits reading all of them.
	reportsInterval, reportsTimeout = 2 * time.Second, time.Minute
	clientID                        = "sluice-watch"
)

func (w *Watcher) probeCore(ctx context.Context, shared *state.State) {
	for pause := time.Duration(0); wait.Sleep(ctx, idle.Align(pause)); pause = min(probeInterval, w.unreachableAfter) {
		probing, cancel := context.WithTimeout(ctx, min(probeTimeout, w.unreachableAfter))
		err := inspector.Read(probing, shared.Inspector, shared.Client, probeLeader)
		if cancel(); errors.Is(err, context.DeadlineExceeded) {
			err = errors.New("no response")
		}
		w.core.Set(err)
		w.mu.Lock()
		w.probed = true
		w.mu.Unlock()
	}
}

// probeLeader asks the leader of the alerts topic for its end offset. Without that leader nothing can be notified.
func probeLeader(ctx context.Context, client *kgo.Client) error {
	ends, err := kadm.NewClient(client).ListEndOffsets(ctx, stream.AlertTopic)
	if err == nil {
		err = ends.Error()
	}
	if errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.TopicAuthorizationFailed) {
		return nil // the cluster has responded
	}
	return err
}

func (w *Watcher) followReports(ctx context.Context, shared *state.State) {
	for pause := time.Duration(0); wait.Sleep(ctx, idle.Align(pause)); pause = reportsInterval {
		reading, cancel := context.WithTimeout(ctx, reportsTimeout)
		reports, err := shared.Gateways(reading)
		cancel()
		w.mu.Lock()
		switch {
		case err == nil:
			w.fleet.setReports(reports)
			w.fleet.reportsKnown, w.reportsProblem = true, ""
		case health.Denied(err):
			w.fleet.reportsKnown = w.fleet.reportsKnown || w.core.State().Cause == ""
			w.reportsProblem = "cannot read " + systopic.Gateways + ", so gateway alarms and backlogs are unknown: " +
				"grant the bridge's user read on this topic"
		default:
			w.reportsProblem = "cannot read " + systopic.Gateways + ": " + err.Error()
		}
		w.fleet.reportsCurrent = err == nil
		w.mu.Unlock()
	}
}

// followAlerts keeps the last change of each built-in alert. The book would forget those that have resolved.
func (w *Watcher) followAlerts(ctx context.Context, shared *state.State) {
	ready := sync.OnceFunc(func() { close(w.ready) })
	for ctx.Err() == nil {
		w.readAlerts(ctx, shared, ready)
	}
}

// readAlerts reads the topic from its start, until the records that it has read are no longer those of the log.
func (w *Watcher) readAlerts(ctx context.Context, shared *state.State, ready func()) {
	changed := false
	reader := position.NewReader(position.ReaderOptions{
		Brokers: w.o.Brokers, ClientID: clientID, KgoOptions: w.o.KgoOptions, Inspector: shared.Inspector,
		Topics: []string{stream.AlertTopic}, Options: append(idle.FetchOptions(), kgo.FetchMaxBytes(4<<20)),
		Log: position.NewLog("watch", nil, nil), Health: &w.topic, Reset: func(position.Partition) { changed = true },
	})
	defer reader.Close()
	marker := []byte(`"function":"` + stream.FunctionBuiltin + `"`)
	for raised := map[subject]stream.Change{}; ctx.Err() == nil && !changed; {
		records := reader.Poll(ctx, idle.Align(tick), 0)
		w.mu.Lock()
		for _, r := range records {
			var c stream.Change
			if bytes.Contains(r.Value, marker) && json.Unmarshal(r.Value, &c) == nil && c.IsBuiltin() {
				noteRaised(raised, c)
			}
		}
		w.caughtUp = reader.CaughtUp() && !changed
		if w.caughtUp {
			w.raised, w.fleet.raised = raised, raised
			ready()
		}
		w.mu.Unlock()
		if !w.raising.Load() {
			wait.Sleep(ctx, w.topic.Pause(0))
		}
	}
}

// noteRaised ignores the late end of an earlier alert, which a silence had held back.
func noteRaised(raised map[subject]stream.Change, c stream.Change) {
	s := subject{c.Rule, c.Key}
	if last, known := raised[s]; !known || c.State == stream.Firing || c.Alert == last.Alert {
		raised[s] = c
	}
}

// followRecords notes which gateway each record came through. A gateway that has nothing new to say reports only
// hourly, so its records show much sooner whether it is online.
func (w *Watcher) followRecords(ctx context.Context) {
	for ctx.Err() == nil {
		topics, current := w.topics(), time.Time{}
		following, restart := context.WithCancel(ctx)
		w.o.Feed.Follow(following, feed.Follower{
			ClientID: clientID, Topics: topics, Log: position.NewLog("watch", nil, nil), Health: &w.records, Raw: true,
			Since: func() time.Time { return time.Now().Add(-lookBack) },
			Take: func(r *feed.Record) {
				at := r.Now // also for a backlog, whose timestamps are old
				if current.IsZero() && r.Timestamp.Before(at) {
					at = r.Timestamp
				}
				w.mu.Lock()
				defer w.mu.Unlock()
				w.fleet.addRecord(r, at)
			},
			Tick: func(p feed.Progress) map[position.Partition]int64 {
				if !slices.Equal(topics, w.topics()) {
					restart()
				}
				if p.Current.After(current) {
					current = p.Current
					w.mu.Lock()
					defer w.mu.Unlock()
					w.fleet.observed(current)
				}
				return nil
			},
		})
		restart()
	}
}

func (w *Watcher) topics() []string {
	topics := slices.Clone(w.o.Topics)
	for _, r := range w.o.Stream.Rules() {
		topics = append(topics, r.Topic)
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}
