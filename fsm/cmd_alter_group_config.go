package fsm

import "github.com/vtop-log/vtop/internal/base/limits"

// AlterGroupConfig sets and deletes settings of a group id. The proposer checks keys and values (package group); the
// state machine only limits their number, length and memory.
//
//	op            34, since level 1
//	proposed by   any node for a client
//	precondition  none; the group need not exist
//	effect        deletes the keys in Delete, then sets those in Set
//	refused       CodeLimit
//	a repeat      changes nothing
type AlterGroupConfig struct {
	Group  string            `cbor:"1,keyasint,omitempty"`
	Set    map[string]string `cbor:"2,keyasint,omitempty"`
	Delete []string          `cbor:"3,keyasint,omitempty"`
}

func (c *AlterGroupConfig) check(s *shape) {
	s.must(c.Group != "", "group id is empty")
	s.atMost("length of group id", len(c.Group), MaxGroupName)
	s.configChange(c.Set, c.Delete)
}

// Result returns the settings that the group would have if the command were applied to a state.
func (c *AlterGroupConfig) Result(s *State) map[string]string {
	return changedConfig(s.GroupConfig(c.Group), c.Set, c.Delete)
}

func (c *AlterGroupConfig) apply(d *draft) (out Outcome) {
	old, config, configs := d.s.GroupConfig(c.Group), c.Result(d.s), d.s.groupConfigs.byGroup
	grown := groupConfigBytes(c.Group, config) - groupConfigBytes(c.Group, old)
	switch total := d.s.groupConfigs.bytes + grown; {
	case len(config) == 0:
		configs.Delete(c.Group)
	case len(config) > MaxConfigKeys:
		out.Refusal = refusef(CodeLimit, "group %q would have %d settings, at most %d", c.Group, len(config), MaxConfigKeys)
	case !d.s.limitsGroupsByMemory() && old == nil && configs.Len() >= MaxGroupConfigs:
		out.Refusal = refusef(CodeLimit, "%d groups have settings, at most %d: delete those of unused groups",
			configs.Len(), MaxGroupConfigs)
	case d.s.limitsGroupsByMemory() && grown > 0 && total > limits.GroupSettingsBytes:
		out.Refusal = refusef(CodeLimit, "group %q: the settings of all groups would take %d bytes, at most %d: delete "+
			"those of unused groups", c.Group, total, limits.GroupSettingsBytes)
	default:
		configs.Set(c.Group, config)
	}
	if out.Refusal == nil {
		d.s.groupConfigs.bytes += grown
	}
	return out
}
