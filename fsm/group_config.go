package fsm

import (
	"fmt"
	"iter"
)

// MaxGroupConfigs is the number of group ids that can have settings (I13).
const MaxGroupConfigs = 10_000

type groupConfigRecord struct {
	Group  string            `cbor:"1,keyasint,omitempty"`
	Config map[string]string `cbor:"2,keyasint,omitempty"`
}

const recordGroupConfig = 14

var groupConfigDomain = domain{
	create:  func(s *State) { s.groupConfigs = newTreeMap[string, map[string]string]() },
	fork:    func(from, to *State) { to.groupConfigs = from.groupConfigs.Copy() },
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

func (s *State) groupConfigRecords() iter.Seq[*groupConfigRecord] {
	return func(yield func(*groupConfigRecord) bool) {
		s.groupConfigs.Scan(func(id string, config map[string]string) bool { return yield(&groupConfigRecord{id, config}) })
	}
}

func (s *State) loadGroupConfig(c *groupConfigRecord) error {
	if _, twice := s.groupConfigs.Set(c.Group, c.Config); twice {
		return fmt.Errorf("duplicate settings of group %q", c.Group)
	}
	return nil
}

func (s *State) checkGroupConfigs() error {
	if n := s.groupConfigs.Len(); n > MaxGroupConfigs {
		return fmt.Errorf("I13: %d groups have settings", n)
	}
	for id, config := range s.GroupConfigs() {
		if err := Check(&AlterGroupConfig{Group: id, Set: config}); err != nil {
			return fmt.Errorf("settings of group %q: %w", id, err)
		}
	}
	return nil
}
