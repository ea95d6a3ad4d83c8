package fsm

import (
	"bytes"
	"reflect"
	"slices"
	"testing"

	"github.com/vtop-log/vtop"
)

var second = vtop.Generation(1).Next(7)

// recoverFrom recovers the metadata from one node's disk, on which r0's replica has the records from 0 to end.
func (w *world) recoverFrom(node vtop.NodeName, end vtop.Offset, others ...vtop.NodeName) []RangeRecovery {
	w.t.Helper()
	from := Survivor{Node: node, Generation: second, RaftID: "raft-new", Others: others, At: 7,
		Replicas: map[vtop.Range]SurvivingReplica{}}
	for r := range w.s.RangesOf(node) {
		if rep, ok := r.On(node); ok && r.EverStarted() {
			last, _ := r.Epochs.Last()
			from.Replicas[r.ID] = SurvivingReplica{ID: rep.ID, End: end, Runs: []vtop.EpochRun{{Epoch: last.Epoch}}}
		}
	}
	before := w.s.Hash()
	next, fates, err := w.s.Recover(w.s.Index()+1, from)
	if err != nil {
		w.t.Fatal(err)
	}
	if w.s.Hash() != before {
		w.t.Fatal("the recovery wrote into the state before it")
	}
	w.s = next
	return fates
}

func TestRecover_OneOfThreeSurvives(t *testing.T) {
	w := newWorld(t)
	e := w.lead("n1", 0)
	w.report(80, 90)
	old := w.s
	fates := w.recoverFrom("n3", 70)

	if len(fates) != 2 || fates[0].Fate != FateTruncated || fates[0].End != 70 || fates[0].Floor != 80 ||
		fates[1].Fate != FateTruncated || fates[1].End != 0 {
		t.Errorf("fates %+v", fates)
	}
	r := w.rng(r0)
	if voters := w.voters(); !slices.Equal(voters, []vtop.NodeName{"n3"}) || r.Lease.Holder != "" || r.Floor != 70 {
		t.Errorf("voters %v, range %+v", voters, r)
	}
	if l := r.LostOffsets; len(l) != 1 || l[0].From != 70 || l[0].To != 90 || l[0].Floor != 80 {
		t.Errorf("lost offsets %+v", l)
	}
	if len(r.Target) != 3 {
		t.Errorf("target %v: the range is to have three replicas again", r.Target)
	}
	for _, name := range []vtop.NodeName{"n1", "n2", "n4", "n5"} {
		if n, _ := w.s.Node(name); n.State != NodeGone {
			t.Errorf("%s is %s", name, n.State)
		}
	}
	if n, _ := w.s.Node("n3"); n.RaftID != "raft-new" || n.State != NodeActive {
		t.Errorf("n3: %+v", n)
	}
	want := Recovery{Generation: second, Node: "n3", Lost: []vtop.NodeName{"n1", "n2", "n4", "n5"}, Truncated: 2,
		Index: old.Index() + 1, At: 7}
	if got := w.s.Recoveries(); w.s.Cluster().Generation != uint64(second) || len(got) != 1 ||
		!reflect.DeepEqual(got[0], want) {
		t.Errorf("generation %d, recoveries %+v", w.s.Cluster().Generation, got)
	}
	if r.LastEpoch <= e || w.s.lastBroker <= old.lastBroker || w.s.lastReplica <= old.lastReplica ||
		w.s.nextProducerID <= old.nextProducerID {
		t.Errorf("a counter did not rise: epoch %d, broker %d, replica %d, producer id %d", r.LastEpoch, w.s.lastBroker,
			w.s.lastReplica, w.s.nextProducerID)
	}

	// The cluster continues: the survivor leads, and an empty data directory can take the name of a lost node
	// immediately.
	w.lead("n3", 70)
	w.ok(&RegisterNode{Name: "n1", Identity: identityOf("n1", 1, 1)})
	w.ok(w.changeOf(AddLearner, "n1", 0))
	w.refused(&RegisterNode{Name: "n2", Identity: identityOf("n2", 0, 9)}, CodeNodeGone) // the old disk does not return
	back, err := Load(bytes.NewReader(save(t, w.s)))
	if err != nil || !reflect.DeepEqual(contents(back), contents(w.s)) {
		t.Errorf("the state changes when it is saved and loaded: %v", err)
	}
}

// If the disks of a majority of a range survive, none of its records are lost, and its lost voter is replaced as
// usual.
func TestRecover_MajorityOfARangeSurvives(t *testing.T) {
	w := ledWorld(t)
	w.report(80, 90)
	fates := w.recoverFrom("n3", 70, "n2")
	r := w.rng(r0)
	if fates[0].Fate != FateComplete || r.Floor != 80 || len(r.LostOffsets) != 0 || len(r.Voters()) != 3 ||
		r.AbleVoters() != 2 {
		t.Errorf("fate %+v, range %+v", fates[0], r)
	}
	w.lead("n2", 90)
	w.report(95, 95)
	lost := r.Voters()[0]
	w.ok(&ChangeReplicas{Range: r0, Epoch: w.rng(r0).Lease.Epoch, Config: w.rng(r0).ConfigVersion, Change: RemoveVoter,
		ReplicaID: lost.ID, SettleMark: 95})
}

