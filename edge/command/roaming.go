package command

import "sluice/core/wait"

const reasonUnconfirmed = "commands.roaming is set, and the gateway could not check in the cluster " +
	"that the command was not cancelled while the device was away"

// arrivals numbers the connections of devices that had commands waiting, if Config.Roaming is set. While a device was
// away, it may have received a newer command at another gateway, whose sender then cancelled the waiting ones.
type arrivals struct {
	last      int64
	asked     int64  // the end of the topic was looked up after this arrival
	topicID   string // with this result
	end       int64
	confirmed int64 // the topic was read to such an end after this arrival
	changed   wait.Notifier
}

func (q *Queue) arrive(l *Link) {
	if a := &q.arrivals; q.config.Roaming && len(l.device.open) > 0 && l.user != handlerUser {
		a.last++
		l.arrival = a.last
		a.changed.Notify()
	}
}

func (q *Queue) unconfirmed(l *Link) bool {
	a := &q.arrivals
	if q.position.TopicID == a.topicID && q.position.Next >= a.end {
		a.confirmed = a.asked
	}
	return l.arrival > a.confirmed
}

// askAgain discards an end that belongs to the previous log.
func (q *Queue) askAgain() {
	q.arrivals.asked = q.arrivals.confirmed
	q.arrivals.changed.Notify()
}

// Arrivals returns a token for [Queue.Confirm], or 0 if no device waits for that. The channel is closed when one may.
func (q *Queue) Arrivals() (token int64, changed <-chan struct{}) {
	q.mu.Lock()
	defer q.mu.Unlock()
	a := &q.arrivals
	if a.last > a.asked {
		token = a.last
	}
	return token, a.changed.Wait()
}

// Confirm takes the end of the command topic, as looked up after the token was obtained. The devices that had
// connected by then receive their commands once the queue has read that far.
func (q *Queue) Confirm(token int64, topicID string, end int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.arrivals.asked, q.arrivals.topicID, q.arrivals.end = token, topicID, end
	for _, d := range q.devices {
		q.touch(d)
	}
}
