package fsm

// AlterClientQuotas changes how many bytes per second a user or client id may produce and fetch on each node.
//
//	op            29, since level 1
//	proposed by   any node for a client
//	precondition  none
//	effect        per item: replaces the rates that are set; a quota without any rate is removed
//	refused       per item: CodeLimit (MaxClientQuotas)
//	a repeat      changes nothing
type AlterClientQuotas struct {
	Items []QuotaChange `cbor:"1,keyasint,omitempty"`
}

// QuotaChange is one item of AlterClientQuotas.
type QuotaChange struct {
	Entity QuotaEntity `cbor:"1,keyasint,omitempty"`
	// SetProduce and SetFetch say which of the two rates to replace. A rate is 0 to MaxQuota; 0 removes it.
	SetProduce bool  `cbor:"3,keyasint,omitempty"`
	SetFetch   bool  `cbor:"4,keyasint,omitempty"`
	Produce    int64 `cbor:"5,keyasint,omitempty"`
	Fetch      int64 `cbor:"6,keyasint,omitempty"`
}

func (c *AlterClientQuotas) check(s *shape) {
	s.items(len(c.Items))
	for _, e := range c.Items {
		s.quota(ClientQuota{e.Entity, e.Produce, e.Fetch})
		s.must(e.SetProduce || e.Produce == 0, "produce rate is %d, but SetProduce is false", e.Produce)
		s.must(e.SetFetch || e.Fetch == 0, "fetch rate is %d, but SetFetch is false", e.Fetch)
	}
}

func (c *AlterClientQuotas) apply(d *draft) Outcome {
	return eachItem(c.Items, func(e QuotaChange) Item { return Item{Refusal: e.apply(d)} })
}

func (e QuotaChange) apply(d *draft) *Refusal {
	q, had := d.s.quotas.Get(ClientQuota{Entity: e.Entity})
	q.Entity = e.Entity
	if e.SetProduce {
		q.Produce = e.Produce
	}
	if e.SetFetch {
		q.Fetch = e.Fetch
	}
	switch {
	case q.Produce == 0 && q.Fetch == 0:
		d.s.quotas.Delete(q)
		return nil
	case !had && d.s.quotas.Len() >= MaxClientQuotas:
		return refusef(CodeLimit, "%d quotas exist, at most %d: remove some, or use a default quota",
			d.s.quotas.Len(), MaxClientQuotas)
	}
	d.s.quotas.Set(q)
	return nil
}
