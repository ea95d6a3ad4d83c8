package imports

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/limits"
	"github.com/vtop-log/vtop/transport/adminapi"
)

var (
	topicID = vtop.UUID{1}
	own     = vtop.Range{Topic: topicID}
	orders  = SourceRange{Topic: "orders"}
	noon    = time.Date(2026, 2, 14, 12, 0, 0, 0, time.UTC)
)

// scene begins with a complete copy of ten records, and a stopped group "g" that has read four.
type scene struct {
	t           *testing.T
	st          *fsm.State
	imported    *fsm.Import
	before, now *View
}

func quietView() *View {
	return &View{At: noon, Ends: map[SourceRange]Ends{orders: {Stable: 10, End: 10}},
		SourceMetadata: SourceMetadata{Topics: map[string]SourceTopic{"orders": {ID: topicID, Leaders: []SourceLeader{{}}}}},
		Groups: map[string]*SourceGroup{"g": {Exists: true,
			Offsets: map[SourceRange]Committed{orders: {Offset: 4}}}}}
}

func newScene(t *testing.T) *scene {
	s := &scene{t, fsm.NewState(), &fsm.Import{Name: "old", Cluster: "k", Brokers: []string{"k:9092"}, Topics: "orders.*"},
		quietView(), quietView()}
	s.apply(&fsm.BootstrapCluster{ID: topicID, Level: fsm.LevelMax}, &fsm.RegisterNode{Name: "n1",
		Identity: fsm.Identity{Storage: topicID, RaftID: "n1", Incarnation: 1, BootNonce: topicID, MaxLevel: fsm.LevelMax}},
		&fsm.StartImport{Import: *s.imported})
	s.copyAs(topicID)
	s.stage()
	return s
}

func (s *scene) copyAs(id vtop.TopicID) {
	own, epoch := vtop.Range{Topic: id}, limits.SkippedEpochs+vtop.Epoch(id[0])
	s.apply(&fsm.ImportTopic{ID: id, Ranges: [][]vtop.NodeName{{"n1"}},
		Source: fsm.TopicSource{Import: "old", Cluster: "k", Name: "orders", ID: topicID}},
		&fsm.GrantLeases{Items: []fsm.Grant{{Range: own, Holder: "n1", Incarnation: 1, Expected: epoch - 1}}},
		&fsm.StartEpochs{Items: []fsm.EpochStart{{Range: own, Epoch: epoch}}},
		&fsm.ReportFloors{Items: []fsm.FloorReport{{Range: own, Epoch: epoch, Config: 1, Floor: 10, QuorumPosition: 10,
			LogEnd: 10}}})
}

func (s *scene) deleteGroup() {
	s.apply(&fsm.GrantCoordinators{Items: []fsm.CoordinatorGrant{
		{Slot: fsm.GroupSlot("g"), Holder: "n1", Incarnation: 1}}},
		&fsm.UpdateGroups{Node: "n1", Incarnation: 1, Sequence: 1,
			Items: []fsm.GroupItem{{Group: "g", Epoch: 1, Delete: true}}})
}

func (s *scene) apply(commands ...fsm.Command) {
	s.t.Helper()
	var outcomes []fsm.Outcome
	s.st, outcomes = s.st.Apply(s.st.Index()+1, commands...)
	for _, out := range outcomes {
		if err := cmp.Or(out.Err(), s.st.Check()); err != nil {
			s.t.Fatal(err)
		}
	}
}

func (s *scene) check() *Cutover {
	return NewCutover(s.st, s.imported, ClosedTopics(s.st, "old"), s.before, s.now)
}

func (s *scene) stage() {
	for _, cmd := range s.check().Stage() {
		s.apply(cmd)
	}
}

func (s *scene) move() {
	cmd, _ := s.check().MoveGroups(adminapi.MoveGroupsRequest{Groups: []string{"g"}}, noon)
	s.apply(cmd)
}

