package fsm

import (
	"fmt"
	"slices"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
)

// hide deletes the topic of r0, and returns the command that undeletes it under another name.
func (w *world) hide() *UndeleteTopic {
	return &UndeleteTopic{ID: r0.Topic, Deletion: w.ok(&DeleteTopic{ID: r0.Topic, Keep: true}).Index, Name: "back"}
}

func (w *world) commitPlainly(o vtop.Offset) {
	w.ok(w.updateOf(GroupItem{Group: "g", Header: &GroupHeader{Kind: GroupClassic},
		PutOffsets: []GroupOffset{{Range: r0, Offset: o}}}))
}

func (w *world) expectCommitted(want vtop.Offset) {
	w.t.Helper()
	if o, _ := w.s.Offset("g", r0); o == nil || o.Offset != want || w.s.HasPendingOffsets("g") {
		w.t.Errorf("the offset is %+v, want %d; pending: %t", o, want, w.s.HasPendingOffsets("g"))
	}
}

func TestUndeleteTopic_OffsetsFollowTheirTransaction(t *testing.T) {
	for name, row := range map[string]struct {
		end  func(*client) Command
		want vtop.Offset
	}{
		"commit": {(*client).commit, 20}, "abort": {(*client).abort, 10}, "timeout": {(*client).timeOut, 10},
		"a new producer": {(*client).init, 10},
	} {
		for _, early := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, undeleted first: %t", name, early), func(t *testing.T) {
				eachGeneration(t, func(t *testing.T, w *world, c *client) {
					w.commitPlainly(10)
					c.send(r0, 20)
					undelete := w.hide()
					w.refused(w.updateOf(GroupItem{Group: "g", Delete: true}), CodePendingOffsets)
					if early {
						if w.ok(undelete); !w.s.OffsetPending("g", r0) {
							t.Error("the offset is stable, but its transaction is open")
						}
					}
					if w.ok(row.end(c)); !early {
						w.ok(w.updateOf(GroupItem{Group: "g", Delete: true})) // as by its expiry
						w.ok(undelete)
					}
					w.expectCommitted(row.want)
				})
			})
		}
	}
}

func TestUndeleteTopic_TheOffsetThatWasSentLastWins(t *testing.T) {
	eachGeneration(t, func(_ *testing.T, w *world, first *client) {
		second := w.client("u", first.Implicit)
		first.send(r0, 20)
		second.send(r0, 30)
		undelete := w.hide()
		w.ok(second.commit())
		w.ok(first.commit())
		w.ok(undelete)
		w.expectCommitted(30)
	})
}

// The coordinator has checked the commit before the deletion, and acknowledges it.
func TestUndeleteTopic_HasACommitThatWasUnderWay(t *testing.T) {
	eachGeneration(t, func(_ *testing.T, w *world, c *client) {
		c.send(r0, 20)
		undelete := w.hide()
		w.commitPlainly(30)
		w.ok(c.commit())
		w.ok(undelete)
		w.expectCommitted(30)
	})
}

// The topic's last point may have begun, so the transaction must not count on such an offset.
func TestSendOffsets_RefusesATopicThatCanBeUndeleted(t *testing.T) {
	eachGeneration(t, func(_ *testing.T, w *world, c *client) {
		c.send(r0, 20)
		undelete := w.hide()
		w.refused(c.offset("g", r0, 30), CodeUnknownRange)
		w.ok(&DropTopic{ID: r0.Topic, Deletion: undelete.Deletion})
		w.refused(c.offset("g", r0, 30), CodeUnknownRange)
		w.ok(c.commit())
		w.expectOffsets()
	})
}

func TestDeleteTopic_KeepsTheRulesOfLevel9(t *testing.T) {
	w := txnWorld(t)
	w.s.cluster.Level = Level(feature.HiddenPendingOffsets.Level() - 1)
	c := w.client("t", true)
	w.commitPlainly(10)
	c.send(r0, 20)
	undelete := w.hide()
	w.ok(c.offset("g", r0, 30))
	w.commitPlainly(40)
	w.ok(c.commit())
	w.ok(undelete)
	w.expectCommitted(10)
}

func TestRecover_SettlesTheOffsetsOfAHiddenTopic(t *testing.T) {
	for want, commits := range map[vtop.Offset][]CommitMarker{10: nil, 20: {{ProducerID: 1, Number: 1}}} {
		w := txnWorld(t)
		c := w.client("t", true)
		w.commitPlainly(10)
		w.ok(c.add(r1))
		c.send(r0, 20)
		w.hide()
		next, _, err := w.s.Recover(w.s.Index()+1, Survivor{Node: "n1", Others: []vtop.NodeName{"n2", "n3"}, RaftID: "new",
			Generation: vtop.Generation(1).Next(1), Replicas: map[vtop.Range]SurvivingReplica{r1: {Commits: commits}}})
		if err != nil {
			t.Fatal(err)
		}
		if !slices.ContainsFunc(next.HiddenOffsets(r0.Topic), func(o *RestoredOffset) bool { return o.Offset == want }) {
			t.Errorf("with the markers %v, the hidden topic lacks offset %d", commits, want)
		}
	}
}
