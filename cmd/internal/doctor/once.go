package doctor

import "sync"

// Once lets checks share a request. Unlike with sync.Once, the other callers wait on a channel, because simulated time
// stands still while a goroutine waits for a mutex.
type Once struct {
	claim sync.Once
	done  chan struct{}
}

// Do calls request if this is the first call, and otherwise waits until that call has ended.
func (o *Once) Do(request func()) {
	first := false
	o.claim.Do(func() {
		first = true
		o.done = make(chan struct{})
	})
	if !first {
		<-o.done
		return
	}
	defer close(o.done)
	request()
}
