package fsm

import (
	"testing"

	"github.com/vtop-log/vtop"
)

var restoredID = vtop.TopicID{0xbb}

func sampleRestore() *BeginRestore {
	return &BeginRestore{NextProducerID: 77, Restore: Restore{ID: 5, Store: "/backups", Key: "key", Groups: true,
		Settings: true, At: 9, Nodes: []RestoreNode{{Name: "n1", Total: 100}},
		Topics: []RestoredTopic{{Source: vtop.TopicID{1}, ID: restoredID, Name: "copy", Ranges: [][]vtop.NodeName{{"n1"}}}}}}
}

func sampleRestoredTopic() *RestoreTopic {
	return &RestoreTopic{Restore: 5, ID: restoredID, Config: map[string]string{"k": "v"}, Factor: 3, At: 9,
		Ranges: []RestoredRange{{LogStart: 12, Epochs: vtop.EpochTable{{Epoch: 4, Start: 3}},
			TierStart: 4, Tier: []StoredSegment{stored(3, 10)},
			Progress: CompactionProgress{Clean: 20, Unreadable: 11, Marks: []CompactionMark{{20, 7}}},
			Segments: []RestoredSegment{{10, 20, 70, [32]byte{1}, 2, 8}, {20, 25, 70, [32]byte{2}, 0, 6}},
			Offsets:  []RestoredOffset{{"readers", 22, 4, "note"}}}}}
}

// everyBackupCommand has one sample of each command about backups.
func everyBackupCommand() []Command {
	point := Point{ID: 1, Index: 2, At: 3, Topics: 4, Bytes: 5, Stale: 6, Deleted: []string{"orders"}}
	return []Command{
		&RequestPoint{Delete: restoredID}, &BeginPoint{ID: 1, After: 2, At: 3}, &EndPoint{Point: point, Failure: "down"},
		&UpdatePoints{Forget: []uint64{1}, Claim: []Point{point}, Stuck: "a copy runs"}, sampleRestore(),
		&UpdateRestore{ID: 5, Node: RestoreNode{"n1", 1, 2, RestoreCopying, "down"}, Created: true,
			Failure: "f", Cancel: true, Tier: TierProgress{1, 2, true, "down"}},
		sampleRestoredTopic(),
		&TierSegments{Range: vtop.Range{Topic: restoredID, Index: 1}, Epoch: 1, Config: 2, Point: 3, Overtakes: "why",
			Segments: []StoredSegment{stored(1, 5)}},
	}
}

// backupStory takes a point and restores a topic. Each step returns a command that takes effect in the given state.
func backupStory() (steps []func(*State) Command) {
	add := func(cmds ...Command) {
		for _, cmd := range cmds {
			steps = append(steps, func(*State) Command { return cmd })
		}
	}
	add(&RequestPoint{}, &BeginPoint{ID: 1}, &EndPoint{Point: Point{ID: 1}, Failure: "down"},
		&BeginPoint{ID: 2})
	steps = append(steps, func(s *State) Command { return &EndPoint{Point: s.Backups().Open} })
	add(&RegisterSegment{Range: r0, Epoch: 1, Config: 1, End: 5, Bytes: 70, Root: [32]byte{5}},
		&TierSegments{Range: r0, Epoch: 1, Config: 2, Point: 2, Segments: []StoredSegment{stored(0, 5)}})
	add(&UpdatePoints{Claim: []Point{{ID: 9, Index: 1}}}, sampleRestore(),
		&UpdateRestore{ID: 5, Node: RestoreNode{Name: "n1", Done: RestoreCopying}}, sampleRestoredTopic(),
		&UpdateRestore{ID: 5, Created: true}, &UpdateRestore{ID: 5, Node: RestoreNode{Name: "n1", Done: RestoreAdopting}},
		&UpdateRestore{ID: 5, Tier: TierProgress{Done: true}}, &RequestPoint{Delete: restoredID})
	return steps
}

func afterBackupStory(t *testing.T) *world {
	w := newWorld(t)
	for _, cmd := range rareCommands(w) {
		w.ok(cmd)
	}
	for _, step := range backupStory() {
		w.ok(step(w.s))
	}
	return w
}

