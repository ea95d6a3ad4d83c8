package kafka

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/fsm"
)

// DescribeClientQuotas: v0-1
//
//   - Returns the quotas set with AlterClientQuotas: those of users, of client ids, and of both. A node's own
//     settings (--produce-quota, --fetch-quota) are not included.
//   - An entity must match every component of the filter. With strict, it must have no other part.
//   - vtop has no quotas for IP addresses, so a filter on them matches nothing.

// Entity types and quota keys.
const (
	entityUser, entityClient, entityIP = "user", "client-id", "ip"
	quotaProducer, quotaConsumer       = "producer_byte_rate", "consumer_byte_rate"
)

func runDescribeClientQuotas(c *call, req *kmsg.DescribeClientQuotasRequest, resp *kmsg.DescribeClientQuotasResponse) {
	filter, invalid := parseQuotaFilter(req)
	if err := cmp.Or(c.frame.authorizeCluster(), invalid); err != nil {
		resp.ErrorCode, resp.ErrorMessage = c.adminAnswer(err)
		return
	}
	resp.Entries = []kmsg.DescribeClientQuotasResponseEntry{} // null is for errors
	for q := range c.node.State().ClientQuotas() {
		if filter.matches(q.Entity) {
			resp.Entries = append(resp.Entries, quotaEntry(q))
		}
	}
}

func quotaEntry(q fsm.ClientQuota) kmsg.DescribeClientQuotasResponseEntry {
	entry := kmsg.NewDescribeClientQuotasResponseEntry()
	addPart := func(entityType string, n fsm.QuotaName) {
		part := kmsg.DescribeClientQuotasResponseEntryEntity{Type: entityType}
		if n.Match == fsm.QuotaExact {
			part.Name = &n.Name
		}
		if n.Match != fsm.QuotaAbsent {
			entry.Entity = append(entry.Entity, part)
		}
	}
	addPart(entityUser, q.Entity.User)
	addPart(entityClient, q.Entity.Client)
	add := func(key string, n int64) {
		if n > 0 {
			v := kmsg.NewDescribeClientQuotasResponseEntryValue()
			v.Key, v.Value = key, float64(n)
			entry.Values = append(entry.Values, v)
		}
	}
	add(quotaProducer, q.Produce)
	add(quotaConsumer, q.Fetch)
	return entry
}

// quotaName converts a name of the protocol, where null means the default.
func quotaName(name *string) fsm.QuotaName {
	if name == nil {
		return fsm.QuotaName{Match: fsm.QuotaDefault}
	}
	return fsm.QuotaName{Match: fsm.QuotaExact, Name: *name}
}

// quotaFilter has the components of a request, by entity type.
type quotaFilter struct {
	components map[string]*kmsg.DescribeClientQuotasRequestComponent
	strict     bool
}

func parseQuotaFilter(req *kmsg.DescribeClientQuotasRequest) (quotaFilter, error) {
	f := quotaFilter{map[string]*kmsg.DescribeClientQuotasRequestComponent{}, req.Strict}
	for i := range req.Components {
		q := &req.Components[i]
		switch {
		case f.components[q.EntityType] != nil:
			return f, refusef(kerr.InvalidRequest, "entity type %.40q is listed more than once", q.EntityType)
		case q.EntityType != entityUser && q.EntityType != entityClient && q.EntityType != entityIP:
			return f, refusef(kerr.UnsupportedVersion, "entity type %.40q: only %s and %s have quotas", q.EntityType,
				entityUser, entityClient)
		case q.MatchType < 0 || q.MatchType > kmsg.QuotasMatchTypeAny ||
			(q.MatchType == kmsg.QuotasMatchTypeExact) != (q.Match != nil):
			return f, refusef(kerr.InvalidRequest, "match type %d: must be 0 with a name, or 1 or 2 without a name",
				q.MatchType)
		}
		f.components[q.EntityType] = q
	}
	if f.components[entityIP] != nil && len(f.components) > 1 {
		return f, refusef(kerr.InvalidRequest, "entity type %s can't be combined with another type", entityIP)
	}
	return f, nil
}

func (f quotaFilter) matches(e fsm.QuotaEntity) bool {
	return f.matchesPart(entityUser, e.User) && f.matchesPart(entityClient, e.Client) && f.components[entityIP] == nil
}

func (f quotaFilter) matchesPart(entityType string, n fsm.QuotaName) bool {
	switch q := f.components[entityType]; {
	case q == nil:
		return !f.strict || n.Match == fsm.QuotaAbsent
	case q.MatchType == kmsg.QuotasMatchTypeAny:
		return n.Match != fsm.QuotaAbsent
	default:
		return n == quotaName(q.Match)
	}
}
