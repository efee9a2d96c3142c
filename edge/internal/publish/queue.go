package publish

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"sluice/core/commitlog"
	"sluice/core/record"
	"sluice/core/wait"
	"sluice/edge/internal/mqttclient"
	"sluice/edge/source"
)

const (
	// A queue drops whole segments. They are an eighth of its budget, but at most segmentBytes unless that would make
	// more than segmentsMax, because the last segmentsKept stay even on a full disk.
	segmentsMin  = 8
	segmentsMax  = 256
	segmentBytes = 2 << 20
	segmentsKept = 2
	// warnInterval separates two log lines about a problem that lasts.
	warnInterval = time.Minute

	reasonBudget = "the queue exceeded its budgetBytes"
)

// target is the queue of one broker, and its sender.
type target struct {
	config   Config
	client   *mqttclient.Client
	blind    []source.Config // see Config.blindSources
	sources  []string        // the names of those whose settings name the same broker
	endpoint func(source string) string
	logger   *slog.Logger
	log      *commitlog.Log // a record for each message
	added    wait.Notifier
	ahead    int64 // after a crash: how many of the next messages from the buffer the log has already
	saved    int64 // sent, as the state file has it
	suspect  suspect

	mu        sync.Mutex
	sent      int64 // the first offset that is neither acknowledged nor dropped
	lost      loss
	warned    time.Time
	connected bool
	failure   error     // nil once the broker acknowledges again
	failedAt  time.Time // when the failures began
	published int64
	echoes    int64
	address   string // of the broker, as last resolved
}

// progress is a target's entry in the state file.
type progress struct {
	Sent int64 `json:"sent"`
	End  int64 `json:"end"`
	loss
}

// loss describes the messages that a target will never get.
type loss struct {
	Dropped  int64  `json:"dropped"`
	Rejected int64  `json:"rejected"`
	Reason   string `json:"last_loss,omitempty"`
	AtMs     int64  `json:"last_loss_ms,omitempty"`
}

func openTarget(c Config, saved map[string]progress, o *Options) (t *target, err error) {
	c.ClientID = cmp.Or(c.ClientID, "sluice-"+o.Gateway+"-"+c.Name+"-out")
	c.BudgetBytes = cmp.Or(c.BudgetBytes, budgetDefault)
	was, known := saved[c.Name]
	t = &target{
		config: c, blind: c.blindSources(o.Sources), endpoint: o.Endpoint, logger: o.Logger.With("target", c.Name),
		lost: was.loss,
	}
	for _, s := range o.Sources {
		if settingsOf(&s).Endpoint() == c.settings().Endpoint() {
			t.sources = append(t.sources, s.Name)
		}
	}
	if t.client, err = mqttclient.Open(c.settings(), t.logger); err != nil {
		return nil, err
	}
	if t.log, err = openLog(o, c); err != nil {
		return nil, fmt.Errorf("open the queue: %w", err)
	}
	end := t.log.End()
	t.sent, t.ahead = min(max(was.Sent, t.log.Start()), end), max(0, end-was.End)
	if !known {
		t.ahead = 0
		return t, nil
	}
	t.loseLocked(&t.lost.Dropped, t.log.Start()-was.Sent, reasonBudget) // just before a crash
	t.loseLocked(&t.lost.Dropped, was.End-max(was.Sent, end), "the queue on disk was corrupt or deleted")
	return t, nil
}

// openLog begins an empty log in place of a corrupt one.
func openLog(o *Options, c Config) (*commitlog.Log, error) {
	dir := filepath.Join(o.Dir, c.Name+".queue")
	config := commitlog.Config{
		SegmentBytes: min(c.BudgetBytes/segmentsMin, max(segmentBytes, c.BudgetBytes/segmentsMax)), OutlivesFull: true,
		ChecksTail: true,
	}
	if err := errors.Join(o.FS.MkdirAll(dir), o.FS.SyncDir(o.Dir)); err != nil {
		return nil, err
	}
	log, err := commitlog.Open(o.FS, dir, config)
	if !errors.Is(err, commitlog.ErrCorrupt) {
		return log, err
	}
	names, err := o.FS.List(dir)
	for _, name := range names {
		err = errors.Join(err, o.FS.Remove(filepath.Join(dir, name)))
	}
	if err != nil {
		return nil, err
	}
	return commitlog.Open(o.FS, dir, config)
}

// add appends messages without a sync.
func (t *target) add(messages [][]byte) {
	known := min(t.ahead, int64(len(messages)))
	if t.ahead, messages = t.ahead-known, messages[known:]; len(messages) == 0 {
		return
	}
	b := record.NewBuilder(record.BuilderOptions{ProducerID: record.NoProducer, ProducerEpoch: -1, BaseSequence: -1})
	for _, m := range messages {
		b.Add(time.Now().UnixMilli(), nil, m, nil)
	}
	if _, err := t.log.Append(b.Build(nil), 0); err != nil {
		t.mu.Lock()
		t.loseLocked(&t.lost.Dropped, int64(len(messages)), "the queue cannot be written: "+err.Error())
		t.mu.Unlock()
	}
	if t.added.Notify(); t.log.Bytes() > t.config.BudgetBytes {
		t.trim(false)
	}
}

// sync needs no result: a log that has failed accepts nothing more, and the next start counts what it has lost.
func (t *target) sync() {
	if _, err := t.log.Sync(); err != nil {
		t.fail(fmt.Errorf("the queue cannot be written; check the disk and restart the gateway: %w", err))
	}
}

// trim deletes the segments that were sent, and the oldest others while the budget or the disk is short.
func (t *target) trim(diskLow bool) {
	segments, bytes := t.log.Segments(), t.log.Bytes()
	start, reason := t.log.Start(), reasonBudget
	if diskLow {
		reason = "the disk is nearly full"
	}
	t.mu.Lock()
	for i, s := range segments[:max(0, len(segments)-1)] {
		short := (diskLow || bytes > t.config.BudgetBytes) && i < len(segments)-segmentsKept
		if s.Next > t.saved && !short {
			break
		}
		start, bytes = s.Next, bytes-s.Bytes
	}
	t.skipLocked(start, reason)
	t.mu.Unlock()
	if start == t.log.Start() {
		return
	}
	if err := t.log.Unlink(t.log.SetStart(start)); err != nil {
		t.fail(fmt.Errorf("delete segments of the queue: %w", err))
	}
}

// skipLocked drops the unsent messages before an offset.
func (t *target) skipLocked(offset int64, reason string) {
	t.loseLocked(&t.lost.Dropped, offset-t.sent, reason)
	t.sent = max(t.sent, offset)
}

func (t *target) loseLocked(counter *int64, messages int64, reason string) {
	if messages <= 0 {
		return
	}
	*counter += messages
	if t.lost.Reason, t.lost.AtMs = reason, time.Now().UnixMilli(); time.Since(t.warned) >= warnInterval {
		t.warned = time.Now()
		t.logger.Warn("messages for the MQTT target are lost",
			"total", t.lost.Dropped+t.lost.Rejected, "reason", reason)
	}
}

func (t *target) progress() progress {
	t.mu.Lock()
	defer t.mu.Unlock()
	return progress{t.sent, t.log.End(), t.lost}
}
