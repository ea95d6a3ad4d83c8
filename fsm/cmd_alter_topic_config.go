package fsm

import (
	"maps"

	"github.com/vtop-log/vtop"
)

// AlterTopicConfig sets and deletes keys of a topic's configuration. The proposer checks keys and values (package
// topicconfig); the state machine only limits their number and length.
//
//	op            8, since level 1
//	proposed by   any node, through the Raft leader
//	precondition  Expected is 0 or the topic's configuration version
//	effect        deletes the keys in Delete, then sets those in Set; the version rises by one if anything changed
//	refused       CodeUnknownRange; CodeStaleConfig; CodeLimit
//	a repeat      changes nothing and succeeds if Expected is 0; otherwise it is refused with CodeStaleConfig
type AlterTopicConfig struct {
	Topic vtop.TopicID `cbor:"1,keyasint,omitempty"`
	// Expected is the configuration version that the proposer has read, for a change that depends on the old value; 0
	// accepts any version.
	Expected uint64            `cbor:"2,keyasint,omitempty"`
	Set      map[string]string `cbor:"3,keyasint,omitempty"`
	Delete   []string          `cbor:"4,keyasint,omitempty"`
}

func (c *AlterTopicConfig) check(s *shape) {
	s.uuid("topic id", c.Topic)
	s.configChange(c.Set, c.Delete)
}

func (c *AlterTopicConfig) repeatable() bool { return c.Expected == 0 }

func (c *AlterTopicConfig) apply(d *draft) Outcome {
	old, refusal := d.topic(c.Topic)
	if refusal != nil {
		return Outcome{Refusal: refusal}
	}
	if c.Expected != 0 && c.Expected != old.ConfigVersion {
		return Outcome{Refusal: refusef(CodeStaleConfig, "configuration of topic %q is at version %d, expected %d", old.Name,
			old.ConfigVersion, c.Expected)}
	}
	config := changedConfig(old.Config, c.Set, c.Delete)
	if len(config) > MaxConfigKeys {
		return Outcome{Refusal: refusef(CodeLimit, "topic %q would have %d configuration keys, at most %d", old.Name,
			len(config), MaxConfigKeys)}
	}
	if maps.Equal(config, old.Config) {
		return Outcome{ConfigVersion: old.ConfigVersion}
	}
	topic := *old
	topic.Config = config
	topic.ConfigVersion++
	d.reconfigure(&topic)
	return Outcome{ConfigVersion: topic.ConfigVersion}
}
