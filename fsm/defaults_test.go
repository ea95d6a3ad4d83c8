package fsm

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
)

// reload continues with the state as a snapshot restores it.
func (w *world) reload() {
	w.t.Helper()
	loaded, err := Load(bytes.NewReader(save(w.t, w.s)))
	if err != nil {
		w.t.Fatal(err)
	}
	w.s = loaded
}

// needs checks that a command is refused just below the level of a feature, and applies it at that level.
func (w *world) needs(f feature.Feature, cmd Command) {
	w.t.Helper()
	w.s.cluster.Level = Level(f.Level() - 1)
	w.refused(cmd, CodeLevel)
	w.s.cluster.Level++
	w.ok(cmd)
}

func TestAlterDefaults_ReachOldAndNewTopics(t *testing.T) {
	w := newWorld(t)
	create := func(id uint64, name string, config map[string]string) {
		w.ok(&CreateTopic{ID: uuid(id), Name: name, Config: config, Ranges: [][]vtop.NodeName{{"n1"}}})
	}
	expect := func(name, want string) {
		t.Helper()
		for range 2 {
			if topic, _ := w.s.TopicByName(name); fmt.Sprint(topic.Settings()) != want {
				t.Errorf("%s has %v, want %s", name, topic.Settings(), want)
			}
			w.reload()
		}
	}
	create(7, "old", map[string]string{"a": "own"})
	create(8, auditTopic, nil)
	w.needs(feature.ClusterDefaults, &AlterDefaults{Set: map[string]string{"a": "1", "b": "2"}})
	expect("old", "map[a:own b:2]")
	expect(auditTopic, "map[]")
	create(9, "new", nil)
	expect("new", "map[a:1 b:2]")

	d := newDraft(w.s)
	d.run(w.s.Index()+1, &AlterDefaults{Delete: []string{"a"}})
	if woken := d.change().Ranges; !slices.Contains(woken, rangeID(9, 0)) || slices.Contains(woken, rangeID(7, 0)) {
		t.Errorf("changed ranges: %v, want those that had inherited the value", woken)
	}

	w.ok(&AlterTopicConfig{Topic: uuid(7), Delete: []string{"a"}})
	expect("old", "map[a:1 b:2]")
	w.ok(&AlterDefaults{Delete: []string{"a", "b"}})
	expect("old", "map[]")
}
