package inspect

import (
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Each node reports which Kafka addresses it reaches. The status names only an address that is the exception.
func TestStatus_UnreachableKafkaPort(t *testing.T) {
	type name = vtop.NodeName
	toN2 := func(_, to name) bool { return to == "n2" }
	for _, tc := range []struct {
		name           string
		fails          func(from, to name) bool
		down, starting name
		want           []string
	}{
		{name: "all are reached", fails: func(_, _ name) bool { return false }},
		{name: "one is blocked", fails: toN2, want: []string{"n2"}},
		{name: "one is blocked and another is down", fails: toN2, down: "n3", want: []string{"n2"}},
		{name: "two are blocked", fails: func(_, to name) bool { return to == "n2" || to == "n4" },
			want: []string{"n2", "n4"}},
		{name: "the node is down", fails: toN2, down: "n2"},
		{name: "the node has not opened its port", fails: toN2, starting: "n2"},
		{name: "one node still reaches it", fails: func(from, to name) bool { return to == "n2" && from != "n3" }},
		{name: "nodes reach no client address", fails: func(_, _ name) bool { return true }},
		{name: "nodes reach only one client address", fails: func(_, to name) bool { return to != "n1" }},
		{name: "one node is in another zone", fails: func(from, to name) bool { return from == "n2" || to == "n2" }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := newWorld(t)
			w.down[tc.down] = true
			p := w.survey()
			for from, local := range p.Locals {
				for to := range w.state.Nodes() {
					probe := adminapi.LocalKafkaProbe{Node: string(to.Name)}
					if tc.fails(from, to.Name) {
						probe.Failure = "no answer"
					}
					if from != to.Name && from != tc.starting {
						local.KafkaProbes = append(local.KafkaProbes, probe)
					}
				}
			}
			s := &adminapi.Status{RaftLeader: "n1", Problems: p.UnreachableKafkaPorts()}
			var got []string
			for _, problem := range s.Problems {
				got = append(got, problem.Node)
			}
			if !slices.Equal(got, tc.want) {
				t.Fatalf("problems %+v, want those of %q", s.Problems, tc.want)
			}
			p.FillStatus(s, nil)
			if len(got) > 0 && !strings.HasPrefix(s.Summary, "Clients may not reach n2") {
				t.Errorf("the summary is %q", s.Summary)
			}
		})
	}
}
