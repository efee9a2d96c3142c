package uplink

import "time"

// The limits for becoming a fast link are stricter than those for staying one, so that a link near them keeps its pace.
const (
	// fastAnswer is shorter than the round trip of a cellular link.
	fastAnswer = 5 * time.Millisecond
	// fastSpeed, in bytes per second, is 1 Mbit/s. Small rounds would fill a slower link.
	fastSpeed = 125_000
	// byteTime is added to slowAnswer for each byte of a request, because a backlog does not make a link slow.
	byteTime = time.Microsecond
	// fastGrace outlasts a stall of the cluster or the disk.
	fastGrace = 5 * time.Second
	// fastRetry is how long a link that was fast stays slow. One that is quick only while it carries few bytes would
	// otherwise alternate.
	fastRetry = 10 * time.Minute
)

// The values of Status.Pace.
const (
	paceLatency = "latency"
	paceBytes   = "bytes"
	paceLinger  = "linger"
)

// response is what a Produce request has shown of the link and the disk.
type response struct {
	bytes     int
	took      time.Duration
	speed     float64 // the link's estimated bytes per second
	quickDisk bool
}

// fastLink decides whether small rounds are cheap. The zero value is slow.
type fastLink struct {
	fast      bool
	quickAt   time.Time // of the last quick response
	slow      int       // responses since then
	notBefore time.Time
}

func (f *fastLink) observe(now time.Time, r response) {
	if !f.fast {
		f.fast = r.quickDisk && r.took < fastAnswer && r.speed >= fastSpeed && !now.Before(f.notBefore)
		f.quickAt = now
		return
	}
	if r.quickDisk && r.took < slowAnswer+time.Duration(r.bytes)*byteTime {
		f.quickAt, f.slow = now, 0
		return
	}
	f.slow++
	if f.slow >= slowSamples && now.Sub(f.quickAt) >= fastGrace {
		*f = fastLink{notBefore: now.Add(fastRetry)}
	}
}

// frugal reports whether the operator has limited the link or the disk.
func (o *Options) frugal() bool { return o.Frugal || o.BytesPerS > 0 || len(o.Windows) > 0 }

// lowLatency reports whether rounds are paced for latency rather than for bytes.
func (u *Uplink) lowLatency() bool {
	return u.link.fast && u.o.Linger == 0 && !u.o.frugal() && !u.o.Replicated
}

// paceName is the pace in the status.
func (u *Uplink) paceName() string {
	switch {
	case u.o.Linger != 0:
		return paceLinger
	case u.lowLatency():
		return paceLatency
	}
	return paceBytes
}