// Metadata entries are damaged, so the log has epochs that the epoch table lacks: their records are kept.
func TestRecover_LogIsAheadOfTheMetadata(t *testing.T) {
	w := newWorld(t)
	e := w.lead("n1", 0)
	w.report(80, 90)
	from := Survivor{Node: "n3", Generation: second, RaftID: "raft-new", Replicas: map[vtop.Range]SurvivingReplica{
		r0: {ID: w.replicaOn("n3"), End: 200, Runs: []vtop.EpochRun{{Epoch: e, Start: 0}, {Epoch: e + 3, Start: 90}},
			Promised: e + 4},
	}}
	next, fates, err := w.s.Recover(w.s.Index()+1, from)
	if err != nil {
		t.Fatal(err)
	}
	r, _ := next.Range(r0)
	if owner, _ := r.Epochs.At(150); fates[0].End != 200 || owner != e+3 || r.LastEpoch <= e+4 {
		t.Errorf("fate %+v, epoch table %v, last epoch %d", fates[0], r.Epochs, r.LastEpoch)
	}
}

// The same for a range with one replica, which needs no other voter.
func TestRecover_OnlyReplicaIsAheadOfTheMetadata(t *testing.T) {
	w := newWorld(t)
	w.ok(&CreateTopic{ID: uuid(2), Name: "single", Ranges: [][]vtop.NodeName{{"n3"}}})
	id := rangeID(2, 0)
	only, _ := w.rng(id).On("n3")
	next, _, err := w.s.Recover(w.s.Index()+1, Survivor{Node: "n3", Generation: second, RaftID: "raft-new",
		Replicas: map[vtop.Range]SurvivingReplica{id: {ID: only.ID, End: 200, Runs: []vtop.EpochRun{{Epoch: 4}}}}})
	if err != nil {
		t.Fatal(err)
	}
	r, _ := next.Range(id)
	if owner, _ := r.Epochs.At(150); owner != 4 || r.LastEpoch <= 4 || len(r.LostOffsets) > 0 {
		t.Errorf("epoch table %v, last epoch %d, lost offsets %v", r.Epochs, r.LastEpoch, r.LostOffsets)
	}
}

func TestRecover_RangesWithoutAUsableReplica(t *testing.T) {
	w := ledWorld(t)
	w.report(80, 90)
	for name, test := range map[string]struct {
		from Survivor
		fate RangeFate
	}{
		"no replica on the survivor": {Survivor{Node: "n5"}, FateLost},
		"its directory is gone":      {Survivor{Node: "n3"}, FateLost},
		"its directory is of another replica": {Survivor{Node: "n3",
			Replicas: map[vtop.Range]SurvivingReplica{r0: {ID: 99, End: 90}}}, FateLost},
		"it may have lost data": {Survivor{Node: "n3",
			Replicas: map[vtop.Range]SurvivingReplica{r0: {ID: 3, End: 90, Unusable: "lost"}}}, FateLost},
		"a minority survives, on more than one": {Survivor{Node: "n5", Others: []vtop.NodeName{"n2"}}, FateUndecided},
		"the other survivors have it, this has not": {Survivor{Node: "n5", Others: []vtop.NodeName{"n1", "n2"}},
			FateComplete},
	} {
		test.from.RaftID, test.from.Generation = "raft-new", second
		next, fates, err := w.s.Recover(w.s.Index()+1, test.from)
		if err != nil || fates[0].Fate != test.fate {
			t.Errorf("%s: fate %s, want %s (%v)", name, fates[0].Fate, test.fate, err)
			continue
		}
		if rg, _ := next.Range(r0); rg.Floor != 80 || len(rg.LostOffsets) > 0 {
			t.Errorf("%s: range %+v", name, rg)
		}
	}
}

func TestRecover_Refused(t *testing.T) {
	w := newWorld(t)
	w.ok(&RemoveNode{Name: "n5"})
	for name, from := range map[string]Survivor{"unknown node": {Node: "n9"}, "removed node": {Node: "n5"},
		"unknown survivor": {Node: "n1", Others: []vtop.NodeName{"n9"}}} {
		from.Generation = second
		if _, _, err := w.s.Recover(w.s.Index()+1, from); err == nil {
			t.Errorf("%s: not refused", name)
		}
	}
	if _, _, err := w.s.Recover(w.s.Index()+1, Survivor{Node: "n1", Generation: 1}); err == nil {
		t.Error("the generation stayed, and it was not refused")
	}
	if _, _, err := NewState().Recover(1, Survivor{Node: "n1", Generation: second}); err == nil {
		t.Error("a state without a cluster was recovered")
	}
}
