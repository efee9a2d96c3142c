package uplink

import (
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// Neither a full batch nor an unknown topic ends a round where release 0.1 could not rebuild it.
func TestRoundsAreAlignedUntilTheFormatIsFinal(t *testing.T) {
	topics := rapid.SampledFrom([]string{"mqtt", "mqtt", "mqtt", "late"})
	rapid.Check(t, func(rt *rapid.T) {
		w := newWorld(rt)
		b := newBox(t, w)
		b.u.o.FormatFinal = func() bool { return false }
		ends := map[int64]bool{}
		for range rapid.IntRange(1, 6).Draw(rt, "batches") {
			var messages []message
			for _, topic := range rapid.SliceOfN(topics, 1, 6).Draw(rt, "topics") {
				key := topic + strings.Repeat("k", 2000*rapid.IntRange(0, 2).Draw(rt, "key size"))
				messages = append(messages, message{topic, key, fmt.Sprint(w.next)})
				w.next++
			}
			b.put(messages...)
			ends[b.buffer.log.End()] = true
		}
		b.cut()
		b.u.cluster.topics["late"] = &topicInfo{leaders: []int32{1}}
		b.lane.blocked = false
		b.cut()
		for _, r := range b.lane.journal.state.Rounds {
			if !ends[r.To] {
				rt.Errorf("a round ends at offset %d, but the buffer's batches end at %v", r.To, ends)
			}
		}
		w.finish()
	})
}
