package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// QuotaEntityTypes are the components of a quota entity, in display order.
var QuotaEntityTypes = []string{"user", "client-id", "ip"}

// QuotaEntity selects clients by entity type. A nil name is the default for that type.
type QuotaEntity map[string]*string

func (e QuotaEntity) String() string {
	var parts []string
	for _, p := range e.components() {
		if p.Name == nil {
			parts = append(parts, p.Type+" (default)")
		} else {
			parts = append(parts, p.Type+" "+*p.Name)
		}
	}
	return strings.Join(parts, ", ")
}

func (e QuotaEntity) components() (out kadm.ClientQuotaEntity) {
	for _, kind := range QuotaEntityTypes {
		if name, ok := e[kind]; ok {
			out = append(out, kadm.ClientQuotaEntityComponent{Type: kind, Name: name})
		}
	}
	return out
}

// ListedQuotas are the quotas of one entity.
type ListedQuotas struct {
	Entity QuotaEntity        `json:"entity"`
	Quotas map[string]float64 `json:"quotas"`
}

// ListQuotas returns the quotas of the entities that include the filter or, if exact, equal it. The list is sorted.
func (c *Client) ListQuotas(ctx context.Context, filter QuotaEntity, exact bool) ([]ListedQuotas, error) {
	var match []kadm.DescribeClientQuotaComponent
	for _, p := range filter.components() {
		m := kadm.DescribeClientQuotaComponent{Type: p.Type, MatchName: p.Name}
		if p.Name == nil {
			m.MatchType = kmsg.QuotasMatchTypeDefault
		}
		match = append(match, m)
	}
	found, err := c.adm.DescribeClientQuotas(ctx, exact, match)
	if err != nil {
		return nil, fmt.Errorf("list quotas: %w", err)
	}
	out := []ListedQuotas{}
	for _, q := range found {
		listed := ListedQuotas{Entity: QuotaEntity{}, Quotas: make(map[string]float64)}
		for _, p := range q.Entity {
			listed.Entity[p.Type] = p.Name
		}
		for _, v := range q.Values {
			listed.Quotas[v.Key] = v.Value
		}
		out = append(out, listed)
	}
	slices.SortFunc(out, func(a, b ListedQuotas) int { return cmp.Compare(a.Entity.String(), b.Entity.String()) })
	return out, nil
}

// QuotaChange sets and removes quotas of one entity.
type QuotaChange struct {
	Entity QuotaEntity        `json:"entity"`
	Set    map[string]float64 `json:"set,omitempty"`
	Remove []string           `json:"remove,omitempty"`
}

// AlterQuotas applies a change.
func (c *Client) AlterQuotas(ctx context.Context, change QuotaChange) error {
	entry := kadm.AlterClientQuotaEntry{Entity: change.Entity.components()}
	for _, name := range slices.Sorted(maps.Keys(change.Set)) {
		entry.Ops = append(entry.Ops, kadm.AlterClientQuotaOp{Key: name, Value: change.Set[name]})
	}
	for _, name := range change.Remove {
		entry.Ops = append(entry.Ops, kadm.AlterClientQuotaOp{Key: name, Remove: true})
	}
	if len(entry.Entity) != len(change.Entity) || len(entry.Entity) == 0 || len(entry.Ops) == 0 {
		return invalid("specify a quota entity (user, client-id or ip) and at least one quota to set or remove")
	}
	altered, err := c.adm.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{entry})
	for _, a := range altered {
		err = errors.Join(err, Explain(a.Err, a.ErrMessage))
	}
	if err != nil {
		return fmt.Errorf("alter quotas of %s: %w", change.Entity, err)
	}
	return nil
}
