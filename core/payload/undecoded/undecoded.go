// Package undecoded counts the messages that gave no readings, or only some, by topic pattern. It keeps the latest
// sample and reason of each pattern, within fixed limits, for the dashboard and /status.
package undecoded

import (
	"cmp"
	"encoding/hex"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"sluice/core/payload"
	"sluice/core/payload/decode"
	"sluice/core/smallsort"
)

const (
	// patternsMax limits the entries. Further messages are counted under the pattern "#".
	patternsMax = 200
	// branchMax limits the entries below one first level, so that one noisy device cannot hide the others. Further
	// messages are counted under "<level>/#".
	branchMax = 20
	// sampleBytesMax limits the payload that is kept as a sample.
	sampleBytesMax = 512
	// retention is how long an entry stays after its last message.
	retention = 24 * time.Hour
)

// Entry describes the messages of one topic pattern.
type Entry struct {
	Topic   string `json:"topic"`   // core topic
	Pattern string `json:"pattern"` // MQTT topic filter
	// Partial is set if the messages gave readings, and Reason is about the part that was skipped.
	Partial bool      `json:"partial,omitempty"`
	Count   int64     `json:"count"`
	Last    time.Time `json:"last"`

	// These describe the latest message.
	Reason      string `json:"reason"`
	Mapping     string `json:"mapping,omitempty"`
	SampleTopic string `json:"sample_topic"`
	Sample      string `json:"sample"`
	SampleHex   bool   `json:"sample_hex,omitempty"` // the payload is binary, and Sample is hexadecimal
	SampleBytes int    `json:"sample_bytes"`         // the size of the whole payload
}

type key struct {
	topic, pattern string
	partial        bool
}

// Log is safe for concurrent use. The zero Log is empty.
type Log struct {
	mu       sync.Mutex
	entries  map[key]*Entry
	branches map[string]int // entries by first level
	expired  time.Time      // when old entries were last removed
}

// Observe records a message if it was not recognised or was decoded only in part.
func (l *Log) Observe(m *payload.Message, r *decode.Result, now time.Time) {
	if r.Err != nil {
		l.Add(m, r, r.Err.Error(), now)
	} else if len(r.Warnings) > 0 {
		l.Add(m, r, strings.Join(r.Warnings, "; "), now)
	}
}

// Add records a message with a reason of the caller's, such as a limit on series.
func (l *Log) Add(m *payload.Message, r *decode.Result, reason string, now time.Time) {
	source := strings.Clone(truncate(r.Source, payload.NameBytesMax))
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.expired) >= time.Minute {
		l.expireLocked(now)
	}
	e := l.entryLocked(key{m.Topic, Pattern(source), len(r.Readings) > 0})
	e.Count++
	e.Last, e.Reason, e.Mapping, e.SampleTopic, e.SampleBytes = now.UTC(), reason, r.Mapping, source, len(m.Value)
	e.Sample, e.SampleHex = Sample(m.Value)
}

func (l *Log) entryLocked(k key) *Entry {
	if l.entries == nil {
		l.entries, l.branches = map[key]*Entry{}, map[string]int{}
	}
	if branch := firstLevel(k.pattern); l.entries[k] == nil && l.branches[branch] >= branchMax {
		k.pattern = branch + "/#"
	}
	if l.entries[k] == nil && len(l.entries) >= patternsMax {
		k.pattern = "#"
	}
	if l.entries[k] == nil {
		l.entries[k] = &Entry{Topic: k.topic, Pattern: k.pattern, Partial: k.partial}
		l.branches[firstLevel(k.pattern)]++
	}
	return l.entries[k]
}

func (l *Log) expireLocked(now time.Time) {
	l.expired = now
	for k, e := range l.entries {
		if now.Sub(e.Last) < retention {
			continue
		}
		delete(l.entries, k)
		branch := firstLevel(k.pattern)
		if l.branches[branch]--; l.branches[branch] == 0 {
			delete(l.branches, branch)
		}
	}
}

// Reset removes all entries. Call it when the mappings change, because the reasons may no longer apply.
func (l *Log) Reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries, l.branches = nil, nil
}

// Entries returns the unrecognised patterns and then the partly decoded ones, each with the most frequent first.
func (l *Log) Entries(now time.Time) []Entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.expireLocked(now)
	out := make([]Entry, 0, len(l.entries))
	for _, e := range l.entries {
		out = append(out, *e)
	}
	smallsort.Func(out, func(a, b Entry) int {
		if a.Partial != b.Partial {
			if a.Partial {
				return 1
			}
			return -1
		}
		return cmp.Or(cmp.Compare(b.Count, a.Count), strings.Compare(a.Pattern, b.Pattern),
			strings.Compare(a.Topic, b.Topic))
	})
	return out
}

// Pattern replaces each level after the first that contains a digit with +, because such levels usually identify
// devices of one kind.
func Pattern(topic string) string {
	levels := strings.Split(topic, "/")
	for i := 1; i < len(levels); i++ {
		if strings.ContainsAny(levels[i], "0123456789") {
			levels[i] = "+"
		}
	}
	return strings.Join(levels, "/")
}

// Sample returns the start of a payload as text, or in hexadecimal if it is binary.
func Sample(data []byte) (sample string, isHex bool) {
	text := truncate(string(payload.Trim(data[:min(len(data), sampleBytesMax+utf8.UTFMax)])), sampleBytesMax)
	control := func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) }
	if !utf8.ValidString(text) && !strings.HasPrefix(text, "{") || strings.ContainsFunc(text, control) ||
		text == "" && len(data) > 0 {
		return hex.EncodeToString(data[:min(len(data), sampleBytesMax/2)]), true
	}
	return payload.CleanText(text), false
}

// truncate cuts text at the start of a character.
func truncate(text string, size int) string {
	if len(text) <= size {
		return text
	}
	for i := 1; i < utf8.UTFMax && !utf8.RuneStart(text[size]); i++ {
		size--
	}
	return text[:size]
}

func firstLevel(topic string) string {
	level, _, _ := strings.Cut(topic, "/")
	return level
}
