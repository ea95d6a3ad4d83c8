package fsm

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// groupState holds objects of consumer groups of every kind, with every field set somewhere.
func groupState(t *testing.T) *State {
	t.Helper()
	w := groupWorld(t)
	item := everyItem()[0]
	item.Group, item.Epoch = "g", 1
	item.RemoveMembers, item.DropOffsets = []string{"m2"}, nil
	item.PutOffsets[0].Range = rangeID(1, 1)
	w.ok(w.updateOf(item))
	w.grantSlot("h", "n2")
	w.ok(w.updateOf(GroupItem{Group: "h", Header: &GroupHeader{Kind: GroupConsumer}}))
	w.ok(&AlterGroupConfig{Group: "g", Set: map[string]string{"a": "1"}})
	w.grantSlot("given back", "n3")
	w.ok(&ReleaseCoordinators{Node: "n3", Incarnation: 1})
	return w.s
}

func TestGroups_SaveAndLoadEveryField(t *testing.T) {
	s := groupState(t)
	saved := save(t, s)
	wantLoaded(t, s, saved)
	compareGolden(t, "testdata/snapshot_groups.golden", []byte(hex.EncodeToString(saved)+"\n"))
}

func TestLoad_RefusesGroupsThatDoNotFit(t *testing.T) {
	s := groupState(t)
	g, _ := s.Group("g")
	m, _ := s.Member("g", "m1")
	o, _ := s.Offset("g", r0)
	cluster := rec(recordCluster, s.clusterRecord())
	held := rec(recordCoordinator, s.CoordinatorOf("g"))
	group := rec(recordGroup, g)
	member := rec(recordMember, groupMember{"g", m})
	offset := rec(recordOffset, groupOffset{Group: "g", GroupOffset: *o})
	logged := rec(recordGroupLog, GroupLogEntry{GroupLogKey: GroupLogKey{Group: "g"}})
	for name, c := range map[string]struct {
		b    []byte
		want string
	}{
		"a slot that is none": {rewrite(cluster, rec(recordCoordinator, &Coordinator{Slot: 64, Epoch: 1})),
			"slot 64"},
		"a slot twice":              {rewrite(cluster, held, held), "duplicate"},
		"an unknown holder":         {rewrite(cluster, held), "unknown, gone or in an earlier incarnation"},
		"a group without header":    {rewrite(cluster, rec(recordGroup, &Group{ID: "g"})), "kind 0"},
		"a group twice":             {rewrite(cluster, group, group), "duplicate"},
		"a member of no group":      {rewrite(cluster, member), "of unknown group"},
		"a group not in the log":    {rewrite(cluster, group), "group log has 0 keys"},
		"a log entry of no group":   {rewrite(cluster, logged), "key exists: false"},
		"a log entry twice":         {rewrite(cluster, group, logged, logged), "duplicate"},
		"an empty member":           {rewrite(cluster, group, rec(recordMember, groupMember{Group: "g"})), "empty member"},
		"a member twice":            {rewrite(cluster, group, member, member), "duplicate"},
		"an offset of no group":     {rewrite(cluster, offset), "of unknown group"},
		"an offset twice":           {rewrite(cluster, group, offset, offset), "duplicate"},
		"an offset of no range":     {rewrite(cluster, group, offset), "range exists: false"},
		"members before the group":  {rewrite(cluster, member, group), "of unknown group"},
		"a group after its offsets": {rewrite(cluster, group, offset, group), "kind 9 after kind 11"},
	} {
		if _, err := Load(bytes.NewReader(c.b)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: error %v, want one that says %q", name, err, c.want)
		}
	}
	if _, err := Load(bytes.NewReader(rewrite(cluster, group, member, logged))); err != nil {
		t.Errorf("a group and its member alone: %v", err)
	}
}

