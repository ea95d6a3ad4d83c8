package fsm

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/credential"
	"github.com/vtop-log/vtop/internal/base/share"
)

// repeatCheck applies commands twice, and compares the second result with the table of commands.
type repeatCheck struct {
	t *testing.T
	// accepted counts the commands that took effect, refused those whose second copy was then refused.
	accepted, refused map[Op]int
	reported          map[Op]bool
}

func firstRefusal(out Outcome) *Refusal {
	for _, item := range out.Items {
		if item.Refusal != nil {
			return item.Refusal
		}
	}
	return out.Refusal
}

// isOutdated reports whether the refusal is one after which the proposers of the command read the state again.
func isOutdated(op Op, r *Refusal) bool {
	return commands[op].repeat == repeatOutdated &&
		slices.Contains([]Code{CodeStaleTarget, CodeStaleStep, CodeRepairEnded, CodeGap}, r.Code)
}

// apply returns the state after one copy of the command. Both copies get the same index, so that the states are equal
// if only the index of the last change would differ.
func (c *repeatCheck) apply(s *State, cmd Command) *State {
	op, index := OpOf(cmd), s.Index()+1
	once, first := s.Apply(index, cmd)
	if firstRefusal(first[0]) != nil {
		return once
	}
	twice, second := once.Apply(index, cmd)
	refusal := firstRefusal(second[0])
	c.accepted[op]++
	if refusal != nil {
		c.refused[op]++
	}
	switch {
	case refusal != nil && Repeatable(cmd) && !isOutdated(op, refusal):
		c.errorf(op, "is proposed again, but the second copy of %+v is %v", cmd, refusal)
	case commands[op].repeat == repeatWasteful:
		if reflect.DeepEqual(first, second) {
			c.errorf(op, "should have a new result, but both copies return %+v", first)
		}
	case once.Hash() != twice.Hash():
		c.errorf(op, "changes the state again: %+v", cmd)
	}
	return once
}

// errorf reports the first error of each command.
func (c *repeatCheck) errorf(op Op, format string, args ...any) {
	if !c.reported[op] {
		c.reported[op] = true
		c.t.Errorf("%s %s", op, fmt.Sprintf(format, args...))
	}
}

// rareCommands take effect in newWorld, in this order. The random walks seldom or never reach these cases.
func rareCommands(w *world) []Command {
	alice := setCredential("alice", credential.SHA256, 1)
	created, changed := alice, setCredential("alice", credential.SHA512, 2)
	created.MustBeNew, changed.MustExist = true, true
	deleted := UserChange{Name: "alice", Delete: credential.Mechanisms, MustExist: true}
	var cmds []Command
	for n := range w.s.Nodes() {
		upgraded := identityOf(n.Name, 0, 2)
		upgraded.MaxLevel = LevelMax
		cmds = append(cmds, &RegisterNode{Name: n.Name, Identity: upgraded})
	}
	return append(cmds,
		&SetFeatureLevel{Level: LevelMax},
		&ShowOffsetsTopic{},
		&AlterDefaults{Set: map[string]string{"a": "1"}},
		&GrantCoordinators{Items: []CoordinatorGrant{{Slot: TransactionSlot("t"), Holder: "n1", Incarnation: 2}}},
		&UpdateGroups{Node: "n1", Incarnation: 2, Sequence: 1, Items: []GroupItem{{Epoch: 1,
			Transaction: &TransactionChange{Action: TransactionInit, Writer: Writer{ID: "t"}, TimeoutMS: 1}}}},
		&AddRanges{Items: []RangeAddition{{ID: "t", Producer: Producer{ID: 1}, Ranges: []vtop.Range{r0}}}},
		&AbortTransaction{ID: "t", Producer: Producer{ID: 1}, Number: 1},
		&AlterTopicConfig{Topic: r0.Topic, Expected: 1, Set: map[string]string{"k": "v"}},
		&AlterUsers{Items: []UserChange{created}},
		&AlterUsers{Items: []UserChange{changed}},
		&AlterUsers{Items: []UserChange{deleted}},
		&AlterUsers{Items: []UserChange{created, changed}},
		&RequestPoint{},
		&BeginPoint{ID: 1},
		&ReportPoint{ID: 1, ReleaseCompaction: true},
		&EndPoint{Point: Point{ID: 1}, Abandon: true, Failure: "down"},
		&UpdatePoints{Claim: []Point{{ID: 9, Index: 1}}, Expire: []uint64{8}, Hold: []HeldPoint{{9, 1, "a loss"}}},
	)
}

