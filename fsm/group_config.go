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

// groupConfigTable is the part of a State for the settings of groups. bytes is their memory.
type groupConfigTable struct {
	byGroup treeMap[string, map[string]string]
	bytes   int64
}

const recordGroupConfig = 14

var groupConfigDomain = domain{
	create: func(s *State) { s.groupConfigs.byGroup = newTreeMap[string, map[string]string]() },
	fork: func(from, to *State) {
		to.groupConfigs = groupConfigTable{from.groupConfigs.byGroup.Copy(), from.groupConfigs.bytes}
	},
	check: func(s *State) error { return s.groupConfigs.check(s.limitsGroupsByMemory()) },
	records: []recordKind{newRecordKind(recordGroupConfig,
		func(s *State) iter.Seq[*groupConfigRecord] { return s.groupConfigs.records },
		func(s *State, c *groupConfigRecord) error { return s.groupConfigs.load(c) })},
}

// GroupConfig returns the settings of a group id, or nil. They are independent of the group: they can be set before it
// exists, and remain after it is deleted. The map is shared: do not write to it.
func (s *State) GroupConfig(group string) map[string]string {
	config, _ := s.groupConfigs.byGroup.Get(group)
	return config
}

// GroupConfigs iterates over the group ids that have settings, in order.
func (s *State) GroupConfigs() iter.Seq2[string, map[string]string] {
	return s.groupConfigs.byGroup.Scan
}

// GroupConfigBytes is the memory of the settings of all group ids.
func (s *State) GroupConfigBytes() int64 { return s.groupConfigs.bytes }

func (t *groupConfigTable) records(yield func(*groupConfigRecord) bool) {
	t.byGroup.Scan(func(id string, config map[string]string) bool { return yield(&groupConfigRecord{id, config}) })
}

func (t *groupConfigTable) load(c *groupConfigRecord) error {
	if _, twice := t.byGroup.Set(c.Group, c.Config); twice {
		return fmt.Errorf("duplicate settings of group %q", c.Group)
	}
	t.bytes += groupConfigBytes(c.Group, c.Config)
	return nil
}

func (t *groupConfigTable) check(byMemory bool) error {
	if n := t.byGroup.Len(); n > MaxGroupConfigs && !byMemory {
		return fmt.Errorf("I13: %d groups have settings", n)
	}
	var bytes int64
	for id, config := range t.byGroup.Scan {
		bytes += groupConfigBytes(id, config)
		if err := Check(&AlterGroupConfig{Group: id, Set: config}); err != nil {
			return fmt.Errorf("settings of group %q: %w", id, err)
		}
	}
	if bytes != t.bytes {
		return fmt.Errorf("I13: the settings of groups take %d bytes, but the counter is %d", bytes, t.bytes)
	}
	return nil
}
