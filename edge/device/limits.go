package device

import (
	"fmt"
	"sync"
	"time"
)

// Limits bound what a device sends; 0: no bound.
type Limits struct {
	// Message rate limit of the user.
	MessagesPerSecond int `json:"messages_per_second,omitempty" yaml:"messagesPerSecond"`
	// Byte rate limit of the user.
	BytesPerSecond int64 `json:"bytes_per_second,omitempty" yaml:"bytesPerSecond"`
	// Maximum message size of the user.
	MessageBytes int `json:"message_bytes,omitempty" yaml:"messageBytes"`
}

// messageBytesMin is what the packets of a device need that publishes at all.
const messageBytesMin = 128

// Validate names the field and the value that are wrong.
func (l *Limits) Validate() error {
	switch {
	case l.MessagesPerSecond < 0:
		return fmt.Errorf("limits.messagesPerSecond: %d: must not be negative", l.MessagesPerSecond)
	case l.BytesPerSecond < 0:
		return fmt.Errorf("limits.bytesPerSecond: %d: must not be negative", l.BytesPerSecond)
	case l.MessageBytes != 0 && l.MessageBytes < messageBytesMin:
		return fmt.Errorf("limits.messageBytes: %d: must be 0 (no limit) or at least %d", l.MessageBytes, messageBytesMin)
	}
	return nil
}

// or returns l, with what it leaves open from another.
func (l Limits) or(other Limits) Limits {
	if l.MessagesPerSecond == 0 {
		l.MessagesPerSecond = other.MessagesPerSecond
	}
	if l.BytesPerSecond == 0 {
		l.BytesPerSecond = other.BytesPerSecond
	}
	if l.MessageBytes == 0 {
		l.MessageBytes = other.MessageBytes
	}
	return l
}

// burst is how far ahead of its limit a device may be: readings come in groups.
const burst = time.Second

// meter counts what a device sends, over all of its connections.
type meter struct {
	limits Limits
	mu     struct {
		sync.Mutex
		messages, bytes time.Time // when what was sent would have been sent at the limit's pace
	}
}

func newMeter(l Limits) *meter {
	if l.MessagesPerSecond == 0 && l.BytesPerSecond == 0 {
		return nil
	}
	return &meter{limits: l}
}

// Take counts messages that the device sends now. When it has sent too much it returns how long the device has to wait, and counts nothing.
func (i *Identity) Take(messages, bytes int) (wait time.Duration) {
	if i.meter == nil {
		return 0
	}
	return i.meter.take(time.Now(), messages, bytes)
}

func (m *meter) take(now time.Time, messages, bytes int) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	wait := max(m.mu.messages.Sub(now), m.mu.bytes.Sub(now))
	if wait > 0 {
		return wait
	}
	m.mu.messages = advance(m.mu.messages, now, int64(messages), int64(m.limits.MessagesPerSecond))
	m.mu.bytes = advance(m.mu.bytes, now, int64(bytes), m.limits.BytesPerSecond)
	return 0
}

// advance adds the time that n take at perSecond. One message may exceed the limit: those after it wait for it.
func advance(at, now time.Time, n, perSecond int64) time.Time {
	if perSecond == 0 {
		return time.Time{}
	}
	if earliest := now.Add(-burst); at.Before(earliest) {
		at = earliest
	}
	return at.Add(time.Duration(float64(n) / float64(perSecond) * float64(time.Second)))
}
