package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

func (w *world) wantGroupLog(want string) {
	w.t.Helper()
	var got []string
	for e := range w.s.GroupLog(GroupSlot("g"), 0) {
		name := e.Group
		if e.Topic != "" {
			name = fmt.Sprint(e.Topic, "/", e.Index)
		}
		if e.Deleted {
			name = "-" + name
		}
		got = append(got, fmt.Sprint(e.Position, ":", name))
	}
	if strings.Join(got, " ") != want {
		w.t.Errorf("the group log is %q, want %q", got, want)
	}
}

func TestGroupLog_HasTheLastChangeOfEachKey(t *testing.T) {
	w := groupWorld(t)
	w.wantGroupLog("0:g 1:lines/0 2:lines/1")
	w.grantSlot("g", "n2")
	w.ok(w.updateOf(GroupItem{Group: "g", PutOffsets: []GroupOffset{{Range: r0, Offset: -2}}}))
	w.wantGroupLog("0:g 2:lines/1 3:lines/0")
	w.ok(&DeleteTopic{ID: r0.Topic})
	w.wantGroupLog("0:g 4:-lines/0 5:-lines/1")
	w.ok(w.updateOf(GroupItem{Group: "g", Delete: true}))
	w.wantGroupLog("4:-lines/0 5:-lines/1 6:-g")
	w.ok(w.updateOf(GroupItem{Group: "g", Header: &GroupHeader{Kind: GroupClassic}}))
	w.wantGroupLog("4:-lines/0 5:-lines/1 7:g")
	w.s.groups.skipLogAhead()
	w.wantGroupLog("1099511627780:-lines/0 1099511627781:-lines/1 1099511627783:g")
}

func TestGroupLog_KeepsOnlyTheNewestDeletions(t *testing.T) {
	s := groupWorld(t).s.fork()
	for i := range int32(MaxGroupLogDeletions + 10) {
		s.groups.log.append(GroupLogEntry{GroupLogKey: GroupLogKey{"g", "old", i}, Deleted: true})
	}
	log := slices.Collect(s.GroupLog(GroupSlot("g"), 0))
	if err := s.Check(); err != nil || len(log) != 3+MaxGroupLogDeletions || log[3].Index != 10 {
		t.Errorf("%d entries, the first deletion is %+v: %v", len(log), log[3], err)
	}
}

func TestAlterGroupConfig_LimitsTheNumberOfGroups(t *testing.T) {
	var cmds []Command
	for i := range MaxGroupConfigs + 1 {
		cmds = append(cmds, &AlterGroupConfig{Group: fmt.Sprint(i), Set: map[string]string{"a": "1"}})
	}
	cmds = append(cmds, cmds[0], &AlterGroupConfig{Group: "0", Delete: []string{"a"}}, cmds[MaxGroupConfigs])
	_, outs := newWorld(t).s.Apply(100, cmds...)
	for i, out := range outs {
		if errors.Is(out.Err(), &Refusal{Code: CodeLimit}) != (i == MaxGroupConfigs) {
			t.Fatalf("command %d: %v", i, out.Err())
		}
	}
}

func TestShowOffsetsTopic_NeedsItsLevelAndIsSaved(t *testing.T) {
	for level, want := range map[Level]bool{2: false, 3: true} {
		s, _ := NewState().Apply(1, &BootstrapCluster{ID: uuid(1), Level: level})
		s, _ = s.Apply(2, &ShowOffsetsTopic{})
		back, err := Load(bytes.NewReader(save(t, s)))
		if err != nil || back.OffsetsTopicShown() != want {
			t.Errorf("level %d: want shown to be %t; error: %v", level, want, err)
		}
	}
}
