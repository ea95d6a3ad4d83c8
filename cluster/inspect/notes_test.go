package inspect

import (
	"strings"
	"testing"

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
