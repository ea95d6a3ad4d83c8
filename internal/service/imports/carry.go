package imports

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// CarryPlan has the commands of a copy, and describes them.
type CarryPlan struct {
	adminapi.ImportedRules
	Commands []fsm.Command
}

func newCarryPlan() CarryPlan {
	return CarryPlan{ImportedRules: adminapi.ImportedRules{Added: []string{}, Skipped: []adminapi.Reason{},
		Notes: []string{}}}
}

func (p *CarryPlan) skip(rule, why string) {
	p.Skipped = append(p.Skipped, adminapi.Reason{Subject: rule, Message: why})
}

// isFence reports whether an entry keeps all producers out of a topic that has had its cut-over.
func isFence(move fsm.ImportMove, e acl.Entry) bool {
	if e.Type != acl.Topic || e.Principal != acl.Everyone || e.Host != acl.Wildcard || e.Operation != acl.Write ||
		e.Permission != acl.Deny {
		return false
	}
	_, opened := move.Opened[e.Name]
	return opened || slices.ContainsFunc(slices.Collect(maps.Keys(move.Opened)), func(name string) bool {
		return e.Name == acl.Wildcard || e.Pattern == acl.Prefixed && strings.HasPrefix(name, e.Name)
	})
}

// CarryACLs adds entries. It fails for a Deny that vtop cannot store, because the others would allow more than the
// source.
func CarryACLs(st *fsm.State, move fsm.ImportMove, entries []acl.Entry) (CarryPlan, error) {
	p := newCarryPlan()
	var added []acl.Entry
	for _, e := range slices.SortedFunc(slices.Values(entries), denyFirst) {
		switch err := e.Check(); {
		case err != nil && e.Permission != acl.Allow:
			return p, Refuse("replace it at the source with entries for users and IP addresses, or use vtopctl acl add",
				fmt.Sprintf("no ACL can be copied, because vtop cannot store %q: %v", e, err))
		case err != nil:
			p.skip(e.String(), err.Error())
		case st.Access().ACLs().Has(e):
			p.Existing++
		case isFence(move, e):
			p.skip(e.String(), "it keeps producers away from the source, and would do the same here")
		default:
			added, p.Added = append(added, e), append(p.Added, e.String())
		}
	}
	for part := range slices.Chunk(added, fsm.MaxCommand/(3*acl.MaxText)) {
		p.Commands = append(p.Commands, &fsm.AlterACLs{Add: part})
	}
	p.Notes = append(p.Notes, "the source's super.users and allow.everyone.if.no.acl.found are not copied")
	if st.Access().Mode() != acl.Enforce {
		p.Notes = append(p.Notes, "this cluster allows everything until you run vtopctl acl enforce")
	}
	return p, nil
}

// denyFirst makes sure that an interrupted copy allows no more than the complete one.
func denyFirst(a, b acl.Entry) int {
	return cmp.Or(cmp.Compare(a.Permission, b.Permission), cmp.Compare(a.Principal, b.Principal),
		cmp.Compare(a.Name, b.Name))
}

// CarryQuotas adds the byte rates that this cluster has not set.
func CarryQuotas(st *fsm.State, quotas kadm.DescribedClientQuotas) CarryPlan {
	p, here := newCarryPlan(), map[fsm.QuotaEntity]fsm.ClientQuota{}
	for q := range st.ClientQuotas() {
		here[q.Entity] = q
	}
	var changes []fsm.QuotaChange
	for _, q := range quotas {
		for _, v := range q.Values {
			rule := fmt.Sprintf("%s %s=%.16g", q.Entity, v.Key, v.Value)
			change, err := quotaChange(q.Entity, v)
			has := here[change.Entity].Fetch
			if change.SetProduce {
				has = here[change.Entity].Produce
			}
			switch {
			case err != nil:
				p.skip(rule, err.Error())
			case has == change.Produce+change.Fetch:
				p.Existing++
			case has != 0:
				p.skip(rule, fmt.Sprintf("this cluster keeps its own value, %d", has))
			default:
				changes, p.Added = append(changes, change), append(p.Added, rule)
			}
		}
	}
	for part := range slices.Chunk(changes, fsm.MaxCommand/(2*acl.MaxText)) {
		p.Commands = append(p.Commands, &fsm.AlterClientQuotas{Items: part})
	}
	slices.Sort(p.Added)
	p.Notes = append(p.Notes, "a rate applies to each node, so raise it if this cluster has fewer nodes than the source")
	return p
}

func quotaChange(entity kadm.ClientQuotaEntity, v kadm.ClientQuotaValue) (c fsm.QuotaChange, _ error) {
	for _, part := range entity {
		name := map[string]*fsm.QuotaName{"user": &c.Entity.User, "client-id": &c.Entity.Client}[part.Type]
		if name == nil {
			return c, errors.New("vtop has quotas only for users and client ids")
		}
		if name.Match = fsm.QuotaDefault; part.Name != nil {
			*name = fsm.QuotaName{Match: fsm.QuotaExact, Name: *part.Name}
		}
	}
	switch rate := int64(min(max(v.Value, 1), fsm.MaxQuota)); v.Key {
	case "producer_byte_rate":
		c.SetProduce, c.Produce = true, rate
	case "consumer_byte_rate":
		c.SetFetch, c.Fetch = true, rate
	default:
		return c, errors.New("vtop limits only bytes a second")
	}
	return c, fsm.Check(&fsm.AlterClientQuotas{Items: []fsm.QuotaChange{c}})
}