// commit and grow change both views.
func (s *scene) commit(o Committed) {
	s.before.Groups["g"].Offsets[orders], s.now.Groups["g"].Offsets[orders] = o, o
}

func (s *scene) grow(stable, end vtop.Offset) {
	s.now.Ends[orders] = Ends{Stable: stable, End: end}
	s.before.Ends = s.now.Ends
}

func (s *scene) want(got []adminapi.Reason, part string) {
	s.t.Helper()
	if (len(got) == 0) != (part == "") || !strings.Contains(fmt.Sprint(got), part) {
		s.t.Errorf("got %v, want %q", got, part)
	}
}

// obstacles has what keeps the group "g" from moving, and what keeps the import from finishing.
var obstacles = []struct {
	name, move, finish string
	change             func(*scene)
}{
	{"all is quiet", "", "", func(*scene) {}},
	{"a member", "has members", "has members", func(s *scene) { s.now.Groups["g"].Active = true }},
	{"a commit without a member", "last seconds", "last seconds", func(s *scene) { clear(s.before.Groups) }},
	{"a vanished offset", "last seconds", "last seconds", func(s *scene) { clear(s.now.Groups["g"].Offsets) }},
	{"a typo", "no such group", "", func(s *scene) { clear(s.before.Groups); s.now.Groups["g"] = &SourceGroup{} }},
	{"a pending offset", "open transaction", "open transaction",
		func(s *scene) { s.commit(Committed{Err: kerr.UnstableOffsetCommit}) }},
	{"long metadata", "4096", "4096", func(s *scene) { s.commit(Committed{Metadata: strings.Repeat("x", 5000)}) }},
	{"an offset above the end", "above", "above", func(s *scene) { s.commit(Committed{Offset: 11}) }},
	{"an offset above the copy", "not reached", "does not end",
		func(s *scene) { s.grow(12, 12); s.commit(Committed{Offset: 11}) }},
	{"commits on both sides", "4 here, and 5", "4 here, and 5",
		func(s *scene) { s.move(); s.commit(Committed{Offset: 5}) }},
	{"a group that was deleted here", "no offset here", "no offset here", func(s *scene) { s.move(); s.deleteGroup() }},
	{"a topic that was copied again", "earlier copy", "earlier copy", func(s *scene) {
		s.move()
		s.apply(&fsm.DeleteTopic{ID: topicID})
		s.copyAs(vtop.UUID{2})
		clear(s.before.Groups["g"].Offsets)
		clear(s.now.Groups["g"].Offsets)
	}},
	{"records that only the copy has", "", "retention",
		func(s *scene) { s.move(); s.now.Ends[orders] = Ends{Start: 6, Stable: 10, End: 10} }},
	{"the state of a running application", "", "group app it has members", func(s *scene) {
		s.apply(&fsm.ImportTopic{ID: vtop.UUID{2}, Ranges: [][]vtop.NodeName{{"n1"}},
			Source: fsm.TopicSource{Import: "old", Cluster: "k", Name: "app-a-changelog"}})
		s.now.Groups["app"] = &SourceGroup{Exists: true, Active: true}
	}},
	{"a moved group", "", "", (*scene).move},
	{"a write", "", "received records", func(s *scene) { s.before.Ends[orders] = Ends{Stable: 9, End: 9} }},
	{"an open transaction", "", "is open", func(s *scene) { s.grow(10, 11) }},
	{"a shorter source", "", "does not end", func(s *scene) { s.grow(9, 9) }},
	{"a silent leader", "", "has no leader", func(s *scene) { clear(s.now.Ends) }},
	{"a silent broker", "", "list of groups", func(s *scene) { s.now.Unlisted = io.EOF }},
	{"a new topic", "", "not copied", func(s *scene) { s.now.Topics["orders-2"] = SourceTopic{} }},
	{"a new partition", "", "new partitions",
		func(s *scene) { s.now.Topics["orders"] = SourceTopic{ID: topicID, Leaders: make([]SourceLeader, 2)} }},
	{"a replaced topic", "not being copied", "created again", func(s *scene) { s.now.Topics["orders"] = SourceTopic{} }},
	{"a member that has not committed", "", "group h",
		func(s *scene) { s.now.Groups["h"] = &SourceGroup{Active: true, Topics: []string{"orders"}} }},
	{"a group of other topics", "", "", func(s *scene) { s.now.Groups["h"] = &SourceGroup{Active: true} }},
	{"a running share group", "", "group h",
		func(s *scene) {
			s.now.Groups["h"] = &SourceGroup{Share: true, Active: true, Topics: []string{"orders"}}
		}},
	{"state that stays", "Streams", "its state", func(s *scene) { s.now.Topics["g-v2-a-changelog"] = SourceTopic{} }},
	{"the state of another group", "", "",
		func(s *scene) { s.now.Topics["g-v2-a-changelog"], s.now.Listed = SourceTopic{}, []string{"g", "g-v2"} }},
}

