package fsm

// SetFeatureLevel raises the feature level of the cluster.
//
//	op            18, since level 1
//	proposed by   an operator, through any node (cluster/levels.go)
//	precondition  Level is not lower than the present one; every node that is not gone understands it
//	effect        commands of that level may be proposed from now on; a node whose build does not understand it stops
//	refused       CodeConflict if the level is lower than the present one, or if a node does not understand it
//	a repeat      changes nothing and succeeds
type SetFeatureLevel struct {
	Level Level `cbor:"1,keyasint,omitempty"`
}

func (c *SetFeatureLevel) check(s *shape) {
	s.must(c.Level > 0, "feature level is 0")
}

func (c *SetFeatureLevel) apply(d *draft) Outcome {
	if c.Level < d.s.cluster.Level {
		return Outcome{Refusal: refusef(CodeConflict,
			"cannot set feature level %d: the cluster is at %d, and the level cannot be lowered", c.Level, d.s.cluster.Level)}
	}
	for n := range d.s.Nodes() {
		if n.State != NodeGone && n.MaxLevel < c.Level {
			return Outcome{Refusal: refusef(CodeConflict,
				"cannot set feature level %d: node %q (version %s) understands levels up to %d; upgrade it first",
				c.Level, n.Name, n.Version, n.MaxLevel)}
		}
	}
	d.understands(c.Level)
	if c.Level != d.s.cluster.Level {
		d.s.cluster.Level = c.Level
		d.nodes = true
	}
	return Outcome{}
}
