// Package idle lets the periodic work of a bridge share its wake-ups. Waking the process costs much more CPU time than
// a loop that finds nothing to do.
package idle

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// step is the interval of the bridge's fastest loops.
	step = 250 * time.Millisecond
	// A node holds an empty fetch for fetchWait, and must respond within fetchGrace after that. The sum is how soon a
	// reader leaves a node that hangs.
	fetchWait, fetchGrace = 5 * time.Second, 6 * time.Second
)

// Align shortens a pause by less than a quarter of a second, so that it ends together with other aligned ones. A loop
// keeps its period if that is a multiple of a quarter of a second. A shorter pause is unchanged.
func Align(pause time.Duration) time.Duration {
	if pause < step {
		return pause
	}
	end := time.Now().Add(pause)
	return pause - end.Sub(end.Truncate(step))
}

// FetchOptions are for a client that reads one partition. A record or a change of leader ends its fetch at once. With
// more partitions, one that moves to another node would wait for the fetch that is pending there.
func FetchOptions() []kgo.Opt {
	return []kgo.Opt{kgo.FetchMaxWait(fetchWait), kgo.RequestTimeoutOverhead(fetchGrace)}
}
