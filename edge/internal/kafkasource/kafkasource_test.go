package kafkasource

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestMQTTTopic(t *testing.T) {
	const rejected = ""
	headers := []kgo.RecordHeader{{Key: "site", Value: []byte("old")}, {Key: "site", Value: []byte("north")}}
	for _, c := range []struct{ template, key, want string }{
		{"", "k", "prices"},
		{"${header.site}/${topic}/${key}", "a/b", "north/prices/a/b"},
		{"a/${key}", "${topic}", "a/${topic}"},
		{"a/${header.other}", "k", rejected},
		{"a/${key}", "", rejected},
		{"a/${key}", "+", rejected},
		{"a/${key}", "\x00", rejected},
		{"a/${key}", "\xff", rejected},
		{"a/${key}", strings.Repeat("k", 65534), rejected},
		{"${key}/a", "$SYS", rejected},
	} {
		source := Config{MQTTTopic: c.template}
		got, err := source.mqttTopic(&kgo.Record{Topic: "prices", Key: []byte(c.key), Headers: headers})
		if err != nil {
			got = rejected
		}
		if got != c.want {
			t.Errorf("%q with the key %.20q: got %.40q, %v; want %q", c.template, c.key, got, err, c.want)
		}
	}
}

// Records are given by their timestamps, and the current time is 100.
func TestOnlyNewRecordsOfACopyArePublished(t *testing.T) {
	for _, c := range []struct {
		name                   string
		original, copied, want []int64
		copyEnd                int64
	}{
		{"after the last record", []int64{10, 30, 20}, []int64{10, 30, 20, 15}, []int64{15}, 0},
		{"after the newest timestamp", []int64{10, 30, 20}, []int64{10, 30, 40, 15}, []int64{40, 15}, 0},
		{"after the end of the copy", []int64{10, 20, 30}, []int64{10, 20, 15}, []int64{15}, 2},
		{"a future timestamp hides nothing", []int64{10, 999}, []int64{10, 101}, []int64{101}, 0},
		{"a future timestamp does not end the copy", []int64{10, 20}, []int64{999, 10, 20}, []int64{999}, 0},
	} {
		var p position
		read := func(log []int64) (published []int64) {
			for offset, ms := range log {
				var repeated bool
				p, repeated = p.after(&kgo.Record{Offset: int64(offset), Timestamp: time.UnixMilli(ms)}, time.UnixMilli(100))
				if !repeated {
					published = append(published, ms)
				}
			}
			return published
		}
		read(c.original)
		p.Repeats = true
		p.CopyEnd = c.copyEnd
		got := read(c.copied)
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: published %v, want %v", c.name, got, c.want)
		}
	}
}