func TestCheck_Obstacles(t *testing.T) {
	for _, c := range obstacles {
		t.Run(c.name, func(t *testing.T) {
			s := newScene(t)
			c.change(s)
			_, out := s.check().MoveGroups(adminapi.MoveGroupsRequest{Groups: []string{"g"}}, noon)
			s.want(out.Obstacles, c.move)
			_, out = s.check().Finish(adminapi.FinishRequest{}, nil, noon)
			s.want(out.Obstacles, c.finish)
			forced, _ := s.check().Finish(adminapi.FinishRequest{Force: true}, nil, noon)
			s.apply(forced)
		})
	}
}

func TestFinish_HandsOverTheStartOfAShareGroup(t *testing.T) {
	for _, force := range []bool{false, true} {
		s := newScene(t)
		s.now.Groups["g"].Share = true
		if s.stage(); force { // the staged offsets are enough
			s.now = &View{}
		}
		cmd, out := s.check().Finish(adminapi.FinishRequest{Force: force}, nil, noon)
		if s.apply(cmd); !force {
			s.want(out.Obstacles, "")
		}
		p, has := s.st.Shares().Get("g", own)
		if _, committed := s.st.Offset("g", own); !has || p.Start != 4 || committed {
			t.Errorf("forced: %t: the progress is %+v; an offset is committed: %t", force, p, committed)
		}
	}
}

func TestCheckPortable_RefusesAShareGroupBelowItsLevel(t *testing.T) {
	view := quietView()
	view.Groups["g"].Share = true
	if err := CheckPortable(fsm.NewState(), view, "g", nil); err == nil || !strings.Contains(err.Error(), "share group") {
		t.Errorf("got %v", err)
	}
}

func TestStage_KeepsWhatItCannotRead(t *testing.T) {
	for name, c := range map[string]struct {
		want   vtop.Offset
		change func(*scene)
	}{
		"a commit":         {7, func(s *scene) { s.commit(Committed{Offset: 7}) }},
		"a deleted group":  {fsm.NoOffset, func(s *scene) { s.now.Groups["g"] = &SourceGroup{} }},
		"an error":         {4, func(s *scene) { s.now.Groups["g"] = &SourceGroup{Err: io.EOF} }},
		"a pending offset": {4, func(s *scene) { s.commit(Committed{Err: kerr.UnstableOffsetCommit}) }},
		"a deleted topic":  {4, func(s *scene) { clear(s.now.Topics); clear(s.now.Groups["g"].Offsets) }},
		"a replaced topic": {4, func(s *scene) { s.now.Topics["orders"] = SourceTopic{}; s.commit(Committed{}) }},
	} {
		s, got := newScene(t), fsm.NoOffset
		c.change(s)
		s.stage()
		if o, ok := s.st.Moves().StagedAt("g", own); ok {
			got = o.Offset
		}
		if left := s.check().Stage(); got != c.want || len(left) > 0 {
			t.Errorf("%s: the staged offset is %d, want %d; %d commands are left", name, got, c.want, len(left))
		}
	}
}

