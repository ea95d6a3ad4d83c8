package fsm

import (
	"fmt"
	"iter"
)

// MaxGroupConfigs is the number of group ids that can have settings (I13).
const MaxGroupConfigs = 10_000

// GroupConfig returns the settings of a group id, or nil. They are independent of the group: they can be set before it
// exists, and remain after it is deleted. The map is shared: do not write to it.
func (s *State) GroupConfig(group string) map[string]string {
	config, _ := s.groups.configs.Get(group)
	return config
}

// GroupConfigs iterates over the group ids that have settings, in order.
func (s *State) GroupConfigs() iter.Seq2[string, map[string]string] { return s.groups.configs.Scan }

func (s *State) checkGroupConfigs() error {
	if n := s.groups.configs.Len(); n > MaxGroupConfigs {
		return fmt.Errorf("I13: %d groups have settings", n)
	}
	for id, config := range s.GroupConfigs() {
		if err := Check(&AlterGroupConfig{Group: id, Set: config}); err != nil {
			return fmt.Errorf("settings of group %q: %w", id, err)
		}
	}
	return nil
}
