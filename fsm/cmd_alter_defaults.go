package fsm

import (
	"maps"
	"slices"
)

// AlterDefaults sets and deletes cluster defaults: the values of the topics that have none of their own. The keys are
// those of topics. The proposer checks keys and values (package topicconfig).
//
//	op            42, since level 5
//	proposed by   any node, through the Raft leader
//	precondition  none
//	effect        deletes the keys in Delete, then sets those in Set; Topic.Settings of existing topics follows
//	refused       CodeLimit
//	a repeat      changes nothing and succeeds
type AlterDefaults struct {
	Set    map[string]string `cbor:"1,keyasint,omitempty"`
	Delete []string          `cbor:"2,keyasint,omitempty"`
}

func (c *AlterDefaults) check(s *shape) { s.configChange(c.Set, c.Delete) }

func (c *AlterDefaults) apply(d *draft) Outcome {
	defaults := changedConfig(d.s.defaults, c.Set, c.Delete)
	if len(defaults) > MaxConfigKeys {
		return Outcome{Refusal: refusef(CodeLimit, "the cluster would have %d defaults, at most %d", len(defaults),
			MaxConfigKeys)}
	}
	d.s.defaults = defaults
	for _, old := range slices.Collect(d.s.StoredTopics()) {
		topic := *old
		if d.s.inherit(&topic); !maps.Equal(topic.Settings(), old.Settings()) {
			d.reconfigure(&topic)
		}
	}
	return Outcome{}
}
