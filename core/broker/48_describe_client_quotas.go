package broker

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/kafka"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
)

// DescribeClientQuotas v0 and v1 (KIP-546): the quotas that were set, as they were set. Which one holds for a client says the order of precedence in package quota.
func init() {
	register(48, 0, 1, needs{{toDescribeConfigs, theCluster}}, (*Broker).handleDescribeClientQuotas)
}

// Types of the parts of an entity.
const (
	quotaUser     = "user"
	quotaClientID = "client-id"
	quotaIP       = "ip"
)

func (b *Broker) handleDescribeClientQuotas(_ context.Context, r *kafka.Request) kafka.Reply {
	req := r.Body.(*kmsg.DescribeClientQuotasRequest)
	return func(context.Context) kafka.Response {
		resp := req.ResponseKind().(*kmsg.DescribeClientQuotasResponse)
		if refused := checkQuotaFilter(req.Components); refused != nil {
			refused.Put(&resp.ErrorCode, &resp.ErrorMessage)
			return resp
		}
		resp.Entries = []kmsg.DescribeClientQuotasResponseEntry{}
		for q := range b.ctl.Image().Quotas() {
			if quotaMatches(q.Entity, req) {
				resp.Entries = append(resp.Entries, describedQuota(q))
			}
		}
		return resp
	}
}

func checkQuotaFilter(components []kmsg.DescribeClientQuotasRequestComponent) *kcode.Refusal {
	types := make(map[string]bool)
	for _, c := range components {
		switch {
		case c.EntityType == "":
			return kcode.Refuse(kcode.InvalidRequest, "Invalid empty entity type.")
		case types[c.EntityType]:
			return kcode.Refuse(kcode.InvalidRequest, "Entity type %s cannot appear more than once in the filter.", c.EntityType)
		case c.EntityType != quotaUser && c.EntityType != quotaClientID && c.EntityType != quotaIP:
			return kcode.Refuse(kcode.UnsupportedVersion, "Unsupported entity type %s", c.EntityType)
		case c.MatchType < kmsg.QuotasMatchTypeExact || c.MatchType > kmsg.QuotasMatchTypeAny:
			return kcode.Refuse(kcode.InvalidRequest, "Unknown match type %d", c.MatchType)
		case c.MatchType == kmsg.QuotasMatchTypeExact && c.Match == nil:
			return kcode.Refuse(kcode.InvalidRequest,
				"The quota filter for entity type %s must have a name if its match type is exact.", c.EntityType)
		case c.MatchType != kmsg.QuotasMatchTypeExact && c.Match != nil:
			return kcode.Refuse(kcode.InvalidRequest,
				"The quota filter for entity type %s must not have a name unless its match type is exact.", c.EntityType)
		}
		types[c.EntityType] = true
	}
	if types[quotaIP] && len(types) > 1 {
		return kcode.Refuse(kcode.InvalidRequest, "Invalid entity filter component combination. IP filter component should not be used with user or clientId filter component.")
	}
	return nil
}

// quotaParts returns the parts of an entity by type. "" is the default.
func quotaParts(e meta.QuotaEntity) map[string]string {
	parts := make(map[string]string)
	for kind, name := range map[string]*string{quotaUser: e.User, quotaClientID: e.ClientID, quotaIP: e.IP} {
		if name != nil {
			parts[kind] = *name
		}
	}
	return parts
}

func quotaMatches(e meta.QuotaEntity, req *kmsg.DescribeClientQuotasRequest) bool {
	parts := quotaParts(e)
	for _, c := range req.Components {
		name, has := parts[c.EntityType]
		switch {
		case !has,
			c.MatchType == kmsg.QuotasMatchTypeExact && (name != *c.Match || name == ""),
			c.MatchType == kmsg.QuotasMatchTypeDefault && name != "":
			return false
		}
	}
	return !req.Strict || len(parts) == len(req.Components)
}

func describedQuota(q meta.Quota) kmsg.DescribeClientQuotasResponseEntry {
	out, parts := kmsg.NewDescribeClientQuotasResponseEntry(), quotaParts(q.Entity)
	for _, kind := range slices.SortedFunc(maps.Keys(parts), func(a, b string) int { return cmp.Compare(b, a) }) { // the user first, as Kafka's tools write it
		part := kmsg.NewDescribeClientQuotasResponseEntryEntity()
		if part.Type = kind; parts[kind] != "" {
			part.Name = kmsg.StringPtr(parts[kind])
		}
		out.Entity = append(out.Entity, part)
	}
	for _, name := range slices.Sorted(maps.Keys(q.Limits)) {
		value := kmsg.NewDescribeClientQuotasResponseEntryValue()
		value.Key, value.Value = name, q.Limits[name]
		out.Values = append(out.Values, value)
	}
	return out
}
