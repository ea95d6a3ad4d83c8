package fsm

// SetBalance pauses or resumes the balancing of replicas and leases.
//
//	op            32, since level 1
//	proposed by   any node for an operator
//	precondition  none
//	effect        State.Balance reports it until the next SetBalance; a restart does not end a pause
//	refused       never
//	a repeat      changes nothing but Why and At
type SetBalance struct {
	Paused bool `cbor:"1,keyasint,omitempty"`
	// Why is displayed to operators.
	Why string `cbor:"2,keyasint,omitempty"`
	// At is for display only: Unix milliseconds by the proposer's clock.
	At int64 `cbor:"3,keyasint,omitempty"`
}

func (c *SetBalance) check(s *shape) {
	s.text("why", c.Why)
}

func (c *SetBalance) apply(d *draft) Outcome {
	d.s.cluster.Balance = Pause{Paused: c.Paused, Why: c.Why, Index: d.index, At: c.At}
	d.nodes = true
	return Outcome{}
}
