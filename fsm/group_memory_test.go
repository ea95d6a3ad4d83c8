package fsm

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/limits"
)

// latestState returns a draft at the highest feature level.
func latestState(t *testing.T) *draft {
	w := newWorld(t)
	w.s.cluster.Level = LevelMax
	return newDraft(w.s)
}

// endedGroup returns the item that creates a group without members, with offsets for the first ranges of a topic.
func endedGroup(id string, offsets int) *GroupItem {
	item := &GroupItem{Group: id, Header: &GroupHeader{Kind: GroupClassic, ProtocolType: strings.Clone("consumer")}}
	for n := range int32(offsets) {
		item.PutOffsets = append(item.PutOffsets, GroupOffset{Range: vtop.Range{Topic: OffsetsTopic.ID, Index: n}})
	}
	return item
}

func TestUpdateGroups_OnlyMemoryLimitsTheirNumber(t *testing.T) {
	d := latestState(t)
	for i := range MaxGroups + 1 {
		if refusal := d.updateGroup(endedGroup(fmt.Sprint("job-", i), 0), 1); refusal != nil {
			t.Fatalf("group %d: %v", i, refusal)
		}
	}
	if err := d.s.Check(); err != nil {
		t.Fatal(err)
	}
	before := d.s.GroupBytes()
	d.updateGroup(endedGroup("a", 0), 1)
	each := d.s.GroupBytes() - before
	d.s.groups.bytes += MaxGroupState - d.s.GroupBytes() - each + 1
	refusal := d.updateGroup(endedGroup("b", 0), 1)
	if refusal == nil || refusal.Code != CodeLimit || !strings.Contains(refusal.Message, "group delete --idle-for") {
		t.Errorf("with one byte too few: %v", refusal)
	}
	d.s.groups.bytes--
	if refusal := d.updateGroup(endedGroup("b", 0), 1); refusal != nil || d.s.GroupBytes() != MaxGroupState {
		t.Errorf("with exactly enough room: %v, and %d bytes", refusal, d.s.GroupBytes())
	}
}

func TestAlterGroupConfig_OnlyMemoryLimitsTheirNumber(t *testing.T) {
	d := latestState(t)
	set := func(id, value string) *Refusal {
		return (&AlterGroupConfig{Group: id, Set: map[string]string{"a": value}}).apply(d).Refusal
	}
	for i := range MaxGroupConfigs + 1 {
		if refusal := set(fmt.Sprint(i), "bb"); refusal != nil {
			t.Fatalf("group %d: %v", i, refusal)
		}
	}
	if err := d.s.Check(); err != nil {
		t.Fatal(err)
	}
	d.s.groupConfigs.bytes = limits.GroupSettingsBytes + 10
	if set("new", "b") == nil || set("0", "bbb") == nil || set("0", "b") != nil {
		t.Error("beyond the limit, settings may only shrink")
	}
}

func TestImportCommands_HaveManyGroupsOnlyFromTheirLevel(t *testing.T) {
	groups := make([]SourceOffsets, MaxGroups+1)
	for i := range groups {
		groups[i].Group = fmt.Sprint(i)
	}
	for _, cmd := range []Command{&StageOffsets{Import: "i", Groups: groups},
		&MoveGroups{Import: "i", Groups: groups, At: 1, Through: 1}, &FinishImport{Import: "i", Groups: groups, At: 1},
		&FinishImport{Import: "i", Ignored: make([]string, MaxGroups+1), At: 1}} {
		if err := Check(cmd); err != nil || checkLevel(cmd, 16) != nil || checkLevel(cmd, 15) == nil {
			t.Errorf("%s: %v; at level 16: %v; at 15: %v", OpOf(cmd), err, checkLevel(cmd, 16), checkLevel(cmd, 15))
		}
	}
}

func TestGroupBytes_AreAtLeastTheHeap(t *testing.T) {
	const groups = 5000
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	for name, c := range map[string]struct{ id, offsets, spans, settings int }{
		"no offset": {id: 8}, "one offset": {id: 8, offsets: 1}, "many offsets": {id: 40, offsets: 20},
		"a long id": {id: 897, offsets: 1}, "records that were never read": {id: 8, offsets: 9, spans: 9},
		"one setting": {id: 8, settings: 1}, "many settings": {id: 8, settings: 9},
	} {
		d := latestState(t)
		before := heap()
		for i := range groups {
			id := fmt.Sprintf("%0*d", c.id, i)
			if c.settings > 0 {
				set := map[string]string{}
				for n := range c.settings {
					set[fmt.Sprint("share.auto.offset.reset", n)] = strings.Clone("earliest")
				}
				(&AlterGroupConfig{Group: id, Set: set}).apply(d)
				continue
			}
			d.updateGroup(endedGroup(id, c.offsets), 1)
			for n := range int32(c.spans) {
				d.addUnread(id, UnreadSpan{Topic: strings.Clone("orders"), Index: n, To: 1})
			}
		}
		s := d.s
		*d = draft{}
		if used, counted := heap()-before, s.GroupBytes()+s.groupConfigs.bytes; used > counted {
			t.Errorf("%s: a group takes %d bytes, but counts as %d", name, used/groups, counted/groups)
		}
		runtime.KeepAlive(s)
	}
}
