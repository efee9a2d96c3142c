package meta

import (
	"iter"
	"maps"

	"sluice/core/kafka/kcode"
)

// quotasMax is how many entities with quotas a cluster has at most: every node holds them in memory.
// Limit: Users, client ids and addresses with quotas.
const quotasMax = 100_000

// QuotaEntity is whom a quota holds for: what is nil does not matter, and "" is the default for those that have no quota of their own.
type QuotaEntity struct {
	User     *string `cbor:"1,keyasint,omitempty"`
	ClientID *string `cbor:"2,keyasint,omitempty"`
	IP       *string `cbor:"3,keyasint,omitempty"`
}

func (e QuotaEntity) key() string {
	var key []byte
	for _, name := range []*string{e.User, e.ClientID, e.IP} {
		if name == nil {
			key = append(key, 0)
			continue
		}
		key = append(append(append(key, 1), *name...), 0)
	}
	return string(key)
}

// Quota is what an entity may use, by Kafka's names: "producer_byte_rate" and so on.
type Quota struct {
	Entity QuotaEntity        `cbor:"1,keyasint"`
	Limits map[string]float64 `cbor:"2,keyasint"`
}

// AlterQuotas changes quotas, each change for itself: one of its errors for each.
type AlterQuotas struct {
	Changes []QuotaChange `cbor:"1,keyasint"`
}

// QuotaChange changes the quota of one entity: Delete first, then Set.
type QuotaChange struct {
	Entity QuotaEntity        `cbor:"1,keyasint"`
	Set    map[string]float64 `cbor:"2,keyasint,omitempty"`
	Delete []string           `cbor:"3,keyasint,omitempty"`
}

func (c *AlterQuotas) apply(t *transition) Result {
	r := Result{Errors: make([]*kcode.Refusal, len(c.Changes))}
	for i, change := range c.Changes {
		key := change.Entity.key()
		now, known := t.quotas.get(key)
		if !known && len(change.Set) > 0 && t.quotas.len() >= quotasMax {
			r.Errors[i] = kcode.Refuse(kcode.PolicyViolation, "The cluster has quotas for %d entities, which is the limit.",
				quotasMax)
			continue
		}
		limits := map[string]float64{}
		maps.Copy(limits, now.Limits)
		for _, name := range change.Delete {
			delete(limits, name)
		}
		maps.Copy(limits, change.Set)
		if len(limits) == 0 {
			t.quotas = t.quotas.drop(key)
		} else {
			t.quotas = t.quotas.put(key, Quota{Entity: change.Entity, Limits: limits})
		}
		t.quotasIndex = t.index
	}
	return r
}

// Quotas walks all quotas.
func (i *Image) Quotas() iter.Seq[Quota] {
	return func(yield func(Quota) bool) {
		for _, q := range i.quotas.all() {
			if !yield(q) {
				return
			}
		}
	}
}

// Quota returns what exactly that entity may use, nil when nothing was set for it.
func (i *Image) Quota(e QuotaEntity) map[string]float64 {
	q, _ := i.quotas.get(e.key())
	return q.Limits
}

// QuotasIndex returns the log index of the last change of quotas, 0 where there never was one.
func (i *Image) QuotasIndex() uint64 { return i.quotasIndex }
