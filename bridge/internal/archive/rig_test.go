package archive

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/internal/feed"
	"sluice/bridge/position"
	"sluice/bridge/reading"
	"sluice/core/payload/decode"
	"sluice/core/vfs"
)

var noon = time.Date(2026, 7, 3, 12, 0, 0, 0, time.UTC)

func ago(hours float64) time.Time { return noon.Add(-time.Duration(hours * float64(time.Hour))) }

// atNoon runs a test on a simulated clock that starts at noon.
func atNoon(t *testing.T, test func(*testing.T)) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(noon))
		test(t)
	})
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T any](t testing.TB, what string, got, want T) {
	t.Helper()
	if diff := gocmp.Diff(want, got); diff != "" {
		t.Fatalf("%s (-want +got):\n%s", what, diff)
	}
}

// topic is a fake of the topic mqtt of a cluster.
type topic struct {
	id      string
	records []*kgo.Record
	ends    map[int32]int64
	// replaying, if not nil, is called at the start of each replay.
	replaying func()
}

func newTopic() *topic { return &topic{id: "first", ends: map[int32]int64{}} }

func (l *topic) add(key string, value any, at time.Time) *kgo.Record {
	return l.addTo(0, key, value, at)
}

func (l *topic) addTo(p int32, key string, value any, at time.Time) *kgo.Record {
	r := &kgo.Record{
		Topic: "mqtt", Partition: p, Offset: l.ends[p], Key: []byte(key), Value: fmt.Append(nil, value), Timestamp: at,
	}
	l.records = append(l.records, r)
	l.ends[p]++
	return r
}

func (l *topic) recreate() { *l = topic{id: l.id + "+", ends: map[int32]int64{}} }

func (l *topic) Held(context.Context, ...string) (map[position.Partition]feed.Range, error) {
	held := map[position.Partition]feed.Range{}
	for _, r := range slices.Backward(l.records) {
		held[position.Partition{Topic: r.Topic, ID: r.Partition}] = feed.Range{
			TopicID: l.id, From: r.Offset, To: l.ends[r.Partition],
		}
	}
	return held, nil
}

func (l *topic) Replay(
	_ context.Context, ranges map[position.Partition]feed.Range, mappings *decode.Decoder,
	take func(*feed.Record) error,
) error {
	if l.replaying != nil {
		l.replaying()
	}
	decoder := &reading.Decoder{}
	if mappings != nil {
		decoder.Mappings = decode.Fixed(mappings)
	}
	for _, r := range l.records {
		want := ranges[position.Partition{Topic: r.Topic, ID: r.Partition}]
		if r.Offset >= want.From && r.Offset < want.To {
			if err := take(decoded(decoder, r)); err != nil {
				return err
			}
		}
	}
	return nil
}

func decoded(d *reading.Decoder, r *kgo.Record) *feed.Record {
	m, result := d.Decode(r)
	return &feed.Record{Record: r, Message: m, Result: result, Mappings: d.Mappings.Decoder(), Now: time.Now()}
}

// rig drives an archive step by step, in place of Run.
type rig struct {
	*Archive
	t     testing.TB
	topic *topic
}

// newRig opens an archive. By default it is in memory, and has the days of UTC.
func newRig(t testing.TB, l *topic, o Options) *rig {
	t.Helper()
	o.Dir, o.Zone, o.Topics = cmp.Or(o.Dir, "data"), cmp.Or(o.Zone, time.UTC), []string{"mqtt"}
	if o.FS == nil {
		o.FS = vfs.NewMem()
	}
	a, err := Open(o)
	must(t, err)
	a.topics = l
	return &rig{a, t, l}
}

// kill replaces the archive by one that is opened after a kill.
func (r *rig) kill() {
	r.t.Helper()
	must(r.t, r.Close())
	*r = *newRig(r.t, r.topic, r.o)
}

// read does one poll of at most limit records.
func (r *rig) read(limit int) {
	r.t.Helper()
	if r.restarting() {
		must(r.t, r.load(r.t.Context()))
	}
	positions, decoder := r.positions(), &reading.Decoder{Mappings: r.o.Mappings, Discover: true}
	for p, at := range positions {
		if at.TopicID != "" && at.TopicID != r.topic.id {
			r.reset(p)
			positions[p] = position.Position{TopicID: r.topic.id}
		}
	}
	for _, record := range r.topic.records {
		p := position.Partition{Topic: record.Topic, ID: record.Partition}
		if at := positions[p]; record.Offset >= at.Next && limit > 0 {
			r.take(decoded(decoder, record))
			at.Advance(record)
			at.TopicID, limit = r.topic.id, limit-1
			positions[p] = at
		}
	}
	r.polled(positions, 0)
}

func (r *rig) readAll() { r.t.Helper(); r.read(len(r.topic.records)) }

// save reads and commits all records.
func (r *rig) save() {
	r.t.Helper()
	r.readAll()
	must(r.t, r.flush(r.t.Context(), true))
}

// settle runs the upkeep until it has nothing to do.
func (r *rig) settle() {
	r.t.Helper()
	for before := int64(-1); ; {
		_, err := r.upkeep(r.t.Context())
		must(r.t, err)
		v := r.view()
		v.Close()
		if before == v.state.Upkeep && len(r.damage.suspects()) == 0 {
			return
		}
		before = v.state.Upkeep
	}
}

func (r *rig) view() *View {
	r.t.Helper()
	v, err := r.View()
	must(r.t, err)
	return v
}

// readings returns a line "device measure time value" for each reading, sorted.
func (r *rig) readings() (lines []string) {
	r.t.Helper()
	v := r.view()
	defer v.Close()
	for run, err := range v.Readings(r.t.Context(), nil, nil, 0, forever, nil) {
		must(r.t, err)
		s, _ := v.Series(run.Device, run.Measure)
		for i := range run.Len() {
			lines = append(lines, line(s.Device, run.Measure, time.UnixMicro(run.Times[i]), run.Value(i)))
		}
	}
	slices.Sort(lines)
	return lines
}

func line(device, measure string, at time.Time, value any) string {
	return fmt.Sprint(device, " ", measure, " ", at.UTC().Format("02T15:04"), " ", value)
}

func (r *rig) expectReadings(want ...string) {
	r.t.Helper()
	equal(r.t, "readings", r.readings(), slices.Sorted(slices.Values(want)))
}

func (r *rig) filesIn(t Table) []file {
	r.t.Helper()
	v := r.view()
	defer v.Close()
	files, err := v.files(r.t.Context(), t, 0, forever)
	must(r.t, err)
	return files
}

func (r *rig) remap(text string) {
	r.t.Helper()
	c, err := decode.ParseConfig([]byte(text))
	must(r.t, err)
	d, err := decode.New(c, nil)
	must(r.t, err)
	r.o.Mappings = decode.Fixed(d)
}
