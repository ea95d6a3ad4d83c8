package meta

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/fsm"
)

// settle applies the changes of the leader until there are none. After a resignation, the next live voter leads.
func settle(t *testing.T, servers, nodes string) (voters string) {
	t.Helper()
	v := view{self: "a/1", servers: parseServers(servers), nodes: parseNodes(nodes), patience: time.Minute}
	hadQuorum := liveVoters(v) > len(raftdb.VotersOf(v.servers))/2
	for steps, c := 0, v.decide(); c.kind != noChange; steps, c = steps+1, v.decide() {
		all := raftdb.VotersOf(v.servers)
		switch {
		case steps > 40:
			t.Fatalf("servers %q, nodes %q: no end, last %s %s", servers, nodes, c.kind, c.server)
		case c.kind == resign:
			v.self = all[slices.IndexFunc(all, func(s raft.Server) bool { return s.ID != v.self && v.answers(s.ID) })].ID
		case c.server == v.self:
			t.Fatalf("servers %q, nodes %q: the leader changes itself: %s", servers, nodes, c.kind)
		default:
			v.servers = applyChange(v.servers, c)
		}
		if all = raftdb.VotersOf(v.servers); hadQuorum && liveVoters(v) <= len(all)/2 {
			t.Fatalf("servers %q, nodes %q: %s %s leaves %d of %d voters alive", servers, nodes, c.kind, c.server,
				liveVoters(v), len(all))
		}
	}
	for _, s := range raftdb.VotersOf(v.servers) {
		voters += string(raftdb.ServerName(s.ID))
	}
	return voters
}

func TestView_DrainedNodesGiveUpTheirVotes(t *testing.T) {
	for _, c := range []struct{ what, servers, nodes, want string }{
		{"two of five", "a1 b1 c1 d1 e1", "a1 b1 c1 d1e e1e", "abc"},
		{"two of five, with the leader", "a1 b1 c1 d1 e1", "a1e b1e c1 d1 e1", "cde"},
		{"one of five", "a1 b1 c1 d1 e1", "a1 b1 c1 d1 e1e", "abcd"},
		{"three of five leave three voters", "a1 b1 c1 d1 e1", "a1 b1 c1e d1e e1e", "abe"},
		{"not while it has replicas", "a1 b1 c1 d1 e1", "a1 b1 c1 d1d e1d", "abcde"},
		{"a spare node takes the vote", "a1 b1 c1 -d1", "a1 b1 c1e d1", "abd"},
		{"also that of the leader", "a1 b1 c1 -d1", "a1e b1 c1 d1", "bcd"},
		{"also as one of five", "a1 b1 c1 d1 e1 -f1", "a1 b1e c1 d1 e1 f1", "acdef"},
		{"also if the drained node is down", "a1 b1 c1 -d1", "a1 b1 c1e! d1", "abd"},
		{"a draining node is no spare", "a1 b1 c1 -d1", "a1 b1 c1e d1d", "abc"},
		{"nor for a voter that is down", "a1 b1 c1 -d1", "a1 b1 c1+ d1e", "abc"},
		{"three voters stay three", "a1 b1 c1", "a1 b1 c1e", "abc"},
		{"a voter that is down is not one of the three", "a1 b1 c1 d1 e1", "a1 b1 c1+ d1e e1e", "abe"},
		{"a draining node is better than two voters", "a1 b1 -c1", "a1 b1 c1d", "abc"},
		{"two nodes shrink to one", "a1 b1", "a1e b1", "b"},
		{"one node moves to another", "a1 -b1", "a1e b1", "b"},
		{"not while a third node catches up", "a1 b1 -c1", "a1 b1e c1?", "ab"},
		{"a cancelled drain brings the votes back", "a1 b1 c1 -d1 -e1", "a1 b1 c1 d1 e1", "abcde"},
	} {
		if got := settle(t, c.servers, c.nodes); got != c.want {
			t.Errorf("%s: servers %q, nodes %q: the voters are %s, want %s", c.what, c.servers, c.nodes, got, c.want)
		}
	}
}

