package connect

import (
	"context"
	"slices"
	"time"

	"sluice/core/wait"
)

// MaintainedSink is a BufferedSink with periodic work that is too slow for a Tender.
type MaintainedSink interface {
	BufferedSink
	// Maintain is called concurrently with the other methods, for the topics whose first partition this process has. So
	// it usually runs in one process per topic. An error is shown in the status, and does not affect writing.
	Maintain(ctx context.Context, topics []string) error
}

// maintainInBackground calls a MaintainedSink until ctx ends: once a minute, or more often if it flushes more often.
func (f *feed) maintainInBackground(ctx context.Context) {
	sink, ok := f.Sink.(MaintainedSink)
	for ok && wait.Sleep(ctx, min(max(sink.FlushInterval(), time.Second), tendEvery)) {
		var failure string
		if topics := f.leadTopics(); len(topics) > 0 {
			if err := sink.Maintain(ctx, topics); err != nil {
				failure = err.Error()
			}
		}
		if ctx.Err() != nil || failure == f.runner.of(f.Name).MaintenanceError {
			continue
		}
		f.runner.note(f.Name, func(s *Status) { s.MaintenanceError = failure })
		if failure != "" {
			f.runner.o.Logger.Warn("maintenance of the sink's destination failed", "connector", f.Name, "error", failure)
		}
	}
}

// leadTopics returns the topics whose first partition this process has.
func (f *feed) leadTopics() (topics []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for id := range f.owned {
		if id.ID == 0 && slices.Contains(f.Topics, id.Topic) {
			topics = append(topics, id.Topic)
		}
	}
	slices.Sort(topics)
	return topics
}
