package fsm

// ShowOffsetsTopic adds OffsetsTopic to the lists of all topics. Kafka creates that topic when a client first looks for
// a coordinator, and clients wait for it to appear.
//
//	op            39, since level 3
//	proposed by   any node for a client
//	precondition  none
//	effect        sets Cluster.OffsetsShown
//	refused       never
//	a repeat      changes nothing and succeeds
type ShowOffsetsTopic struct{}

func (*ShowOffsetsTopic) check(*shape) {}

func (*ShowOffsetsTopic) apply(d *draft) Outcome {
	d.s.cluster.OffsetsShown = true
	return Outcome{}
}

// OffsetsTopicShown reports whether lists of all topics include OffsetsTopic.
func (s *State) OffsetsTopicShown() bool { return s.cluster.OffsetsShown || !s.GroupLogEmpty() }