// From any state with drains, the changes end, and never cost the live voters their majority.
func TestView_DrainsConverge(t *testing.T) {
	marks, roles := []string{"", "e", "d", "!", "+", "e!", "?"}, []string{"", "-"}
	var try func(servers, nodes, names string)
	try = func(servers, nodes, names string) {
		if voters := settle(t, servers, nodes); len(voters) > maxVoters && !strings.ContainsAny(nodes, "!+") {
			t.Fatalf("servers %q, nodes %q: the voters are %s", servers, nodes, voters)
		}
		for _, mark := range marks {
			for _, role := range roles {
				if names != "" {
					try(servers+" "+role+names[:1]+"1", nodes+" "+names[:1]+"1"+mark, names[1:])
				}
			}
		}
	}
	try("a1", "a1", "bcde")
	try("a1", "a1e", "bcde")
	try("a1 f1 g1", "a1e f1 g1", "bcd")
}

func TestView_HasRole(t *testing.T) {
	for _, c := range []struct {
		what, servers, nodes string
		want                 bool
	}{
		{"a voter, even if the others are down", "a1 b1 c1", "a1 b1! c1!", true},
		{"not added yet", "b1 c1 d1", "a1 b1 c1 d1", false},
		{"the fourth node", "-a1 b1 c1 d1", "a1 b1 c1 d1", true},
		{"the fourth node while a voter is down", "-a1 b1 c1 d1", "a1 b1! c1 d1", true},
		{"the fifth node", "-a1 b1 c1 d1 -e1", "a1 b1 c1 d1 e1", false},
		{"the fifth node while the fourth is down", "-a1 b1 c1 d1 -e1", "a1 b1 c1 d1 e1!", true},
		{"the third node with a new disk", "-a1 b1 c1", "a1 b1 c1", false},
		{"its old server still has the vote", "a0 -a1 b1 c1", "a1 b1 c1", false},
		{"the successor of a drained voter", "-a1 b1 c1 d1", "a1 b1e c1 d1", false},
	} {
		v := view{self: "a/1", servers: parseServers(c.servers), nodes: parseNodes(c.nodes), patience: time.Minute}
		if got := v.hasRole(); got != c.want {
			t.Errorf("%s: servers %q, nodes %q: got %t", c.what, c.servers, c.nodes, got)
		}
	}
}

// During an upgrade, the leader may be of a release that leaves a drained node its vote.
func TestView_HasRoleUnderAnotherRelease(t *testing.T) {
	v := view{self: "a/1", servers: parseServers("-a1 b1 c1 d1"), nodes: parseNodes("a1 b1e c1 d1"),
		patience: time.Minute}
	v.nodes[0].version, v.nodes[2].version, v.nodes[3].version = "v0.5.0", "v0.4.0", "v0.5.0"
	if !v.ledBy("c").hasRole() {
		t.Error("the node waits for a vote that the leader may never move")
	}
	if v.ledBy("d").hasRole() {
		t.Error("the node does not wait for a vote that the leader moves")
	}
}

// With real Raft servers, five voters become three, and then one. The leader is drained each time.
func TestReconcile_DrainsShrinkTheCluster(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "a", "b", "c", "d", "e")
	left := []string{"a", "b", "c", "d", "e"}
	change := func(cmd fsm.Command) {
		w.until("the change of a node", func() bool {
			out, err := w.leader().meta.Propose(t.Context(), cmd)
			return err == nil && out.Err() == nil
		})
	}
	drain := func(b *box) *box {
		left = slices.DeleteFunc(left, func(name string) bool { return name == string(b.name) })
		change(&fsm.UpdateNode{Name: b.name, State: fsm.NodeDraining})
		return b
	}
	for _, b := range []*box{drain(w.leader()), drain(w.box(left[0]))} {
		w.wantVoters(strings.Join(left, " "))
		b.kill()
	}
	change(&fsm.RemoveNode{Name: drain(w.box(left[slices.IndexFunc(left, func(name string) bool {
		return w.box(name) != w.leader()
	})])).name})
	w.wantVoters(strings.Join(left, " "))
	last := drain(w.leader())
	w.wantVoters(left[0])
	last.kill()
	w.until("the last node takes a command", func() bool {
		_, err := w.createTopic(w.box(left[0]), "alone")
		return err == nil
	})
}
