package fsm

import (
	"maps"
	"reflect"
	"slices"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/credential"
	"github.com/vtop-log/vtop/internal/base/feature"
)

// restored is the only range of the topic "back". Its point is of another cluster, and of the time 1000.
var restored = rangeID(77, 0)

func beginRestore() *BeginRestore {
	return &BeginRestore{RestorePlan: RestorePlan{ID: 5, Source: uuid(99), Point: Point{ID: 1, Index: 1, At: 1000},
		NextProducerID: 500, Topics: []RestoreTopic{
			{From: uuid(7), ID: restored.Topic, Name: "back", Ranges: [][]vtop.NodeName{{"n2", "n1", "n3"}}},
		}}}
}

func loadRestore() *LoadRestore {
	part := everyPart()
	part.Topics[0].ID = restored.Topic
	part.Ranges = []RestoredRange{{ID: restored, LogStart: 4, Epochs: vtop.EpochTable{{Epoch: 2}, {Epoch: 6, Start: 10}},
		Progress: CompactionProgress{Clean: 10, Marks: []CompactionMark{{End: 10, At: 700}}}}}
	part.Segments = []Segment{
		{Range: restored, End: 10, Bytes: 5, Root: [32]byte{1}, Generation: 1, SealedAt: 400},
		{Range: restored, Base: 10, End: 20, Bytes: 5, Root: [32]byte{2}, SealedAt: 1000},
	}
	part.Markers = []DueMarker{{Range: restored, ProducerID: 400, Number: 3, Commit: true}}
	part.Offsets[0].Range = restored
	return &LoadRestore{ID: 5, Load: 1, Part: part}
}

func finishRestore() *FinishRestore { return &FinishRestore{ID: 5, Load: 1, Parts: 1, At: 9000} }

func TestFinishRestore_CreatesEverythingInOneEntry(t *testing.T) {
	w := backupWorld(t)
	w.ok(beginRestore())
	w.ok(loadRestore())
	_, replica := w.s.Restore().ReplicaOn(restored, "n1")
	if _, exists := w.s.TopicByName("back"); exists || w.s.Access().Mode() != acl.Off || w.s.NextProducerID() != 500 {
		t.Errorf("before the end: topic %t, mode %s, producer id %d", exists, w.s.Access().Mode(), w.s.NextProducerID())
	}
	w.refused(&CreateTopic{ID: uuid(78), Name: "back", Ranges: [][]vtop.NodeName{{"n1"}}}, CodeTopicExists)
	finish := finishRestore()
	finish.Absent = []vtop.NodeName{"n3"}
	index := w.ok(finish).Index

	r := w.rng(restored)
	n1, _ := r.VoterOn("n1")
	n3, _ := r.VoterOn("n3")
	if r.LogStart != 4 || r.Floor != 20 || r.Compaction.End != 10 || r.LastEpoch != 6+skippedEpochs || n1.ID != replica ||
		r.AckedBy(n1.ID) != 20 || r.AckedBy(n3.ID) != 0 {
		t.Errorf("the range is %+v", r)
	}
	segments := slices.Collect(w.s.Catalogue(restored))
	times := []int64{segments[0].SealedAt, segments[1].SealedAt, r.Compaction.Progress.Marks[0].At}
	if !slices.Equal(times, []int64{8400, 9000, 8700}) {
		t.Errorf("retention counts from %v, but the 8 s since the point must not count", times)
	}
	if o, _ := w.s.Offset("g", restored); o == nil || *o != (GroupOffset{restored, 5, 3, "m", 9000, false}) {
		t.Errorf("the offset is %+v", o)
	}
	if due := w.s.DueMarkersOf(restored, 400); len(due) != 1 || !due[0].Commit || due[0].Index != index {
		t.Errorf("the due markers are %+v", due)
	}
	if a := w.s.Access(); a.Mode() != acl.Enforce || a.ACLs().Len() != 1 || w.s.Defaults()["b"] != "2" ||
		w.s.GroupConfig("g")["c"] != "3" || len(slices.Collect(w.s.ClientQuotas())) != 1 {
		t.Errorf("mode %s, %d ACLs, defaults %v, group %v", a.Mode(), a.ACLs().Len(), w.s.Defaults(), w.s.GroupConfig("g"))
	}
}