// A command is proposed again after an unknown outcome only if its proposer would not report a refusal for a command
// that took effect. No second copy changes the state, unless its row says so.
func TestCommands_AppliedTwice(t *testing.T) {
	c := &repeatCheck{t: t, accepted: map[Op]int{}, refused: map[Op]int{}, reported: map[Op]bool{}}
	for seed := range uint64(10) {
		rng, s := rand.New(rand.NewPCG(seed, 1)), NewState()
		for i := range 600 {
			if i%100 == 99 {
				s = allowingAdoption(s)
			}
			s = c.apply(s, randomCommand(s, rng.IntN))
		}
	}
	w := newWorld(t)
	for _, cmd := range rareCommands(w) {
		c.apply(w.s, cmd)
		w.ok(cmd)
	}
	w.ok(&BeginPoint{ID: 2})
	c.apply(w.s, &EndPoint{Point: w.s.Backups().Open, Views: &StoreViews{[]StoreView{{Node: "n1"}}}})
	tiered := tieredWorld(t)
	c.apply(tiered.s, tierOf(tiered, stored(9, 14)))
	c.apply(borrowingWorld(t).s, &OwnSegments{Range: restored, Ends: []vtop.Offset{3}})
	for _, cmd := range []Command{startImport(), importTopic(1), updateCopy(RangeCopy{Version: 1}), &CancelImport{"old"},
		stageOffset(1), moveGroup(importWorld(t), 1), finishImport(RangeCutOver{})} {
		c.apply(importWorld(t).s, cmd)
	}
	queue := shareWorld(t)
	c.apply(queue.s, queue.sharesOf(share.Run{First: 12, End: 20, Done: true}))
	c.apply(newQueueWorld(t).s, &BeginShares{Group: "new", Topics: []TopicStart{{Topic: r0.Topic}}})
	begin := beginRestore()
	for _, cmd := range []Command{begin, &ReportRestore{ID: begin.ID, Copied: 1}, loadRestore()} {
		c.apply(w.s, cmd)
		w.ok(cmd)
	}
	c.apply(w.s, &FailRestore{ID: begin.ID, Failure: "why"})
	c.apply(w.s, finishRestore())
	c.apply(w.s, &DeleteTopic{ID: r0.Topic, Keep: true})
	deletion := w.ok(&DeleteTopic{ID: r0.Topic, Keep: true}).Index
	c.apply(w.s, &UndeleteTopic{ID: r0.Topic, Deletion: deletion, Name: "again"})
	c.apply(w.s, &DropTopic{ID: r0.Topic, Deletion: deletion, Point: 2})
	for op, row := range commands {
		switch {
		case c.accepted[op] == 0:
			t.Errorf("%s never took effect: add it to randomCommand or rareCommands", op)
		case row.repeat < repeatHarmless || row.repeat > repeatDepends || row.reserve == 0:
			t.Errorf("%s: the row has no valid rule for repeats or for the reserve", op)
		case row.repeat != repeatHarmless && row.repeat != repeatWasteful && c.refused[op] == 0:
			t.Errorf("%s: none of %d second copies was refused, although its row says so", op, c.accepted[op])
		}
	}
}

// The fields of some commands decide whether they are proposed again.
func TestRepeatable(t *testing.T) {
	for _, c := range []struct {
		cmd  Command
		want bool
	}{
		{&GrantLeases{}, false},
		{&GrantCoordinators{}, false},
		{&UpdateGroups{}, false},
		{&ChangeReplicas{}, false},
		{&CreateRanges{}, false},
		{&RecoverRange{}, false},
		{&AlterUsers{Items: []UserChange{{MustExist: true}}}, false},
		{&AlterUsers{Items: []UserChange{{MustExist: true, Set: make([]credential.Credential, 1)}}}, true},
		{&AlterTopicConfig{Expected: 3}, false},
		{&AlterTopicConfig{}, true},
		{&ReleaseCoordinators{}, true},
		{&ReleaseLeases{}, true},
		{&ReportFloors{}, true},
	} {
		if got := Repeatable(c.cmd); got != c.want {
			t.Errorf("%s: repeatable %t, want %t", OpOf(c.cmd), got, c.want)
		}
	}
}
