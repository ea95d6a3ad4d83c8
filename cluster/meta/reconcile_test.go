package meta

import (
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
)

// servers parses "a1 b1 -c1": Raft servers with name and number of the server; a minus means without a vote.
func parseServers(text string) (out []raft.Server) {
	for _, f := range strings.Fields(text) {
		suffrage := raft.Voter
		if strings.HasPrefix(f, "-") {
			suffrage, f = raft.Nonvoter, f[1:]
		}
		out = append(out, raft.Server{Suffrage: suffrage, ID: raft.ServerID(f[:1] + "/" + f[1:]),
			Address: raft.ServerAddress(f[:1] + ":1")})
	}
	return out
}

// nodes parses "a1 b1! c2+ d1x e1>": registered nodes. They are alive and steady, except for '!' dead, '?' alive
// but not steady, 'x' removed, '+' dead for longer than the patience, 'r' dead and being replaced by a repair,
// 'R' alive and being replaced, '>' at another address, 'd' draining, 'e' draining and empty.
func parseNodes(text string) (out []nodeView) {
	for _, f := range strings.Fields(text) {
		n := nodeView{name: vtop.NodeName(f[:1]), server: raft.ServerID(f[:1] + "/" + f[1:2]), addr: f[:1] + ":1",
			answers: true, steady: true}
		for _, mark := range f[2:] {
			switch mark {
			case '!':
				n.answers, n.steady = false, false
			case '?':
				n.steady = false
			case 'x':
				n.gone = true
			case '+':
				n.answers, n.steady, n.away = false, false, time.Hour
			case 'r':
				n.answers, n.steady, n.replaced = false, false, true
			case 'R':
				n.replaced = true
			case 'd', 'e':
				n.draining, n.drained = true, mark == 'e'
			case '>':
				n.addr = f[:1] + ":2"
			}
		}
		out = append(out, n)
	}
	return out
}

func TestView_Decide(t *testing.T) {
	for _, c := range []struct{ what, servers, nodes, want string }{
		{"nothing to do", "a1 b1 c1", "a1 b1 c1", "none "},
		{"a registered node is added without a vote", "a1 b1 c1", "a1 b1 c1 d1", "add as non-voter d/1"},
		{"a dead node is not added", "a1 b1 c1", "a1 b1 c1 d1!", "none "},
		{"four nodes have three votes", "a1 b1 c1 -d1", "a1 b1 c1 d1", "none "},
		{"five nodes have five", "a1 b1 c1 -d1 -e1", "a1 b1 c1 d1 e1", "make a voter d/1"},
		{"on the way from three to five", "a1 b1 c1 d1 -e1", "a1 b1 c1 d1 e1", "make a voter e/1"},
		{"six nodes have five", "a1 b1 c1 d1 e1 -f1", "a1 b1 c1 d1 e1 f1", "none "},
		{"one voter stays alone if there are two nodes", "a1 -b1", "a1 b1", "none "},
		{"one voter becomes three", "a1 -b1 -c1", "a1 b1 c1", "make a voter b/1"},
		{"not before they have caught up", "a1 -b1 -c1", "a1 b1? c1", "none "},
		{"a new raft server replaces the old", "a1 b1 c1", "a1 b1 c2", "remove c/1"},
		{"and is added", "a1 b1", "a1 b1 c2", "add as non-voter c/2"},
		{"and gets the vote", "a1 b1 -c2", "a1 b1 c2", "make a voter c/2"},
		{"not if the others are no majority, but the new one is added", "a1 b1 c1", "a1 b1! c2", "add as non-voter c/2"},
		{"and then it waits", "a1 b1 c1 -c2", "a1 b1! c2", "none "},
		{"a non-voter is replaced in any case", "a1 b1 c1 -d1", "a1 b1! c1! d2", "remove d/1"},
		{"a removed node loses its server", "a1 b1 c1 -d1", "a1 b1 c1x d1", "remove c/1"},
		{"and its vote goes to another", "a1 b1 -d1", "a1 b1 c1x d1", "make a voter d/1"},
		{"the leader never removes itself", "a1 b1 c1", "a1x b1 c1", "none "},
		{"a founder that has not registered yet stays", "a1 b1 c1", "a1 b1", "none "},
		{"a voter that is away for long, without a replacement", "a1 b1 c1", "a1 b1 c1+", "none "},
		{"a voter that is away for long gets a replacement", "a1 b1 c1 -d1", "a1 b1 c1+ d1", "make a voter d/1"},
		{"and only then loses its vote", "a1 b1 c1 d1", "a1 b1 c1+ d1", "demote to non-voter c/1"},
		{"immediately if a repair replaces it", "a1 b1 c1 -d1", "a1 b1 c1r d1", "make a voter d/1"},
		{"not while it is alive", "a1 b1 c1 -d1", "a1 b1 c1R d1", "none "},
		{"and not if the live voters would lose the majority", "a1 b1 c1 -d1", "a1 b1! c1r d1", "none "},
		{"not for a short absence", "a1 b1 c1 -d1", "a1 b1 c1! d1", "none "},
		{"not below a majority of the living (H6)", "a1 b1 c1 d1 e1 -f1", "a1 b1+ c1+ d1+ e1 f1", "none "},
		{"two away of five, one after the other", "a1 b1 c1 d1 e1 -f1", "a1 b1+ c1+ d1 e1 f1", "make a voter f/1"},
		{"the first of the two", "a1 b1 c1 d1 e1 f1", "a1 b1+ c1+ d1 e1 f1", "demote to non-voter b/1"},
		{"six voters become five even if all are back", "a1 b1 c1 d1 e1 f1", "a1 b1 c1 d1 e1 f1", "demote to non-voter b/1"},
		{"addresses are looked up, not changed", "a1 b1 c1 -d1", "a1 b1> c1 d1>", "none "},
	} {
		v := view{self: "a/1", servers: parseServers(c.servers), nodes: parseNodes(c.nodes), patience: time.Minute}
		got := v.decide()
		if s := got.kind.String() + " " + string(got.server); s != c.want {
			t.Errorf("%s: servers %q, nodes %q: %q, want %q", c.what, c.servers, c.nodes, s, c.want)
		}
	}
}