func TestFinish_ForcedNeverCapsAnOffset(t *testing.T) {
	s := newScene(t)
	s.commit(Committed{Offset: 3 << 30})
	s.stage()
	s.before, s.now = nil, nil
	cmd, out := s.check().Finish(adminapi.FinishRequest{Force: true}, nil, noon)
	s.apply(cmd)
	r := out.Topics[0].Ranges[0]
	if o, _ := s.st.Offset("g", own); o.Offset != 3<<30 || r.Next != noon.UnixMicro() || r.Lag != 3<<30-10 {
		t.Errorf("the group has %+v, and the range %+v", o, r)
	}
}

func TestBehind_OutlastsTheSource(t *testing.T) {
	s := newScene(t)
	cmd, _ := s.check().Finish(adminapi.FinishRequest{}, nil, noon)
	s.apply(cmd)
	look := func(want int) {
		t.Helper()
		found := LeftBehind(s.st, s.imported, s.now)
		s.apply(&fsm.StageOffsets{Import: "old", Report: &fsm.SourceReport{Behind: found}})
		over := WatchIsOver(s.st, "old", noon.Add(WatchFor+time.Hour))
		if len(found) != want || over != (want == 0) || WatchIsOver(s.st, "old", noon.Add(WatchFor-time.Hour)) {
			t.Errorf("found %v, want %d; the watch ends: %t", found, want, over)
		}
	}
	look(0)
	s.grow(11, 11)
	s.commit(Committed{Offset: 5})
	s.now.Topics["orders-2"] = SourceTopic{}
	look(3)
	s.now = &View{Unlisted: io.EOF}
	look(2)
	s.now.Unlisted = nil
	look(1)
}

func TestFinish_NamesEachGroupThatItCannotSee(t *testing.T) {
	s := newScene(t)
	for i := range 30 {
		g := &SourceGroup{Exists: true, Unjoined: true, Offsets: s.now.Groups["g"].Offsets}
		s.before.Groups[fmt.Sprint("a", i)], s.now.Groups[fmt.Sprint("a", i)] = g, g
	}
	s.now.Groups["elsewhere"] = &SourceGroup{Exists: true, Unjoined: true,
		Offsets: map[SourceRange]Committed{{Topic: "other"}: {}}}
	_, out := s.check().Finish(adminapi.FinishRequest{}, nil, noon)
	s.want(out.Obstacles, "")
	s.want(out.Notes, "group a8, group a9 it commits without joining")
	s.want(out.Notes, "{group g its members have left")
	s.move()
	_, out = s.check().Finish(adminapi.FinishRequest{}, nil, noon)
	if text := fmt.Sprint(out.Notes); strings.Contains(text, "group g ") || strings.Contains(text, "elsewhere") {
		t.Errorf("the notes name a group that does not move now: %s", text)
	}
}

func TestFinish_NotesWhatMaySurprise(t *testing.T) {
	s := newScene(t)
	s.now.Groups["new"], s.now.Groups["g"].Streams = &SourceGroup{Exists: true}, true
	_, out := s.check().Finish(adminapi.FinishRequest{}, nil, noon)
	s.want(out.Notes, "group new it has never committed")
	s.want(out.Notes, "group.protocol=classic")

	s.now.Topics["orders-2"] = SourceTopic{}
	report := s.check().Staged()
	report.Behind = []fsm.SourceFinding{{Subject: "group late"}}
	s.apply(&fsm.StageOffsets{Import: "old", Report: &report})
	s.before, s.now = nil, nil
	_, out = s.check().Finish(adminapi.FinishRequest{Force: true}, nil, noon)
	s.want(out.Obstacles, "orders-2")
	s.want(out.Notes, "group late")
}
