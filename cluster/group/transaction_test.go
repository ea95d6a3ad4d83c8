package group

import (
	"errors"
	"testing"
	"time"

	"github.com/vtop-log/vtop/cluster/internal/coord"
	"github.com/vtop-log/vtop/fsm"
)

// transactional returns a world with the coordinator of group "g", and a producer whose id has the same slot.
func transactional(t *testing.T) (*world, *Coordinator, fsm.Writer) {
	w := newWorldAt(t, 1, fsm.LevelMax)
	c := w.start("n1")
	w.grant("g", "n1")
	p := fsm.Writer{ID: "g", Implicit: true}
	p.Producer = w.change(c, fsm.TransactionChange{Action: fsm.TransactionInit, Writer: p, TimeoutMS: 1})
	return w, c, p
}

func (w *world) change(c *Coordinator, change fsm.TransactionChange) fsm.Producer {
	w.t.Helper()
	done := make(chan error, 1)
	ch := &coord.Change{Item: fsm.GroupItem{Epoch: 1, Transaction: &change}, Done: func(err error) { done <- err }}
	err := c.slots.Proposer.Add(ch)
	if err == nil {
		err = <-done
	}
	if err != nil {
		w.t.Fatal(err)
	}
	return ch.Result.Producer
}

func (w *world) commitIn(c *Coordinator, p fsm.Writer, r Commit) error {
	errs, err := c.CommitIn(w.t.Context(), p, r)
	return errors.Join(err, errors.Join(errs...))
}

// KIP-447. The group waits for its assignments, which stops a plain commit.
func TestCommitIn_ChecksTheMemberIfItNamesOne(t *testing.T) {
	w, c, p := transactional(t)
	j := c.Join(t.Context(), joinRequest("g", ""))
	for name, row := range map[string]struct {
		claim Claim
		want  error
	}{
		"no member":          {Claim{Generation: -1}, nil},
		"the member":         {Claim{MemberID: j.MemberID, Generation: j.Generation}, nil},
		"another generation": {Claim{MemberID: j.MemberID, Generation: j.Generation + 1}, ErrIllegalGeneration},
		"an unknown member":  {Claim{MemberID: "other", Generation: j.Generation}, ErrUnknownMember},
	} {
		r := w.commitOf("g", 5)
		r.Claim = row.claim
		if err := w.commitIn(c, p, r); !errors.Is(err, row.want) {
			t.Errorf("%s: got %v, want %v", name, err, row.want)
		}
	}
	if got := w.offset("g", 0); got != -1 {
		t.Errorf("offset %d before the transaction has committed", got)
	}
}

func TestCommitIn_AFencedProducerCreatesNoGroup(t *testing.T) {
	w, c, p := transactional(t)
	fenced := p
	fenced.Producer.Epoch++
	err := w.commitIn(c, fenced, w.commitOf("g", 5))
	if !errors.Is(err, &fsm.Refusal{Code: fsm.CodeProducerFenced}) || w.machine.State().GroupCount() != 0 {
		t.Errorf("%d groups after %v", w.machine.State().GroupCount(), err)
	}
	if err := w.commitIn(c, p, w.commitOf("g", 5)); err != nil {
		t.Error(err)
	}
}

// KAFKA-19163.
func TestSweep_KeepsAGroupWithPendingOffsets(t *testing.T) {
	w, c, p := transactional(t)
	if err := w.commitIn(c, p, w.commitOf("g", 5)); err != nil {
		t.Fatal(err)
	}
	c.sweepGroup("g", time.Now().Add(1000*time.Hour))
	if err := c.Delete(t.Context(), "g"); !errors.Is(err, &fsm.Refusal{Code: fsm.CodePendingOffsets}) {
		t.Errorf("delete: %v", err)
	}
	w.change(c, fsm.TransactionChange{Action: fsm.TransactionCommit, Writer: p})
	if got := w.offset("g", 0); got != 5 {
		t.Errorf("offset %d, want 5", got)
	}
}
