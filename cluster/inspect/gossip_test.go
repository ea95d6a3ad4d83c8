package inspect

import (
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Each node reports the nodes that it cannot reach. The status names the node that causes this, and its port.
func TestStatus_BlockedGossipPort(t *testing.T) {
	const udp, tcp, both = 1, 2, 3
	type faults map[string]int // "from to": protocols
	for name, c := range map[string]struct {
		faults faults
		down   vtop.NodeName
		want   []string // subject and words of each problem
	}{
		"nothing fails": {},
		"both protocols to n2, three nodes": {faults{"n1 n2": both, "n3 n2": both, "n2 n1": udp, "n2 n3": udp}, "",
			[]string{"n2 n2:9641 n1, n3 UDP and TCP"}},
		"UDP to n2": {faults{"n1 n2": udp, "n3 n2": udp, "n2 n1": udp, "n2 n3": udp}, "",
			[]string{"n2 n2:9641 over UDP:"}},
		"TCP to n2": {faults{"n1 n2": tcp, "n3 n2": tcp}, "", []string{"n2 n2:9641 over TCP:"}},
		"TCP from n2 to all others": {faults{"n2 n1": tcp, "n2 n3": tcp}, "",
			[]string{"n2 n1:9641 n3:9641 over TCP"}},
		"both protocols to n2, two nodes": {faults{"n1 n2": both, "n2 n1": udp}, "", []string{"n2 n2:9641"}},
		"from n1 to n2 alone":             {faults{"n1 n2": tcp}, "", []string{"n2 n2:9641 n1"}},
		"two nodes, each blocked for others": {faults{"n1 n2": tcp, "n3 n2": tcp, "n1 n4": tcp, "n3 n4": tcp}, "",
			[]string{"n2 n2:9641", "n4 n4:9641"}},
		"the node is down": {faults{"n1 n3": both}, "n3", nil},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.down[c.down] = true
			p := w.survey()
			for path, protocols := range c.faults {
				from, to, _ := strings.Cut(path, " ")
				local := p.Locals[vtop.NodeName(from)]
				local.GossipFaults = append(local.GossipFaults, adminapi.LocalGossipFault{
					Node: to, Address: to + ":9641", UDP: protocols&udp != 0, TCP: protocols&tcp != 0, Reason: "no answer",
				})
			}
			s := &adminapi.Status{}
			p.CheckGossip(s)
			if len(s.Problems) != len(c.want) {
				t.Fatalf("problems %+v, want %q", s.Problems, c.want)
			}
			for _, want := range c.want {
				subject, words, _ := strings.Cut(want, " ")
				found := false
				for _, problem := range s.Problems {
					if problem.Subject != subject {
						continue
					}
					found = true
					for _, word := range strings.Fields(words) {
						if !strings.Contains(problem.Message, word) {
							t.Errorf("problem %+v does not say %q", problem, word)
						}
					}
				}
				if !found {
					t.Errorf("problems %+v, want one of %s", s.Problems, subject)
				}
			}
		})
	}
}
