package fsm

import (
	"fmt"
	"iter"
)

// MaxGroupConfigs is the number of group ids that can have settings below feature level 16 (I13). From then on,
// only their memory is limited.
const MaxGroupConfigs = 10_000

// The fixed costs in bytes of a group id with settings, and of each setting.
const groupConfigCost, groupSettingCost = 384, 64

func groupConfigBytes(group string, config map[string]string) int64 {
	if len(config) == 0 {
		return 0
	}
	total := groupConfigCost + len(group)
	for key, value := range config {
		total += groupSettingCost + len(key) + len(value)
	}
	return int64(total)
}

type groupConfigRecord struct {
	Group  string            `cbor:"1,keyasint,omitempty"`
	Config map[string]string `cbor:"2,keyasint,omitempty"`
}

const recordGroupConfig = 14

var groupConfigDomain = domain{
	create: func(s *State) { s.groupConfigs = newTreeMap[string, map[string]string]() },
	fork: func(from, to *State) {
		to.groupConfigs, to.groupConfigBytes = from.groupConfigs.Copy(), from.groupConfigBytes
	},
	check:   (*State).checkGroupConfigs,
	records: []recordKind{newRecordKind(recordGroupConfig, (*State).groupConfigRecords, (*State).loadGroupConfig)},
}

// GroupConfig returns the settings of a group id, or nil. They are independent of the group: they can be set before it
// exists, and remain after it is deleted. The map is shared: do not write to it.
func (s *State) GroupConfig(group string) map[string]string {
	config, _ := s.groupConfigs.Get(group)
	return config
}

// GroupConfigs iterates over the group ids that have settings, in order.
func (s *State) GroupConfigs() iter.Seq2[string, map[string]string] { return s.groupConfigs.Scan }

// GroupConfigBytes is the memory of the settings of all group ids.
func (s stateInside) GroupConfigBytes() int64 { return s.groupConfigBytes }

func (s *State) groupConfigRecords() iter.Seq[*groupConfigRecord] {
	return func(yield func(*groupConfigRecord) bool) {
		s.groupConfigs.Scan(func(id string, config map[string]string) bool { return yield(&groupConfigRecord{id, config}) })
	}
}

func (s *State) loadGroupConfig(c *groupConfigRecord) error {
	if _, twice := s.groupConfigs.Set(c.Group, c.Config); twice {
		return fmt.Errorf("duplicate settings of group %q", c.Group)
	}
	s.groupConfigBytes += groupConfigBytes(c.Group, c.Config)
	return nil
}

func (s *State) checkGroupConfigs() error {
	if n := s.groupConfigs.Len(); n > MaxGroupConfigs && !s.limitsGroupsByMemory() {
		return fmt.Errorf("I13: %d groups have settings", n)
	}
	var bytes int64
	for id, config := range s.GroupConfigs() {
		bytes += groupConfigBytes(id, config)
		if err := Check(&AlterGroupConfig{Group: id, Set: config}); err != nil {
			return fmt.Errorf("settings of group %q: %w", id, err)
		}
	}
	if bytes != s.groupConfigBytes {
		return fmt.Errorf("I13: the settings of groups take %d bytes, but the counter is %d", bytes, s.groupConfigBytes)
	}
	return nil
}