func TestFinishRestore_OverwritesNothingThatWasCreatedMeanwhile(t *testing.T) {
	w := backupWorld(t)
	w.ok(beginRestore())
	load := loadRestore()
	load.Part.ACLMode = acl.DryRun
	w.ok(load)
	w.ok(&AlterUsers{Items: []UserChange{setCredential("alice", credential.SHA256, 9)}})
	w.ok(&AlterDefaults{Set: map[string]string{"b": "mine"}})
	w.ok(&AlterGroupConfig{Group: "g", Set: map[string]string{"c": "mine"}})
	w.ok(&AlterClientQuotas{Items: []QuotaChange{{Entity: load.Part.Quotas[0].Entity, SetFetch: true, Fetch: 7 << 20}}})
	w.ok(&SetACLMode{Mode: acl.Enforce})
	mine := func() []any {
		alice, _ := w.s.Access().User("alice")
		return []any{*alice, maps.Clone(w.s.Defaults()), w.s.GroupConfig("g"), slices.Collect(w.s.ClientQuotas()),
			w.s.Access().Mode()}
	}
	before := mine()
	if w.ok(finishRestore()); !reflect.DeepEqual(mine(), before) {
		t.Errorf("got %+v, want %+v", mine(), before)
	}
}

// world.refused also checks that the state is unchanged.
func TestFinishRestore_RefusesContradictions(t *testing.T) {
	for name, spoil := range map[string]func(*RestorePart){
		"a gap":                    func(p *RestorePart) { p.Segments[1].Base++ },
		"an overlap":               func(p *RestorePart) { p.Segments[1].Base-- },
		"a missing first segment":  func(p *RestorePart) { p.Segments = p.Segments[1:] },
		"no epochs":                func(p *RestorePart) { p.Ranges[0].Epochs = nil },
		"no range":                 func(p *RestorePart) { p.Ranges, p.Segments = nil, nil },
		"a range too many":         func(p *RestorePart) { p.Ranges = append(p.Ranges, RestoredRange{ID: rangeID(77, 1)}) },
		"a range of another topic": func(p *RestorePart) { p.Ranges = append(p.Ranges, RestoredRange{ID: r0}) },
		"a foreign offset":         func(p *RestorePart) { p.Offsets[0].Range = r0 },
		"an unknown producer":      func(p *RestorePart) { p.Markers[0].ProducerID = 500 },
		"an undecided transaction": func(p *RestorePart) { p.Markers[0].ProducerID = 1 },
	} {
		t.Run(name, func(t *testing.T) {
			w := backupWorld(t)
			w.ok(beginRestore())
			load := loadRestore()
			spoil(&load.Part)
			w.ok(load)
			w.refused(finishRestore(), CodeInvalid)
		})
	}
}

func TestRestore_LateAndForeignCommandsChangeNothing(t *testing.T) {
	w := backupWorld(t)
	whole := beginRestore()
	whole.Cluster = true
	w.refused(whole, CodeConflict) // the cluster has a topic
	w.ok(beginRestore())
	second := beginRestore()
	second.ID++
	w.refused(second, CodeConflict)

	w.ok(loadRestore())
	w.ok(&LoadRestore{ID: 5, Load: 2}) // of a deposed leader
	w.refused(&LoadRestore{ID: 5, Load: 1, Number: 1}, CodeConflict)
	w.refused(finishRestore(), CodeConflict)
	w.ok(loadRestore())
	w.refused(&FinishRestore{ID: 5, Load: 1, Parts: 1, Absent: []vtop.NodeName{"n1", "n2"}}, CodeNoMajority)

	w.ok(&FailRestore{ID: 5, Failure: "cancelled"})
	w.refused(finishRestore(), CodeConflict)
	if !w.s.Restore().Discarded(restored.Topic) || w.s.Restore().Copies(restored.Topic) {
		t.Errorf("the cancelled restore is %+v", w.s.Restore())
	}
	w.ok(second) // with the same name and id
}

func TestDeleteTopic_KeepHidesItUntilItIsDroppedOrUndeleted(t *testing.T) {
	w := backupWorld(t)
	w.ok(beginRestore())
	w.ok(loadRestore())
	w.ok(finishRestore())
	w.ok(&GrantLeases{Items: []Grant{{Range: restored, Holder: "n1", Incarnation: 2,
		Expected: w.rng(restored).LastEpoch}}})
	first := w.ok(&DeleteTopic{ID: restored.Topic, Keep: true}).Index
	_, readable := w.s.ReadableTopic(restored.Topic)
	if _, committed := w.s.Offset("g", restored); readable || committed || w.rng(restored).Lease.Holder != "" {
		t.Errorf("the deleted topic: readable %t, offset %t, lease %+v", readable, committed, w.rng(restored).Lease)
	}
	w.ok(&CreateTopic{ID: uuid(78), Name: "back", Ranges: [][]vtop.NodeName{{"n1"}}})
	if now, old := w.rng(rangeID(78, 0)).LastEpoch, w.rng(restored).LastEpoch; now < old {
		t.Errorf("the new topic begins above epoch %d, but clients know %d", now, old)
	}
	w.refused(&UndeleteTopic{ID: restored.Topic, Deletion: first, Name: "back"}, CodeTopicExists)
	w.ok(&UndeleteTopic{ID: restored.Topic, Deletion: first, Name: "old"})
	w.ok(&DropTopic{ID: restored.Topic, Deletion: first}) // delayed
	if o, _ := w.s.Offset("g", restored); o == nil || o.Offset != 5 || len(w.s.DueMarkersOf(restored, 400)) != 1 {
		t.Errorf("after the undelete, the offset is %+v", o)
	}

	second := w.ok(&DeleteTopic{ID: restored.Topic, Keep: true}).Index
	w.ok(&DropTopic{ID: restored.Topic, Deletion: first})
	w.ok(&DeleteTopic{ID: restored.Topic}) // from a node without a store
	w.rng(restored)
	w.takePoint(8, 0)
	w.ok(&DropTopic{ID: restored.Topic, Deletion: second, Point: 8})
	if !w.s.Deleted(restored.Topic) || !slices.Equal(w.s.Backups().Final, []uint64{8}) {
		t.Errorf("dropped: %t; final points %v", w.s.Deleted(restored.Topic), w.s.Backups().Final)
	}
}

