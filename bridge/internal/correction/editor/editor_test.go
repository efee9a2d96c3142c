package editor

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/internal/access/grant"
	"sluice/bridge/internal/archive"
	"sluice/bridge/internal/documents"
	"sluice/bridge/internal/documents/documentstest"
	"sluice/bridge/internal/feed"
	"sluice/bridge/internal/web/route"
	"sluice/core/inventory"
	"sluice/core/payload"
	"sluice/core/payload/canonical"
	"sluice/core/payload/decode"
	"sluice/core/systopic"
	"sluice/core/vfs"
	"sluice/internal/testkit"
)

var (
	// bridgeZone is not UTC, so that a day in the wrong zone shows.
	bridgeZone = time.FixedZone("UTC+2", 2*3600)
	operator   = route.Caller{Permitted: grant.ScopeOf(nil)}
)

// march returns an hour of March 2026.
func march(day, hour int) int64 {
	return time.Date(2026, time.March, day, hour, 0, 0, 0, bridgeZone).UnixMilli()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// onMarch5 runs a test in simulated time, at noon.
func onMarch5(t *testing.T, test func(*testing.T)) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.UnixMilli(march(5, 12))))
		test(t)
	})
}

// meterRecords are the hourly readings of a meter from March 1 to 4. It is always at 20 °C, and counts 1 kWh an hour.
// At 07:00 on March 3 it is replaced by one that shows 50 kWh more.
func meterRecords() (records []*kgo.Record) {
	for hour := range 4 * 24 {
		at := march(1, hour)
		energy := float64(1000 + hour)
		if at >= march(3, 7) {
			energy += 50
		}
		for _, r := range []payload.Reading{
			{Time: at, Device: "meter", Measure: "energy", Unit: "kWh", Value: payload.Float(energy)},
			{Time: at, Device: "meter", Measure: "temperature", Unit: "Cel", Value: payload.Float(20)},
			{Time: at, Device: "meter", Measure: "open", Value: payload.Bool(true)},
		} {
			records = append(records, &kgo.Record{
				Topic: "mqtt", Value: canonical.Append(nil, &r), Timestamp: time.UnixMilli(at),
				Headers: []kgo.RecordHeader{{Key: canonical.HeaderFormat, Value: []byte("reading")}},
			})
		}
	}
	return records
}

// newService returns a service whose history has meterRecords.
func newService(t *testing.T) *Service {
	cluster := testkit.NewVirtualCluster(t, new(kfake.VirtualNetwork), kfake.SeedTopics(1, "mqtt", systopic.Inventory))
	client := cluster.Client()
	must(t, client.ProduceSync(t.Context(), meterRecords()...).FirstErr())
	registry := inventory.New(inventory.Limits{Total: 10, PerGateway: 10})
	must(t, registry.Refresh(t.Context(), client))
	mappings := decode.Fixed(decode.Default()).WithResolver(registry)
	logger := slog.New(slog.DiscardHandler)
	history, err := archive.Open(archive.Options{
		Dir: "/history", FS: vfs.NewMem(),
		Topics: []string{"mqtt"}, Mappings: mappings, Registry: registry, Zone: bridgeZone,
		Feed: feed.New(feed.Options{Brokers: cluster.ListenAddrs(), KgoOptions: cluster.Options(), Mappings: mappings}),
	})
	must(t, err)
	done := make(chan error)
	go func() { done <- history.Run(t.Context()) }()
	t.Cleanup(func() { must(t, <-done) })

	store := documents.New(logger)
	s := New(Options{
		Archive: history, Documents: store, Registry: registry, Mappings: mappings, Client: client, Logger: logger,
	})
	documentstest.Run(t, store, cluster.Options()...)
	time.Sleep(10 * time.Second) // the history reads the topic
	must(t, registry.Sync(t.Context(), client))
	return s
}

// submit sends a correction of the meter, with the given fields in JSON.
func submit(t *testing.T, s *Service, measure, fields string) (corrected, error) {
	in := correctRequest{Device: "meter", Measure: measure, Reason: "a test"}
	must(t, json.Unmarshal([]byte("{"+fields+"}"), &in))
	return s.correct(grant.With(t.Context(), &grant.Caller{Name: "ana"}), operator, in)
}

