package fsm

import (
	"testing"

	"github.com/vtop-log/vtop"
)

// A record is acknowledged when a majority of the voters has it. So a node has the last copy if the other voters are
// too few to be part of every majority. Lost voters do not count.
func TestLastCopies(t *testing.T) {
	voters := func(lost ...bool) (out []Replica) {
		for i, l := range lost {
			rep := Replica{Replica: vtop.Replica{Node: vtop.NodeName("n" + string(rune('1'+i))), ID: vtop.ReplicaID(i + 1)},
				Role: Voter}
			if l {
				rep.Lost = "its disk is gone"
			}
			out = append(out, rep)
		}
		return out
	}
	served := vtop.EpochTable{{Epoch: 1}}
	learner := append(voters(false), Replica{Replica: vtop.Replica{Node: "n2", ID: 2}, Role: Learner})
	for name, c := range map[string]struct {
		replicas []Replica
		epochs   vtop.EpochTable
		want     bool
	}{
		"one voter":                              {voters(false), served, true},
		"one voter, never written":               {voters(false), nil, false},
		"one voter that is lost already":         {voters(true), served, false},
		"one voter and a learner":                {learner, served, true},
		"two voters":                             {voters(false, false), served, false},
		"two voters, the other is lost":          {voters(false, true), served, true},
		"three voters":                           {voters(false, false, false), served, false},
		"three voters, one of the others lost":   {voters(false, true, false), served, true},
		"five voters, one of the others lost":    {voters(false, true, false, false, false), served, false},
		"five voters, two of the others lost":    {voters(false, true, true, false, false), served, true},
		"three voters, this one is lost already": {voters(true, false, false), served, false},
	} {
		r := &Range{Replicas: c.replicas, Epochs: c.epochs}
		if _, got := r.lastCopyOn("n1"); got != c.want {
			t.Errorf("%s: last copy on n1 is %v, want %v", name, got, c.want)
		}
	}
}

// Another data directory does not get the name of a node that has the last copy of a range, unless an operator has
// accepted the loss.
func TestAdmitPending_KeepsTheLastCopy(t *testing.T) {
	w := ledWorld(t)
	w.report(50, 50)
	w.ok(w.lostOf("n2", w.replicaOn("n2")))
	claim := &RegisterNode{Name: "n1", Identity: identityOf("n1", 1, 1)}
	w.refused(claim, CodePending)
	admit := &AdmitPending{Name: "n1", Storage: claim.Storage, Reason: "healing"}
	w.refused(admit, CodeLastCopy)
	copies := w.s.LastCopies("n1")
	if len(copies) != 1 || copies[0].Range != r0 || copies[0].From != 0 || copies[0].To != 50 || copies[0].Others != 1 {
		t.Errorf("last copies of n1: %+v", copies)
	}
	admit.AcceptLoss = true
	w.ok(admit)
	if left := w.s.LastCopies("n1"); len(left) != 0 {
		t.Errorf("a lost replica counts as a copy: %+v", left)
	}
}