// A sweep may delete every object that only an abandoned point refers to, so such a point must never be finished.
func TestEndPoint_OnlyTheLastBegunPoint(t *testing.T) {
	w := afterBackupStory(t)
	w.ok(&BeginPoint{ID: 3, After: 2})
	overtaken := w.s.Backups().Open
	w.ok(&BeginPoint{ID: 4, After: 2})
	for _, late := range []Command{&EndPoint{Point: overtaken}, &BeginPoint{ID: 3, After: 2},
		&BeginPoint{ID: 5, After: 1}} {
		if _, out := w.s.Apply(w.s.Index()+1, late); out[0].Refusal == nil {
			t.Errorf("%+v was accepted", late)
		}
	}
}

func TestRestoreTopic_CreatesCommittedRecordsAndOffsets(t *testing.T) {
	s, id := afterBackupStory(t).s, vtop.Range{Topic: restoredID}
	r, _ := s.Range(id)
	if r.LogStart != 12 || r.Floor != 25 || r.AckedBy(r.Replicas[0].ID) != 25 || r.Compaction.End != 20 || r.Factor != 3 ||
		r.LastEpoch <= 4 {
		t.Errorf("the range is %+v", r)
	}
	if o, ok := s.Offset("readers", id); !ok || o.Offset != 22 || o.Metadata != "note" {
		t.Errorf("the offset is %+v", o)
	}
	if s.Restore().Running() || s.Restoring(id, "n1") || s.NextProducerID() <= 77 {
		t.Errorf("the restore is %+v, and the next producer id %d", s.Restore(), s.NextProducerID())
	}
}

// Kafka's epochs have 31 bits, and every later topic begins above those of a deleted one.
func TestRestoreTopic_UndeleteUsesUpNoEpochs(t *testing.T) {
	w, begin := newWorld(t), sampleRestore()
	begin.Restore.Key = w.s.Cluster().ID.String() + "/points/name"
	for _, cmd := range append(rareCommands(w), begin,
		&UpdateRestore{ID: 5, Node: RestoreNode{Name: "n1", Done: RestoreCopying}}, sampleRestoredTopic()) {
		w.ok(cmd)
	}
	if r, _ := w.s.Range(vtop.Range{Topic: restoredID}); r.LastEpoch != 4 {
		t.Errorf("the epochs continue after %d, want 4", r.LastEpoch)
	}
}

// The last point would restore the transaction as aborted, so it must not commit in its other topics.
func TestRequestPoint_AbortsTheTransactionsOfADeletedTopic(t *testing.T) {
	w := newWorld(t)
	for _, cmd := range rareCommands(w) {
		if _, abort := cmd.(*AbortTransaction); !abort {
			w.ok(cmd)
		}
	}
	if txn, _ := w.s.Transaction("t"); txn.Open == nil {
		t.Fatal("the transaction is not open")
	}
	w.ok(&RequestPoint{Delete: r0.Topic})
	if txn, _ := w.s.Transaction("t"); txn.Open != nil || txn.Last.Commit {
		t.Errorf("the transaction is %+v, want it aborted", txn)
	}
}

// A stray producer must not make a restore fail at its end, and a protection must not seem to stop a deletion.
func TestBackups_RefuseWhatComesTooLate(t *testing.T) {
	w := newWorld(t)
	for _, cmd := range append(rareCommands(w), sampleRestore(), &RequestPoint{Delete: r0.Topic}) {
		w.ok(cmd)
	}
	for _, cmd := range []Command{
		&CreateTopic{ID: vtop.TopicID{0xcc}, Name: "copy", Ranges: [][]vtop.NodeName{{"n1"}}},
		&AlterTopicConfig{Topic: r0.Topic, Set: map[string]string{deletionProtection: "true"}},
	} {
		if _, out := w.s.Apply(w.s.Index()+1, cmd); out[0].Refusal == nil {
			t.Errorf("%+v was accepted", cmd)
		}
	}
}