func TestState_CheckSeesEveryBreachOfGroups(t *testing.T) {
	good := groupState(t)
	slot := func(change func(c *Coordinator)) func(*State) {
		return func(s *State) {
			c := *s.CoordinatorOf("g")
			change(&c)
			s.groups.coordinators[GroupSlot("g")] = &c
		}
	}
	group := func(change func(g *Group)) func(*State) {
		return func(s *State) {
			old, _ := s.Group("g")
			g := *old
			change(&g)
			s.groups.all.Set(&g)
		}
	}
	stray := &groupOffset{Group: "nobody", GroupOffset: GroupOffset{Range: r0}}
	wantBreaches(t, good, map[string]breach{
		"a slot in another's place":    {slot(func(c *Coordinator) { c.Slot++ }), "has the lease of slot"},
		"held under no epoch":          {slot(func(c *Coordinator) { c.Epoch = 0 }), "I5:"},
		"held and not granted":         {slot(func(c *Coordinator) { c.GrantIndex = 0 }), "I5:"},
		"held by an unknown node":      {slot(func(c *Coordinator) { c.Holder = "n9" }), "I5: held by"},
		"held by a future incarnation": {slot(func(c *Coordinator) { c.Incarnation = 2 }), "I5: held by"},
		"traces of a holder":           {slot(func(c *Coordinator) { c.Holder = "" }), "no holder, but"},
		"a holder that is gone": {func(s *State) { n, _ := s.Node("n1"); x := *n; x.State = NodeGone; s.nodes.Set(&x) },
			"gone"},
		"a kind unknown":     {group(func(g *Group) { g.Kind = 0 }), "kind 0"},
		"members miscounted": {group(func(g *Group) { g.Members++ }), "counts 2 members, 1 exist"},
		"bytes miscounted":   {group(func(g *Group) { g.Bytes++ }), "counts 554 bytes, they take 553"},
		"offsets miscounted": {group(func(g *Group) { g.Offsets++ }), "counts 3 offsets, 2 exist"},
		"a member of no group": {func(s *State) { s.groups.members.Set(groupMember{"nobody", &GroupMember{ID: "m"}}) },
			"groups count 1 members, 2 exist"},
		"a member without id": {func(s *State) { s.groups.members.Set(groupMember{"g", &GroupMember{}}) },
			"has an empty id"},
		"an offset of no group": {func(s *State) {
			s.groups.offsets.Set(stray)
			s.groups.byRange.add(stray.Group, stray.Range)
		}, "groups count 2 offsets, 3 exist"},
		"an offset not by its range": {func(s *State) { s.groups.byRange.blocks.PopMin() }, "is missing from the index"},
		"an index that lags":         {func(s *State) { s.groups.byRange.add(stray.Group, stray.Range) }, "by range"},
		"the sum of all is wrong":    {func(s *State) { s.groups.bytes++ }, "I13:"},
		"a negative leader epoch": {func(s *State) {
			s.groups.offsets.Set(&groupOffset{Group: "g", GroupOffset: GroupOffset{Range: r0, LeaderEpoch: -1}})
		}, "range exists: true"},
	})
}

// The changes of groups that a machine reports to its observers.
func TestMachine_ReportsGroupChanges(t *testing.T) {
	w := newWorld(t)
	m := New(Options{})
	m.Replace(w.s)
	var seen []string
	m.Observe(func(c Change) {
		seen = append(seen, fmt.Sprintf("%v %v %d %t", c.Coordinators, c.Groups, len(c.Ranges), c.Nodes))
	})
	apply := func(cmds ...Command) {
		m.ApplyCommands(m.Applied()+1, cmds...)
		w.s = m.State()
	}
	apply(w.grantSlotOf("g", "n1"), w.grantSlotOf("readers", "n1"), w.grantSlotOf("h", "n1"))
	header := &GroupHeader{Kind: GroupClassic}
	put := []GroupOffset{{Range: r0, Offset: 1}}
	apply(w.updateOf(GroupItem{Group: "h", Header: header}, GroupItem{Group: "g", Header: header, PutOffsets: put}))
	apply(w.updateOf(GroupItem{Group: "readers", PutOffsets: put})) // refused
	apply(w.updateOf(GroupItem{Group: "g", PutOffsets: put}))
	apply(&DeleteTopic{ID: uuid(1)})
	apply(w.updateOf(GroupItem{Group: "h", Delete: true}))
	apply(&ReleaseCoordinators{Node: "n1", Incarnation: 1})
	slots := []Slot{GroupSlot("g"), GroupSlot("readers"), GroupSlot("h")}
	slices.Sort(slots)
	want := []string{
		fmt.Sprintf("%v [] 0 false", slots), "[] [g h] 0 false", "[] [] 0 false", "[] [g] 0 false", "[] [g] 2 false",
		"[] [h] 0 false",
		fmt.Sprintf("%v [] 0 false", slots),
	}
	if !slices.Equal(seen, want) {
		t.Errorf("seen %q,\nwant %q", seen, want)
	}
}

func TestGroupTables_CountWhatTheyLoad(t *testing.T) {
	tables, g, m := newGroupTables(), &Group{ID: "g"}, &groupMember{"g", &GroupMember{ID: "m"}}
	err := errors.Join(tables.loadGroup(g), tables.loadMember(m))
	if stored, _ := tables.storedMember("g", "m"); err != nil || stored != m.GroupMember || tables.bytes != g.Bytes {
		t.Errorf("error %v, member %+v, %d bytes, want %d", err, stored, tables.bytes, g.Bytes)
	}
}
