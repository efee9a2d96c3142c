package update

import (
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice/core/payload"
	"sluice/core/vfs"
	"sluice/edge/statefile"
)

const (
	// sendersKey has the regular senders in programsFile. It is not a field of the trial, because the launcher of an
	// earlier release drops the fields that it does not know.
	sendersKey = "senders"
	// topicsMax limits the topics that are watched. On a larger site they are a sample.
	topicsMax = 2000
	// topicBytesMax keeps unusual topics from enlarging the file. They still count for their input.
	topicBytesMax = 256
	// stallMax is how long the gateway itself may delay a sender, as with a slow sync.
	stallMax = 5 * time.Second
	// returnPercent of an input's topics must return. A large site always has some that stop for other reasons.
	returnPercent = 90
)

// sender is a topic of an input, or with an empty topic the input as a whole. Client ids would not do, because many
// clients choose a new one for each connection.
type sender struct{ input, topic string }

// streak is a series of messages without a long pause.
type streak struct {
	first, last time.Time
	pause       time.Duration // the longest
}

// senders records which inputs and topics deliver. Those that do so regularly before an update are the evidence that
// its trial needs.
type senders struct {
	span    time.Duration // of a trial
	started time.Time

	mu      sync.Mutex
	streaks map[sender]*streak
}

func newSenders(span time.Duration) *senders {
	return &senders{span: span, started: time.Now(), streaks: map[sender]*streak{}}
}

// pauseMax gives a regular sender at least two turns within a trial.
func (s *senders) pauseMax() time.Duration { return s.span / 3 }

// Accepted notes that the gateway has accepted a message or readings. It does not keep its arguments.
func (u *Updater) Accepted(input, topic string) {
	s, now := u.senders, time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.extend(sender{input, ""}, now)
	if topic != "" && len(topic) <= topicBytesMax {
		s.extend(sender{input, topic}, now)
	}
}

func (s *senders) extend(key sender, now time.Time) {
	k := s.streaks[key]
	switch {
	case k == nil && (key.topic == "" || len(s.streaks) < topicsMax):
		s.streaks[sender{strings.Clone(key.input), strings.Clone(key.topic)}] = &streak{first: now, last: now}
	case k == nil:
	case now.Sub(k.last) > s.pauseMax():
		*k = streak{first: now, last: now}
	default:
		k.last, k.pause = now, max(k.pause, now.Sub(k.last))
	}
}

// prune makes room for other topics.
func (s *senders) prune() {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.streaks, func(_ sender, k *streak) bool { return time.Since(k.last) > s.span })
}

// topics lists topics by their input.
type topics map[string][]string

// regular returns the senders that can be expected within a trial: they have been sending for as long as one takes, or
// for most of this run, and are not overdue.
func (s *senders) regular() topics {
	s.mu.Lock()
	defer s.mu.Unlock()
	out, long := topics{}, min(s.span, time.Since(s.started)/2)
	for key, k := range s.streaks {
		if k.last.Sub(k.first) >= long && time.Since(k.last) < 2*k.pause+stallMax {
			out[key.input] = append(out[key.input], key.topic)
		}
	}
	return out
}

// expect reserves room for the senders that a trial needs. Call it before the first message.
func (s *senders) expect(all topics) {
	for input, list := range all {
		for _, topic := range list {
			s.streaks[sender{input, topic}] = &streak{}
		}
	}
}

// missing describes an input whose expected senders have not returned, or returns "".
func (s *senders) missing(expected topics) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, input := range slices.Sorted(maps.Keys(expected)) {
		var silent []string
		total := 0
		for _, topic := range expected[input] {
			k := s.streaks[sender{input, topic}]
			returned := k != nil && !k.last.IsZero()
			if topic == "" && !returned {
				return "nothing arrives from " + input
			}
			if topic != "" {
				total++
			}
			if !returned {
				silent = append(silent, topic)
			}
		}
		if 100*(total-len(silent)) < returnPercent*total {
			return fmt.Sprintf("nothing arrives from %s on %d of %d topics, such as %q", input, len(silent), total,
				payload.Abbreviate(slices.Min(silent)))
		}
	}
	return ""
}

// loadSenders returns the senders that were regular before the last trial. An earlier release has stored none.
func loadSenders(fsys vfs.FS, dir string) (all topics, err error) {
	f, err := statefile.Open(fsys, filepath.Join(dir, programsFile))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if text := f.Values()[sendersKey]; text != nil {
		err = json.Unmarshal(text, &all)
	}
	return all, err
}
