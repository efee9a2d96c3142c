package calculated

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/internal/access/grant"
	"sluice/bridge/internal/aggregate"
	"sluice/bridge/internal/idle"
	"sluice/bridge/stream"
	"sluice/core/payload"
	"sluice/core/payload/canonical"
	"sluice/core/systopic"
	"sluice/core/topiclog"
	"sluice/core/wait"
)

const (
	// publishInterval is how often the rules get a value, like those of a device that reports each minute.
	publishInterval = time.Minute
	// pollInterval is how soon a new rule or definition has its first value.
	pollInterval = 5 * time.Second
	// pauseFactor keeps the evaluation of a large site below a tenth of a CPU.
	pauseFactor = 10
	// candidates is how many finished intervals are searched for a value, because the newest may lack readings.
	candidates = 3
	// settledWithin is how far the coverage of an interval may be below that of its predecessors. A larger difference
	// means that readings are still on their way, without which a balance would show a loss.
	settledWithin = 0.01
	// problemsMax limits the text of the built-in alert.
	problemsMax = 5
)

// Publisher writes the current values of the measures that rules watch to a topic. The rules then work as for devices,
// with their states, silences and notifications. The history does not read that topic.
type Publisher struct {
	Store   *Store
	History Evaluator
	Client  *kgo.Client
	Rules   func() []stream.Rule

	problem atomic.Pointer[error]
}

// Problem returns why a rule gets no values.
func (p *Publisher) Problem() error {
	if err := p.problem.Load(); err != nil {
		return *err
	}
	return nil
}

// Run publishes until ctx ends.
func (p *Publisher) Run(ctx context.Context) error {
	var due time.Time
	var last string
	for wait.Sleep(ctx, idle.Align(pollInterval)) {
		began, watched := time.Now(), p.watched()
		if current := fmt.Sprint(watched); current != last || !began.Before(due) {
			p.Publish(ctx, began)
			last, due = current, began.Truncate(publishInterval).Add(max(publishInterval, pauseFactor*time.Since(began)))
		}
	}
	return nil
}

func (p *Publisher) watched() (watched []Definition) {
	rules := p.Rules()
	for _, d := range p.Store.Visible(grant.ScopeOf(nil)) {
		if slices.ContainsFunc(rules, func(r stream.Rule) bool {
			return r.Topic == systopic.Calculated && stream.Fits(r.Measures, d.Value.Measure)
		}) {
			watched = append(watched, d.Value)
		}
	}
	return watched
}

// Publish writes one value for each watched measure that has one.
func (p *Publisher) Publish(ctx context.Context, now time.Time) {
	var records []*kgo.Record
	var problems []error
	for _, d := range p.watched() {
		value, err := p.current(ctx, &d, now)
		if err != nil {
			problems = append(problems, fmt.Errorf("the rules get no value of %s (%s): %w", d.Measure, d.Name, err))
			continue
		}
		records = append(records, recordOf(&d, value, now))
	}
	if more := len(problems) - problemsMax; more > 0 {
		problems = append(problems[:problemsMax], fmt.Errorf("nor of %d other calculated measures", more))
	}
	ctx, cancel := context.WithTimeout(ctx, publishInterval)
	defer cancel()
	problem := errors.Join(append(problems, topiclog.Append(ctx, p.Client, records...).FirstErr())...)
	p.problem.Store(&problem)
}

// current returns the value of the newest finished interval that is measured well enough.
func (p *Publisher) current(ctx context.Context, d *Definition, now time.Time) (float64, error) {
	calendar := aggregate.Calendar{Step: d.Step(), Zone: time.Local}
	to := calendar.Start(now.UnixMilli())
	from := to
	for range candidates {
		from = calendar.Start(from - 1)
	}
	points, err := p.History.Evaluate(ctx, d, from, to)
	if err != nil {
		return 0, err
	}
	best := 0.0
	for i := range points {
		best = max(best, points[i].Coverage)
	}
	const rounding = 1e-9
	for _, point := range slices.Backward(points) {
		if point.Coverage+rounding >= max(d.Coverage, best-settledWithin) {
			return point.Mean, nil
		}
	}
	return 0, fmt.Errorf("each of its last %d intervals of one %s has a coverage below %.4g%%: check its devices",
		candidates, d.Interval, 100*d.Coverage)
}

func recordOf(d *Definition, value float64, now time.Time) *kgo.Record {
	reading := &payload.Reading{
		Time: now.UnixMilli(), Zone: d.Place, Device: d.Name, Measure: d.Measure, Unit: d.Unit,
		Value: payload.Float(value), Primary: true,
	}
	r := &kgo.Record{Topic: systopic.Calculated, Key: []byte(d.Name), Value: canonical.Append(nil, reading)}
	for _, h := range canonical.AppendHeaders(nil, reading) {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: h.Key, Value: h.Value})
	}
	return r
}