func TestDeleteTopic_Protected(t *testing.T) {
	w := backupWorld(t)
	w.ok(&AlterDefaults{Set: map[string]string{vtop.DeletionProtection: " True"}})
	w.refused(&DeleteTopic{ID: r0.Topic}, CodeProtected)
	w.refused(&DeleteTopic{ID: r0.Topic, Keep: true}, CodeProtected)
	w.ok(&AlterTopicConfig{Topic: r0.Topic, Set: map[string]string{vtop.DeletionProtection: "false"}})
	w.ok(&DeleteTopic{ID: r0.Topic})
}

func TestFinishRestore_SkipsTheEpochsOfACopy(t *testing.T) {
	for name, row := range map[string]struct {
		from           vtop.TopicID
		leases         int
		deleted, skips bool
	}{
		"the cluster's own topic":        {r0.Topic, 6, false, false},
		"its own deleted topic":          {r0.Topic, 6, true, false},
		"a topic that only the copy has": {uuid(7), 6, true, true},
		"later epochs of a topic":        {r0.Topic, 1, false, true},
		"later epochs of a deleted one":  {r0.Topic, 1, true, true},
	} {
		w := txnWorld(t)
		for range row.leases {
			w.grant("n1")
		}
		if row.deleted {
			w.ok(&DeleteTopic{ID: r0.Topic})
		}
		begin := beginRestore()
		begin.Source, begin.Topics[0].From = w.s.Cluster().ID, row.from
		w.ok(begin)
		w.ok(loadRestore())
		w.ok(finishRestore())
		if epoch := w.rng(restored).LastEpoch; (epoch > skippedEpochs) != row.skips {
			t.Errorf("%s: the range continues after epoch %d", name, epoch)
		}
	}
}

func TestDropTopic_RecordsItsPointFromLevel10(t *testing.T) {
	for _, row := range []struct {
		level       Level
		point, want uint64
		none        bool
	}{{10, 8, 8, false}, {10, 0, 0, true}, {9, 8, 0, false}, {9, 0, 0, false}} {
		w := txnWorld(t)
		w.s.cluster.Level = row.level
		w.ok(&DropTopic{ID: r0.Topic, Deletion: w.hide().Deletion, Point: row.point})
		if stone := slices.Collect(w.s.Tombstones())[0]; stone.Point != row.want || stone.NoPoint != row.none {
			t.Errorf("%+v leaves %+v", row, stone)
		}
	}
}

// A new cluster enforces ACLs, which would lock out the clients of a cluster that had none.
func TestFinishRestore_OfAClusterTakesTheModeOfTheBackup(t *testing.T) {
	for name, c := range map[string]struct {
		level         Level
		whole, ownACL bool
		backup, want  acl.Mode
	}{
		"off":                 {LevelMax, true, false, acl.Off, acl.Off},
		"dry run":             {LevelMax, true, false, acl.DryRun, acl.DryRun},
		"enforce":             {LevelMax, true, false, acl.Enforce, acl.Enforce},
		"single topics":       {LevelMax, false, false, acl.Off, acl.Enforce},
		"an ACL in between":   {LevelMax, true, true, acl.Off, acl.Enforce},
		"below feature level": {Level(feature.InitialACLMode.Level() - 1), true, false, acl.Off, acl.Enforce},
	} {
		t.Run(name, func(t *testing.T) {
			w := backupWorld(t)
			w.s.cluster.Level = c.level
			w.ok(&SetACLMode{Mode: acl.Enforce})
			w.ok(beginRestore())
			w.s.restore.Cluster = c.whole // BeginRestore would refuse the topics of this world
			load := loadRestore()
			load.Part.ACLMode = c.backup
			if w.ok(load); c.ownACL {
				w.ok(&AlterACLs{Add: load.Part.ACLs})
			}
			if w.ok(finishRestore()); w.s.Access().Mode() != c.want {
				t.Errorf("the mode is %s, want %s", w.s.Access().Mode(), c.want)
			}
		})
	}
}
