//go:build cluster

package kafkadiff

import (
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// rule is an ACL or a filter. Its name gets the script's prefix, so it cannot affect other scripts. In a filter, an
// empty principal or host matches any.
type rule struct {
	Permission      kmsg.ACLPermissionType
	Principal, Host string
	Operation       kmsg.ACLOperation
	Type            kmsg.ACLResourceType
	Pattern         kmsg.ACLResourcePatternType
	Name            string
}

func anyRule(r *rand.Rand) rule {
	out := rule{Permission: kmsg.ACLPermissionTypeAllow, Principal: "User:" + guest, Host: "*",
		Type: kmsg.ACLResourceTypeTopic, Pattern: kmsg.ACLResourcePatternTypeLiteral, Name: theTopic,
		Operation: oneOf(r, kmsg.ACLOperationAll, kmsg.ACLOperationAll, kmsg.ACLOperationRead, kmsg.ACLOperationRead,
			kmsg.ACLOperationWrite, kmsg.ACLOperationDelete, kmsg.ACLOperationDescribe, kmsg.ACLOperationDescribeConfigs,
			kmsg.ACLOperationAlterConfigs)}
	if chance(r, 30) {
		out.Type, out.Name = kmsg.ACLResourceTypeGroup, theGroup
	}
	if chance(r, 40) {
		out.Pattern, out.Name = kmsg.ACLResourcePatternTypePrefixed, out.Name[:oneOf(r, 0, 0, 2, 5)]
	}
	if chance(r, 15) {
		out.Permission = kmsg.ACLPermissionTypeDeny
	}
	if chance(r, 20) {
		out.Principal = oneOf(r, "User:*", "User:*", "User:other")
	}
	if chance(r, 25) {
		out.Host = oneOf(r, "127.0.0.1", "127.0.0.0/8", "192.0.2.1", "192.0.2.0/24", "::1")
	}
	return out
}

// anyFilter returns a rule with some of its parts left open.
func anyFilter(r *rand.Rand) rule {
	f := anyRule(r)
	if chance(r, 70) {
		f.Permission, f.Operation = kmsg.ACLPermissionTypeAny, kmsg.ACLOperationAny
	}
	if chance(r, 70) {
		f.Principal, f.Host = "", ""
	}
	f.Type = oneOf(r, f.Type, kmsg.ACLResourceTypeAny)
	f.Pattern = oneOf(r, f.Pattern, kmsg.ACLResourcePatternTypeAny, kmsg.ACLResourcePatternTypeMatch)
	return f
}

func orNull(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

type createACL struct{ rule }

func anyCreateACL(r *rand.Rand, _ int) action {
	c := createACL{anyRule(r)}
	switch r.IntN(60) { // the mistakes that people make
	case 0:
		c.Principal = oneOf(r, guest, "Group:staff")
	case 1:
		c.Host = oneOf(r, "client.example", "192.0.2.0/33")
	case 2:
		c.Operation = kmsg.ACLOperationAny
	case 3:
		c.Pattern = kmsg.ACLResourcePatternTypeMatch
	case 4:
		c.Type = kmsg.ACLResourceTypeCluster
	}
	return c
}

func (c createACL) run(s *side) answer {
	return s.change(&kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{ResourceType: c.Type,
		ResourceName: s.name(c.Name), ResourcePatternType: c.Pattern, Principal: c.Principal, Host: c.Host,
		Operation: c.Operation, PermissionType: c.Permission}}})
}

type describeACLs struct{ rule }

func anyDescribeACLs(r *rand.Rand, _ int) action { return describeACLs{anyFilter(r)} }

func (d describeACLs) run(s *side) answer {
	return s.ask(&kmsg.DescribeACLsRequest{ResourceType: d.Type, ResourceName: orNull(s.name(d.Name)),
		ResourcePatternType: d.Pattern, Principal: orNull(d.Principal), Host: orNull(d.Host), Operation: d.Operation,
		PermissionType: d.Permission})
}

type deleteACLs struct{ rule }

func anyDeleteACLs(r *rand.Rand, _ int) action { return deleteACLs{anyFilter(r)} }

func (d deleteACLs) run(s *side) answer {
	return s.change(&kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{ResourceType: d.Type,
		ResourceName: orNull(s.name(d.Name)), ResourcePatternType: d.Pattern, Principal: orNull(d.Principal),
		Host: orNull(d.Host), Operation: d.Operation, PermissionType: d.Permission}}})
}

// entity names the owner of a quota. A part is empty if it is absent, "default", "any" in a filter, or a name. One
// part is always a name, which gets the script's prefix. No connection has such a name, so nothing is throttled.
type entity struct{ User, Client string }

func anyEntity(r *rand.Rand, others ...string) entity {
	other := oneOf(r, append(others, "", "", "default", "x")...)
	return oneOf(r, entity{User: "x", Client: other}, entity{User: other, Client: "x"})
}

// each calls fn for the parts that are present. name is nil unless the part is a name.
func (e entity) each(s *side, fn func(kind, part string, name *string)) {
	for _, p := range [][2]string{{"user", e.User}, {"client-id", e.Client}} {
		switch p[1] {
		case "":
		case "default", "any":
			fn(p[0], p[1], nil)
		default:
			fn(p[0], p[1], orNull(s.name(p[1])))
		}
	}
}

// alterQuota sets or removes one quota.
type alterQuota struct {
	entity
	Key                  string
	Value                float64
	Remove, ValidateOnly bool
}

func anyAlterQuota(r *rand.Rand, _ int) action {
	a := alterQuota{entity: anyEntity(r), Key: oneOf(r, "producer_byte_rate", "consumer_byte_rate"),
		Value: oneOf(r, 1, 1024, 1024, 1e6, 1e6, 1e12, 0, -1, 0.5, 1000.5, 1e19), Remove: chance(r, 20),
		ValidateOnly: chance(r, 10)}
	if chance(r, 10) {
		a.Key, a.ValidateOnly = oneOf(r, "request_percentage", "controller_mutation_rate", "no_such_quota"), true
	}
	return a
}

func (a alterQuota) run(s *side) answer {
	entry := kmsg.AlterClientQuotasRequestEntry{
		Ops: []kmsg.AlterClientQuotasRequestEntryOp{{Key: a.Key, Value: a.Value, Remove: a.Remove}}}
	a.each(s, func(kind, _ string, name *string) {
		entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: kind, Name: name})
	})
	return s.change(&kmsg.AlterClientQuotasRequest{ValidateOnly: a.ValidateOnly,
		Entries: []kmsg.AlterClientQuotasRequestEntry{entry}})
}

type describeQuotas struct {
	entity
	Strict bool
}

func anyDescribeQuotas(r *rand.Rand, _ int) action {
	return describeQuotas{anyEntity(r, "any"), chance(r, 40)}
}

func (d describeQuotas) run(s *side) answer {
	req := &kmsg.DescribeClientQuotasRequest{Strict: d.Strict}
	d.each(s, func(kind, part string, name *string) {
		match := map[string]kmsg.QuotasMatchType{"default": kmsg.QuotasMatchTypeDefault, "any": kmsg.QuotasMatchTypeAny}
		req.Components = append(req.Components,
			kmsg.DescribeClientQuotasRequestComponent{EntityType: kind, MatchType: match[part], Match: name})
	})
	return s.ask(req)
}
