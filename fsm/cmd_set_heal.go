package fsm

// SetHeal pauses or resumes self-healing.
//
//	op            22, since level 1
//	proposed by   any node for an operator
//	precondition  none
//	effect        State.Heal reports it until the next SetHeal; a restart does not end a pause
//	refused       never
//	a repeat      changes nothing but Why and At
type SetHeal struct {
	Paused bool `cbor:"1,keyasint,omitempty"`
	// Why is displayed to operators.
	Why string `cbor:"2,keyasint,omitempty"`
	// At is for display only: Unix milliseconds by the proposer's clock.
	At int64 `cbor:"3,keyasint,omitempty"`
}

func (c *SetHeal) check(s *shape) {
	s.text("why", c.Why)
}

func (c *SetHeal) apply(d *draft) Outcome {
	d.s.cluster.Heal = Pause{Paused: c.Paused, Why: c.Why, Index: d.index, At: c.At}
	d.nodes = true
	return Outcome{}
}