// From any state, the changes end. They never cost the live voters their majority, and never take the vote of the
// leader. Moving a vote never leaves two voters, because then one lost disk would end the quorum for good.
func TestView_DecideConverges(t *testing.T) {
	marks := []string{"1", "1!", "1?", "1x", "1+", "1r", "2", "1>"}
	roles := []string{"", "1", "-1"}
	names := "bcde"
	total := 1
	for range names {
		total *= len(marks) * len(roles)
	}
	for code := 0; code < total; code += 7 {
		servers, nodes, rest := "a1", "a1", code
		for _, n := range names {
			role, mark := roles[rest%len(roles)], marks[rest/len(roles)%len(marks)]
			rest /= len(roles) * len(marks)
			if role != "" {
				servers += " " + strings.Replace(role, "1", string(n)+"1", 1)
			}
			nodes += " " + string(n) + mark
		}
		v := view{self: "a/1", servers: parseServers(servers), nodes: parseNodes(nodes), patience: time.Minute}
		steps := 0
		for c := v.decide(); c.kind != noChange; c = v.decide() {
			if steps++; steps > 40 {
				t.Fatalf("servers %q, nodes %q: no end, last %s %s", servers, nodes, c.kind, c.server)
			}
			before := liveVoters(v)
			quorumBefore := before >= len(raftdb.VotersOf(v.servers))/2+1
			v.servers = applyChange(v.servers, c)
			if _, ok := serverOf(v.servers, "a/1"); !ok {
				t.Fatalf("servers %q, nodes %q: the leader is removed", servers, nodes)
			}
			if c.kind == demoteVoter && len(raftdb.VotersOf(v.servers)) < 3 {
				t.Fatalf("servers %q, nodes %q: demoting %s leaves fewer than three voters", servers, nodes, c.server)
			}
			if quorumBefore && liveVoters(v) < len(raftdb.VotersOf(v.servers))/2+1 {
				t.Fatalf("servers %q, nodes %q: %s %s leaves %d of %d voters alive", servers, nodes, c.kind, c.server,
					liveVoters(v), len(raftdb.VotersOf(v.servers)))
			}
		}
		if len(raftdb.VotersOf(v.servers)) > maxVoters {
			t.Fatalf("servers %q, nodes %q: %d voters", servers, nodes, len(raftdb.VotersOf(v.servers)))
		}
	}
}

func liveVoters(v view) (n int) {
	for _, s := range raftdb.VotersOf(v.servers) {
		if v.answers(s.ID) {
			n++
		}
	}
	return n
}

func serverOf(servers []raft.Server, id raft.ServerID) (int, bool) {
	for i, s := range servers {
		if s.ID == id {
			return i, true
		}
	}
	return 0, false
}

// applyChange applies a change like Raft.
func applyChange(servers []raft.Server, c change) []raft.Server {
	out := append([]raft.Server(nil), servers...)
	i, known := serverOf(out, c.server)
	switch c.kind {
	case removeServer:
		return append(out[:i], out[i+1:]...)
	case demoteVoter:
		out[i].Suffrage = raft.Nonvoter
		return out
	}
	suffrage := raft.Nonvoter
	if c.kind == addVoter {
		suffrage = raft.Voter
	}
	if !known {
		return append(out, raft.Server{Suffrage: suffrage, ID: c.server, Address: c.addr})
	}
	out[i].Address = c.addr
	if c.kind == addVoter {
		out[i].Suffrage = raft.Voter
	}
	return out
}
