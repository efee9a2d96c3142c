package quota

import (
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"sluice/core/meta"
)

const (
	// accountsMax is how many accounts are remembered of those seen lately, and as many of those before. Each takes half a KiB and its names.
	accountsMax = 10_000
	// seriesMax bounds the entities that have metrics of their own: clients choose their ids as they like. The others are counted together.
	// Limit: Users, client ids and addresses that have quota metrics of their own.
	seriesMax = 1000
)

// A Ledger has the accounts of a node's clients.
type Ledger struct {
	others [kinds]totals
	epoch  atomic.Uint64 // rises when accounts are forgotten
	mu     struct {
		sync.Mutex
		lately, before map[accountKey]*account
		listed         int
	}
}

// NewLedger returns a ledger in which nobody has used anything.
func NewLedger() *Ledger {
	l := &Ledger{}
	l.mu.lately = make(map[accountKey]*account)
	return l
}

// A Sender is a client with its quotas and accounts, as of one state of the quotas. It never changes.
type Sender struct {
	client   Client
	index    uint64 // of the last change of quotas
	epoch    uint64
	accounts [clientKinds]*account
	rates    [clientKinds]float64
}

// Sender returns the sender of a request. last is the one of the connection's request before, or nil; it is returned while it holds.
func (l *Ledger) Sender(image *meta.Image, c Client, last *Sender) *Sender {
	epoch := l.epoch.Load()
	c = Client{User: cut(c.User), ID: cut(c.ID), Host: c.Host}
	if last != nil && last.client == c && last.index == image.QuotasIndex() && last.epoch == epoch {
		return last
	}
	c = Client{User: strings.Clone(c.User), ID: strings.Clone(c.ID), Host: c.Host} // the rest of what they were cut from is not kept
	s := &Sender{client: c, index: image.QuotasIndex(), epoch: epoch}
	for k, q := range quotasOf(image, c) {
		key := accountKey{Kind(k), q.entity}
		var known *account
		if last != nil && last.accounts[k].key == key {
			known = last.accounts[k]
		}
		s.accounts[k], s.rates[k] = l.account(key, known), q.rate
	}
	return s
}

// account returns the account of a key. known is what a connection remembers; it counts when the ledger has forgotten it.
func (l *Ledger) account(key accountKey, known *account) *account {
	l.mu.Lock()
	defer l.mu.Unlock()
	if a := l.mu.lately[key]; a != nil {
		return a
	}
	a := l.mu.before[key]
	if a == nil {
		a = known
	}
	if a == nil {
		a = &account{key: key, total: &l.others[key.kind]}
		if l.mu.listed < seriesMax {
			a.total = new(totals)
		}
	}
	if len(l.mu.lately) >= accountsMax {
		l.forgetLocked()
	}
	if !a.listed && a.total != &l.others[key.kind] {
		a.listed = true
		l.mu.listed++
	}
	l.mu.lately[key] = a
	return a
}

// forgetLocked drops the accounts that nobody has asked for since the last time. A connection that goes on with one brings it back: see Sender.
func (l *Ledger) forgetLocked() {
	for key, a := range l.mu.before {
		if l.mu.lately[key] == nil && a.listed {
			a.listed = false
			l.mu.listed--
		}
	}
	l.mu.before, l.mu.lately = l.mu.lately, make(map[accountKey]*account)
	l.epoch.Add(1)
}

// Use counts what a request has used, in the unit of the kind, and returns for how long its sender is to pause. now is the time since some moment that never changes.
func (s *Sender) Use(k Kind, now time.Duration, amount int64) time.Duration {
	return s.accounts[k].use(now, amount, s.rates[k])
}

// Limited tells whether a quota of a kind holds for the sender.
func (s *Sender) Limited(k Kind) bool { return !math.IsInf(s.rates[k], 1) }

// Most returns what the quota of a kind allows within a window: more at once would be more than is ever allowed.
func (s *Sender) Most(k Kind) int64 {
	return int64(min(s.rates[k]*((Samples-1)*SampleLength).Seconds(), math.MaxInt64/2))
}

// Mutate counts changes of so many partitions each, and returns how many of them may be made, and when to try the next. Unless it is strict, all are made, and the
// sender has to pause afterwards.
func (s *Sender) Mutate(now time.Duration, changes []int, strict bool) (made int, pause time.Duration) {
	if !s.Limited(Mutations) {
		for _, n := range changes {
			s.accounts[Mutations].total.used.Add(int64(n))
		}
		return len(changes), 0
	}
	return s.accounts[Mutations].mutate(now, s.rates[Mutations], changes, strict)
}

// Connect counts a connection from an address. It returns for how long its client is to wait when that is one too many, 0 when it may stay.
func (l *Ledger) Connect(image *meta.Image, now time.Duration, host string) time.Duration {
	q := quotaOfHost(image, host)
	if math.IsInf(q.rate, 1) {
		return 0
	}
	return l.account(accountKey{Connections, q.entity}, nil).connect(now, q.rate)
}

// Total is what an entity has used of a kind since the node knows it.
type Total struct {
	Kind   Kind
	Entity Entity
	Others bool // all entities that have no total of their own
	Used   int64
	Paused time.Duration
}

// Totals returns what was used.
func (l *Ledger) Totals() []Total {
	var out []Total
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, a := range l.mu.lately {
		if a.listed {
			out = append(out, a.total.of(key.kind, key.entity))
		}
	}
	for key, a := range l.mu.before {
		if a.listed && l.mu.lately[key] == nil {
			out = append(out, a.total.of(key.kind, key.entity))
		}
	}
	for k := range l.others {
		t := l.others[k].of(Kind(k), Entity{})
		t.Others = true
		out = append(out, t)
	}
	return out
}

func (t *totals) of(k Kind, e Entity) Total {
	return Total{Kind: k, Entity: e, Used: t.used.Load(), Paused: time.Duration(t.paused.Load())}
}
