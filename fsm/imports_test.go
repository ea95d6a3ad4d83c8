package fsm

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/vtop-log/vtop"
)

var imported = rangeID(40, 0)

func startImport() *StartImport {
	return &StartImport{Import: Import{Name: "old", Cluster: "kafka", Brokers: []string{"k:9092"},
		NextProducerID: 1 << 40}}
}

// importTopic adds one range to a topic that has some.
func importTopic(has int32) *ImportTopic {
	return &ImportTopic{ID: imported.Topic, Expected: has, Ranges: [][]vtop.NodeName{{"n1"}}, SourceEpoch: 7,
		Source: TopicSource{Import: "old", Cluster: "kafka", Name: "orders", ID: uuid(41)}}
}

const firstImportEpoch = 7 + skippedEpochs + 1

func updateCopy(c RangeCopy) *UpdateCopies {
	return &UpdateCopies{[]CopyUpdate{{imported, firstImportEpoch, c, nil}}}
}

// importWorld has an imported topic, which n1 leads.
func importWorld(t *testing.T) *world {
	w := backupWorld(t)
	w.ok(startImport())
	w.ok(importTopic(0))
	w.ok(&GrantLeases{Items: []Grant{{Range: imported, Holder: "n1", Incarnation: 2, Expected: firstImportEpoch - 1}}})
	w.ok(&StartEpochs{Items: []EpochStart{{Range: imported, Epoch: firstImportEpoch}}})
	return w
}

func TestStartImport_KeepsItsSource(t *testing.T) {
	newWorld(t).refused(startImport(), CodeLevel)
	w := importWorld(t)
	if w.s.NextProducerID() != 1<<40 {
		t.Errorf("the next producer id is %d", w.s.NextProducerID())
	}
	other := startImport()
	other.Cluster = "another"
	w.refused(other, CodeConflict)
	for i := 1; i < maxImports; i++ {
		other.Name = fmt.Sprint(i)
		w.ok(other)
	}
	other.Name = "one-too-many"
	w.refused(other, CodeLimit)
}

func TestImportTopic_ChangesOnlyItsOwnCopy(t *testing.T) {
	w, second := importWorld(t), startImport()
	second.Name = "second"
	w.ok(second)
	w.refused(importTopic(0), CodeTopicExists)
	w.refused(&CreateRanges{Topic: imported.Topic, Expected: 1, Ranges: [][]vtop.NodeName{{"n1"}}}, CodeProtected)
	for _, change := range []func(*ImportTopic){
		func(c *ImportTopic) { c.Expected = 2 },
		func(c *ImportTopic) { c.Source.ID = uuid(42) },
		func(c *ImportTopic) { c.Source.Cluster = "another" },
		func(c *ImportTopic) { c.Source.Import = "second" },
		func(c *ImportTopic) { c.ID, c.Source.Name, c.Expected = r0.Topic, "lines", 2 },
	} {
		cmd := importTopic(1)
		change(cmd)
		w.refused(cmd, CodeConflict)
	}
	w.ok(&CancelImport{Name: "old"})
	w.refused(importTopic(1), CodeConflict)
	adopt := importTopic(1)
	adopt.Source.Import = "second"
	w.ok(adopt)
	if topic, _ := w.s.Topic(imported.Topic); topic.ImportName() != "second" || topic.Ranges != 2 {
		t.Errorf("the topic is %+v", topic)
	}
	w.ok(&DeleteTopic{ID: imported.Topic, Keep: true})
	if topic, _ := w.s.Topic(imported.Topic); topic.ImportName() != "" || topic.Source == nil {
		t.Errorf("the hidden topic is %+v", topic)
	}
}

func TestUpdateCopies_NeverGoesBack(t *testing.T) {
	w := importWorld(t)
	w.ok(updateCopy(RangeCopy{Version: 2, NextEpoch: 8}))
	w.refused(updateCopy(RangeCopy{Version: 1, NextEpoch: 5}), CodeConflict)
	w.refused(updateCopy(RangeCopy{Version: 2, NextEpoch: 5}), CodeConflict)
	deposed := updateCopy(RangeCopy{Version: 3})
	deposed.Items[0].Epoch--
	w.refused(deposed, CodeStaleEpoch)
	w.ok(updateCopy(RangeCopy{Version: 3, Stopped: "why"}))
	w.refused(updateCopy(RangeCopy{Version: 4}), CodeConflict)
	if loaded, err := Load(bytes.NewReader(save(t, w.s))); err != nil || loaded.Hash() != w.s.Hash() {
		t.Errorf("the snapshot has another state: %v", err)
	}
}

func TestImports_AfterRecoveries(t *testing.T) {
	w := importWorld(t)
	w.ok(&RecoverRange{Range: imported, Empty: "n2", Config: 1, Epoch: firstImportEpoch, To: 9, Reason: "lost"})
	if w.rng(imported).Copy.Stopped == "" {
		t.Error("the copy continues above offsets that were given up")
	}
	var err error
	w.s, _, err = w.s.Recover(w.s.Index()+1, Survivor{Node: "n1", Others: []vtop.NodeName{"n2", "n3"}, RaftID: "new",
		Generation: second})
	if err != nil {
		t.Fatal(err)
	}
	w.refused(importTopic(1), CodeConflict)
	w.ok(startImport())
	w.ok(importTopic(1))
}
