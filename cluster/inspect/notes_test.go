package inspect

import (
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

func TestStatus_NotesAreNoProblems(t *testing.T) {
	minimum := func(value string) fsm.Command {
		return &fsm.AlterTopicConfig{Topic: lines.Topic, Set: map[string]string{"min.insync.replicas": value}}
	}
	for name, c := range map[string]struct {
		change fsm.Command
		want   string
	}{
		"a minimum below the majority": {minimum("1"), "min.insync.replicas of lines has no effect"},
		"the majority as the minimum":  {minimum("2"), ""},
		"paused balancing":             {&fsm.SetBalance{Paused: true, Why: "sale"}, "Balancing is paused"},
	} {
		w := newWorld(t)
		w.apply(c.change)
		s := w.status(w.survey())
		got := strings.Join(s.Notes, "\n")
		if s.Health != "ok" || !strings.HasPrefix(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: health %s, notes %q, want %q", name, s.Health, got, c.want)
		}
	}
}

func TestStatus_WarnsOfTheRegistrysTopic(t *testing.T) {
	const protected = vtop.DeletionProtection
	one, three := []vtop.NodeName{"n1"}, []vtop.NodeName{"n1", "n2", "n3"}
	for want, c := range map[string]struct {
		nodes  []vtop.NodeName
		config map[string]string
	}{
		"":                                {three, map[string]string{"cleanup.policy": "compact", protected: "true"}},
		"--config cleanup.policy=compact": {three, map[string]string{protected: "true"}},
		"is not only compacted": {three, map[string]string{"cleanup.policy": "compact,delete",
			protected: "true"}},
		"--replicas 3":                    {one, map[string]string{"cleanup.policy": "compact", protected: "true"}},
		"--config " + protected + "=true": {three, map[string]string{"cleanup.policy": "compact"}},
	} {
		w := newestWorld(t)
		w.apply(&fsm.CreateTopic{ID: uuid(2), Name: "_schemas", Ranges: [][]vtop.NodeName{c.nodes}, Config: c.config})
		if notes := w.status(w.survey()).Notes; len(notes) != min(len(want), 1) || want != "" &&
			!strings.Contains(notes[0], want) {
			t.Errorf("got %q, want %q", notes, want)
		}
	}
}