func TestPreviewResolvesTimesAndUnitsAndSavesNothing(t *testing.T) {
	type result struct {
		from, to int64
		readings int
		value    float64
	}
	onMarch5(t, func(t *testing.T) {
		s := newService(t)
		for fields, want := range map[string]result{
			`"action":"exclude","at":"2026-03-02"`:                  {march(2, 0), march(3, 0), 24, 0},
			`"action":"exclude","at":"2026-03-02","timezone":"UTC"`: {march(2, 2), march(3, 2), 24, 0},
			`"action":"exclude","at":"yesterday"`:                   {march(4, 0), march(5, 0), 24, 0},
			`"action":"exclude","at":"2026-03-02 06:00"`:            {march(2, 6), march(2, 6) + 1000, 1, 0},
			`"action":"restart","at":"2026-03-03"`:                  {march(3, 7), march(3, 7) + 1, 0, 0},

			`"action":"set","at":"2026-03-02 06:00","value":1030500,"unit":"Wh"`: {march(2, 6), march(2, 6) + 1, 1, 1030.5},
			`"action":"total","at":"2026-03-02 06:00","value":3`:                 {march(2, 6), march(2, 7), 0, 3},
		} {
			c, err := submit(t, s, "energy", fields+`,"preview":true`)
			got := result{c.From, c.To, c.Readings, c.Value}
			if err != nil || got != want {
				t.Errorf("%s: got %+v, %v; want %+v", fields, got, err, want)
			}
		}
		list, err := s.listCorrections(t.Context(), operator, correctionQuery{})
		if err != nil || list.Total != 0 {
			t.Errorf("the previews have saved %+v, %v", list, err)
		}
	})
}

func TestInvalidCorrectionsAreExplained(t *testing.T) {
	onMarch5(t, func(t *testing.T) {
		s := newService(t)
		for _, c := range []struct{ measure, fields, want string }{
			{"energy", `"action":"erase","at":"2026-03-02"`, "must be exclude, set, restart or total"},
			{"power", `"action":"exclude","at":"2026-03-02"`, `it has ["energy" "open" "temperature"]`},
			{"energy", `"action":"exclude","from":"2026-03-02"`, "either at, or from and to"},
			{"energy", `"action":"exclude","at":"2026-03-02","reason":" "`, "reason:"},
			{"energy", `"action":"exclude","at":"2026-03-02","value":1`, "takes none"},
			{"energy", `"action":"exclude","at":"2026-03-02 06:40"`, "the nearest is at 2026-03-02T07:00:00+02:00"},
			{"energy", `"action":"set","at":"2026-03-02 06:00"`, "value: is required"},
			{"energy", `"action":"set","at":"2026-03-02","value":1`, "has 24 readings"},
			{"energy", `"action":"set","at":"2026-03-02 06:00","value":1,"unit":"kW"`, "cannot be converted"},
			{"open", `"action":"set","at":"2026-03-02 06:00","value":0`, "can only be excluded"},
			{"energy", `"action":"total","at":"2026-03-02 06:30","value":1`, "whole hours"},
			{"energy", `"action":"total","at":"today","value":1`, "not known yet"},
			{"energy", `"action":"total","from":"2025-01-01","to":"2026-03-02","value":1`, "at most 400 days"},
			{"temperature", `"action":"total","at":"2026-03-02","value":1`, "does not suit"},
			{"temperature", `"action":"restart","at":"2026-03-02"`, "does not change"},
		} {
			_, err := submit(t, s, c.measure, c.fields)
			if !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("%s, %s: got %v, want %q", c.measure, c.fields, err, c.want)
			}
		}
	})
}

