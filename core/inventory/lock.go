package inventory

import "sync"

// ioLock is a mutex that may be held across network I/O. A goroutine that waits for a sync.Mutex stops the clock of a
// synctest bubble, so a holder that pauses before a retry would never continue. The zero value is unlocked.
type ioLock struct {
	mu       sync.Mutex
	released sync.Cond
	held     bool
}

func (l *ioLock) Lock() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.released.L == nil {
		l.released.L = &l.mu
	}
	for l.held {
		l.released.Wait()
	}
	l.held = true
}

func (l *ioLock) Unlock() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held = false
	l.released.Signal()
}
