package inspect

import (
	"context"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func listQuotas(_ context.Context, n *cluster.Node, _ adminapi.None) (out []adminapi.Quota, _ error) {
	for q := range n.State().ClientQuotas() {
		out = append(out, describeQuota(q))
	}
	return out, nil
}

func describeQuota(q fsm.ClientQuota) (out adminapi.Quota) {
	part := func(n fsm.QuotaName) (*string, bool) {
		if n.Match == fsm.QuotaExact {
			return &n.Name, false
		}
		return nil, n.Match == fsm.QuotaDefault
	}
	out.User, out.DefaultUser = part(q.Entity.User)
	out.ClientID, out.DefaultClientID = part(q.Entity.Client)
	if q.Produce > 0 {
		out.Produce = &q.Produce
	}
	if q.Fetch > 0 {
		out.Consume = &q.Fetch
	}
	return out
}

// alterQuota returns the quota after the change. It refuses to remove what does not exist, because the name is then
// probably misspelled and the limit stays.
func alterQuota(ctx context.Context, n *cluster.Node, req adminapi.QuotaRequest) (*adminapi.Quota, error) {
	change := fsm.QuotaChange{Entity: fsm.QuotaEntity{User: quotaName(req.User, req.DefaultUser),
		Client: quotaName(req.ClientID, req.DefaultClientID)}, SetProduce: req.Produce != nil, SetFetch: req.Consume != nil}
	if change.SetProduce {
		change.Produce = *req.Produce
	}
	if change.SetFetch {
		change.Fetch = *req.Consume
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	if change.Produce == 0 && change.Fetch == 0 {
		if err := n.Meta().CatchUp(ctx); err != nil {
			return nil, lookup.Refusal(err)
		}
		if q := quotaFor(n.State(), change.Entity); !(change.SetProduce && q.Produce > 0 || change.SetFetch && q.Fetch > 0) {
			return nil, adminapi.Errorf(adminapi.CodeNotFound, "quota not found").WithHint("vtopctl quota list shows them")
		}
	}
	items, err := n.AlterClientQuotas(ctx, []fsm.QuotaChange{change})
	if err == nil {
		err = items[0].Err()
	}
	if err != nil {
		return nil, lookup.Refusal(err)
	}
	return new(describeQuota(quotaFor(n.State(), change.Entity))), nil
}

func quotaName(name *string, isDefault bool) fsm.QuotaName {
	switch {
	case name != nil:
		return fsm.QuotaName{Match: fsm.QuotaExact, Name: *name}
	case isDefault:
		return fsm.QuotaName{Match: fsm.QuotaDefault}
	}
	return fsm.QuotaName{}
}

// quotaFor returns the quota of exactly this entity. Its rates are 0 if it has none.
func quotaFor(state *fsm.State, e fsm.QuotaEntity) fsm.ClientQuota {
	for q := range state.ClientQuotas() {
		if q.Entity == e {
			return q
		}
	}
	return fsm.ClientQuota{Entity: e}
}