func TestCorrectionMustBeWithdrawnBeforeItIsReplaced(t *testing.T) {
	onMarch5(t, func(t *testing.T) {
		s := newService(t)
		for _, c := range []struct{ measure, fields, effect string }{
			// One of the day's 24 hours has 2 kWh more, or is 24 degrees warmer.
			{"energy", `"action":"total","at":"2026-03-02 06:00","value":3`, "consumption 24.00 to 26.00"},
			{"temperature", `"action":"set","at":"2026-03-02 06:00","value":44`, "mean 20.00 to 21.00"},
		} {
			first, err := submit(t, s, c.measure, c.fields)
			must(t, err)
			_, err = submit(t, s, c.measure, c.fields)
			if !strings.Contains(fmt.Sprint(err), first.ID) {
				t.Errorf("%s again: got %v, want an error that names the first correction", c.fields, err)
			}
			ctx := grant.With(t.Context(), &grant.Caller{Name: "bob"})
			_, err = s.withdraw(ctx, operator, withdrawRequest{ID: first.ID, Reason: "a mistake"})
			must(t, err)
			time.Sleep(time.Second)
			second, err := submit(t, s, c.measure, c.fields)
			must(t, err)
			got := fmt.Sprintf("%s %.2f to %.2f", second.Effect.Quantity, *second.Effect.Before, *second.Effect.After)
			if got != c.effect {
				t.Errorf("%s: the effect is %s, want %s", c.fields, got, c.effect)
			}
			older, err := s.listCorrections(ctx, operator, correctionQuery{Measure: c.measure, Offset: 1})
			must(t, err)
			if older.Total != 2 || len(older.Corrections) != 1 || older.Corrections[0].Withdrawn.Author != "bob" {
				t.Errorf("after the newest correction of %s come %+v, want the withdrawn one", c.measure, older)
			}
		}
	})
}

func TestErasureHasWholeDaysUpToToday(t *testing.T) {
	onMarch5(t, func(t *testing.T) {
		var rejected archive.Span
		for _, c := range []struct {
			from, to moment
			want     archive.Span
		}{
			{"2026-03-02", "2026-03-04", archive.Span{From: march(2, 0), To: march(4, 0)}},
			{"2026-03-02", "", archive.Span{From: march(2, 0), To: march(6, 0)}},
			{"", "2026-03-04", archive.Span{To: march(4, 0)}},
			{"2026-03-02 06:00", "", rejected},
			{"", "2026-03-04T00:00:00Z", rejected},
			{"", "2026-03-07", rejected},
			{"2026-03-02", "2026-03-02", rejected},
		} {
			in := eraseRequest{From: c.from, To: c.to}
			from, to, err := in.days(bridgeZone)
			got := archive.Span{From: from, To: to}
			if err != nil {
				got = rejected
			}
			if got != c.want {
				t.Errorf("%q to %q: got %v, %v; want %v", c.from, c.to, got, err, c.want)
			}
		}
	})
}

func TestDaysInAPlaceIncludeThoseOfTheMoves(t *testing.T) {
	onMarch5(t, func(t *testing.T) {
		stays := archive.During{
			{To: march(1, 0)}, {From: march(2, 1), To: march(3, 1)}, {From: march(4, 23), To: math.MaxInt64},
		}
		want := []days{{"", "2026-03-01"}, {"2026-03-02", "2026-03-04"}, {"2026-03-04", ""}}
		if got := daysOf(stays, bridgeZone); !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestHowLongATopicKeepsErasedReadings(t *testing.T) {
	onMarch5(t, func(t *testing.T) {
		cluster := testkit.NewVirtualCluster(t, new(kfake.VirtualNetwork))
		client := cluster.Client()
		erased := march(5, 11)
		for _, c := range []struct {
			topic, policy, retention string
			written, until           int64
			permanent                bool
		}{
			{"one-day", "delete", "86400000", erased, march(6, 12), false}, // and the hour of a segment
			{"unlimited", "delete", "-1", erased, 0, true},
			{"largest-limit", "delete", "9223372036854775807", erased, 0, true},
			{"compacted", "compact", "86400000", erased, 0, true},
			{"written-later", "delete", "-1", erased + 1, 0, false},
		} {
			must(t, cluster.CreateTopic(c.topic, 1, map[string]string{
				"cleanup.policy": c.policy, "retention.ms": c.retention, "segment.ms": "3600000",
			}))
			r := &kgo.Record{Topic: c.topic, Key: []byte("meter"), Value: []byte("1"), Timestamp: time.UnixMilli(c.written)}
			must(t, client.ProduceSync(t.Context(), r).FirstErr())
			got, err := readingsIn(t.Context(), kadm.NewClient(client), c.topic, erased)
			if err != nil || got.Until != c.until || got.Permanent != c.permanent {
				t.Errorf("%+v: got %+v, %v", c, got, err)
			}
		}
	})
}
