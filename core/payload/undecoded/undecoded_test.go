package undecoded

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"sluice/core/payload"
	"sluice/core/payload/decode"
)

var now = time.Date(2026, 12, 20, 10, 0, 0, 0, time.UTC)

func observe(l *Log, topic, value string) {
	m := &payload.Message{Topic: "mqtt", Key: []byte(topic), Value: []byte(value)}
	var result decode.Result
	decode.Default().Decode(m, &result)
	l.Observe(m, &result, now)
}

func TestEntries(t *testing.T) {
	var l Log
	observe(&l, "plant/7/t", "21")
	observe(&l, "plant/7/t", `{"a":nan,"b":1}`)
	observe(&l, "cam", "\x00\xff")
	observe(&l, "plant/7/t", "")
	observe(&l, "plant/pump-8/t", `{"a":`)
	want := []Entry{
		{Pattern: "plant/+/t", Count: 2, Reason: "invalid JSON: the payload ends unexpectedly",
			SampleTopic: "plant/pump-8/t", Sample: `{"a":`, SampleBytes: 5},
		{Pattern: "cam", Count: 1, SampleTopic: "cam", Sample: "00ff", SampleHex: true, SampleBytes: 2,
			Reason: `the payload is binary in no known format; a mapping with "format: bytes" and jq can parse it`},
		{Pattern: "plant/+/t", Partial: true, Count: 1, Reason: `field "a": not a number`,
			SampleTopic: "plant/7/t", Sample: `{"a":nan,"b":1}`, SampleBytes: 15},
	}
	if diff := cmp.Diff(want, l.Entries(now), cmpopts.IgnoreFields(Entry{}, "Topic", "Last")); diff != "" {
		t.Error(diff)
	}
	if got := l.Entries(now.Add(retention)); len(got) != 0 {
		t.Errorf("entries after the retention: %v", got)
	}
}

func TestEveryMessageIsCountedWithinTheLimits(t *testing.T) {
	letters := func(i int) string {
		return strings.Map(func(digit rune) rune { return digit - '0' + 'a' }, fmt.Sprint(i))
	}
	var l Log
	for i := range 1000 {
		observe(&l, "noisy/"+letters(i), strings.Repeat("é", 1000))
	}
	observe(&l, "quiet/a", "x")
	entries := l.Entries(now)
	if first, last := entries[0], entries[len(entries)-1]; len(entries) != branchMax+2 || first.Pattern != "noisy/#" ||
		first.Sample != strings.Repeat("é", sampleBytesMax/2) || last.Pattern != "quiet/a" {
		t.Fatalf("%d entries, from %+v to %+v", len(entries), first, last)
	}
	for i := range 1000 {
		observe(&l, letters(i), "x")
	}
	var total int64
	entries = l.Entries(now)
	for _, e := range entries {
		total += e.Count
	}
	if len(entries) != patternsMax+1 || total != 2001 {
		t.Errorf("%d entries count %d messages", len(entries), total)
	}
}
