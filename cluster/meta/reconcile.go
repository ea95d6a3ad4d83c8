package meta

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/votes"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftnode"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/loglimit"
	"github.com/vtop-log/vtop/wait"
)

const (
	changeTimeout = 5 * time.Second
	// steadyChecks is how many checks in a row a node must answer and be caught up before it gets a vote.
	steadyChecks = 2
	// voteAway is how long a voter may be unreachable before its vote moves to another node, if that is less than
	// Config.HealAfter. A restart takes less. Moving a vote is cheap, because it takes two log entries and copies
	// no data. As long as a dead node has the vote, the next failure can stop the metadata. A node that returns
	// gets a vote when one is free.
	voteAway = 10 * time.Second
)

// view is what the leader knows when it decides about a change of the Raft configuration.
type view struct {
	self    raft.ServerID
	servers []raft.Server
	nodes   []nodeView
	// patience is how long a voter may be unreachable before its vote moves.
	patience time.Duration
}

// nodeView is one registered node.
type nodeView struct {
	name   vtop.NodeName
	server raft.ServerID
	addr   string
	gone   bool
	// version is that of the node's build.
	version string
	// draining: the node gets no vote. drained: it also has no replica left, and gives up its vote.
	draining, drained bool
	// answers: the node answers, and has this server id.
	answers bool
	// steady: the node answered and was caught up at several checks in a row.
	steady bool
	// away is how long the node has not answered.
	away time.Duration
	// replaced: a repair has been replacing the node since it became unreachable.
	replaced bool
}

type changeKind uint8

const (
	noChange changeKind = iota
	removeServer
	addNonvoter
	addVoter
	demoteVoter
	// resign transfers the leadership, so that the next leader can demote this server.
	resign
)

func (k changeKind) String() string {
	return [...]string{"none", "remove", "add as non-voter", "make a voter", "demote to non-voter", "resign"}[k]
}

// change is a change of the Raft configuration, with its reason.
type change struct {
	kind   changeKind
	server raft.ServerID
	addr   raft.ServerAddress
	reason string
}

// decide returns the next change, at most one. First it removes servers of nodes that are not members any more,
// then it adds missing servers, then it moves votes.
//
// It never changes the address of a server in the configuration. Addresses are looked up by server id
// (ServerAddr), and Raft's replication would read the field while the change writes it.
func (v view) decide() change {
	for _, rule := range []func() change{
		v.stale, v.missing, v.longGone, v.drained, v.surplus, v.promotion, v.thirdVoter,
	} {
		if c := rule(); c.kind != noChange {
			return c
		}
	}
	return change{}
}

func (v view) node(id raft.ServerID) (nodeView, bool) {
	i := slices.IndexFunc(v.nodes, func(n nodeView) bool { return n.server == id })
	if i < 0 {
		return nodeView{}, false
	}
	return v.nodes[i], true
}

func (v view) byName(name vtop.NodeName) (nodeView, bool) {
	i := slices.IndexFunc(v.nodes, func(n nodeView) bool { return n.name == name })
	if i < 0 {
		return nodeView{}, false
	}
	return v.nodes[i], true
}

func (v view) answers(id raft.ServerID) bool {
	n, ok := v.node(id)
	return id == v.self || ok && n.answers
}

// mayLose reports whether the vote of s may be removed. The remaining live voters must be a majority of both the
// remaining and the present voters.
func (v view) mayLose(s raft.Server) bool {
	if s.ID == v.self {
		return false
	}
	if s.Suffrage != raft.Voter {
		return true
	}
	voters, live := raftdb.VotersOf(v.servers), 0
	for _, o := range voters {
		if o.ID != s.ID && v.answers(o.ID) {
			live++
		}
	}
	return live >= (len(voters)-1)/2+1 && live >= len(voters)/2+1
}

// stale finds servers whose node was removed, or has a newer server id because it lost its raft.db. A server
// whose node never registered belongs to a founder that has not started yet, and is kept.
func (v view) stale() change {
	for _, s := range v.servers {
		owner, known := v.byName(raftdb.ServerName(s.ID))
		if !known || owner.server == s.ID && !owner.gone || !v.mayLose(s) {
			continue
		}
		reason := "the node was removed"
		if !owner.gone {
			reason = fmt.Sprintf("the node returned as raft server %q", owner.server)
		}
		return change{removeServer, s.ID, "", reason}
	}
	return change{}
}

// missing finds registered nodes that are not in the Raft configuration.
func (v view) missing() change {
	for _, n := range v.nodes {
		if n.gone || n.server == "" || !n.answers {
			continue
		}
		if !slices.ContainsFunc(v.servers, func(s raft.Server) bool { return s.ID == n.server }) {
			return change{addNonvoter, n.server, raftdb.ServerAddress(n.server, n.addr), "the node registered"}
		}
	}
	return change{}
}

// longGone moves the vote of a node that has been unreachable for too long. Another node gets a vote first, which
// makes the number of voters even, and then the old voter loses its own. The other order would leave two of three
// voters in between, and if one of those lost its disk, the third could not restore the quorum by returning.
func (v view) longGone() change {
	voters, ready := raftdb.VotersOf(v.servers), v.ready()
	for _, s := range voters {
		switch why := v.overdue(s.ID); {
		case why == "" || !v.mayLose(s):
		case len(voters)%2 == 0:
			return change{demoteVoter, s.ID, "", "the node " + why + ", and enough other nodes vote"}
		case len(ready) > 0:
			return change{addVoter, ready[0].ID, ready[0].Address, fmt.Sprintf("node %s %s", raftdb.ServerName(s.ID), why)}
		}
	}
	return change{}
}

// overdue returns why the vote of a server should move, or "".
func (v view) overdue(id raft.ServerID) string {
	switch n, ok := v.node(id); {
	case !ok || n.answers:
		return ""
	case n.away >= v.patience:
		return fmt.Sprintf("has not answered for %s", n.away.Round(time.Second))
	case n.replaced:
		return "does not answer while a repair is replacing it"
	}
	return ""
}

// surplus demotes a sixth voter. There is one if a node returned while its vote was being moved.
func (v view) surplus() change {
	voters := raftdb.VotersOf(v.servers)
	if i := slices.IndexFunc(voters, v.mayLose); i >= 0 && len(voters) > maxVoters {
		return change{demoteVoter, voters[i].ID, "", fmt.Sprintf("there are more than %d voters", maxVoters)}
	}
	return change{}
}

// couldVote reports whether s, the server of this node, is a non-voter that is fit to vote.
func (n nodeView) couldVote(s raft.Server) bool {
	return s.Suffrage != raft.Voter && n.answers && n.steady && !n.gone
}

// ready returns the non-voters that could vote and are not draining, sorted by server id.
func (v view) ready() (out []raft.Server) {
	for _, s := range v.servers {
		if n, _ := v.node(s.ID); n.couldVote(s) && !n.draining {
			out = append(out, s)
		}
	}
	slices.SortFunc(out, func(a, b raft.Server) int { return strings.Compare(string(a.ID), string(b.ID)) })
	return out
}

// promotion gives a vote to a node that has caught up. The target is an odd number of at most five voters.
func (v view) promotion() change {
	ready, voters := v.ready(), len(raftdb.VotersOf(v.servers))
	target := min(voters+len(ready), maxVoters)
	if target%2 == 0 {
		target--
	}
	if voters >= target || len(ready) == 0 {
		return change{}
	}
	return change{addVoter, ready[0].ID, ready[0].Address,
		fmt.Sprintf("the node has caught up, and there are only %d of %d voters", voters, target)}
}

// leaderChecks has the results of earlier checks. Only reconcileLoop uses it, and each term starts with a new one.
type leaderChecks struct {
	term   uint64
	steady map[raft.ServerID]int
	since  map[vtop.NodeName]absence
	// claims is when a claimant was first found not to answer, by its data directory.
	claims map[vtop.StorageID]time.Time
	// lastCopies logs why a claimant is not admitted yet.
	lastCopies *loglimit.Repeats
	health     map[raft.ServerID]raftnode.ServerStatus
	// applied is the index that this node had applied at the last check. A node that has reached it by now keeps
	// up.
	applied uint64
}

// reconcileLoop adapts the Raft configuration to the registered nodes while this node is the leader.
func (m *Meta) reconcileLoop(s *raftnode.Node) {
	var w leaderChecks
	for {
		select {
		case <-m.ctx.Done():
			return
		case <-time.After(wait.UntilTick(m.cfg.ReconcileEvery)):
		case <-m.reconcileNow:
		}
		term, ok := m.LeadingTerm()
		if !ok {
			w = leaderChecks{}
			continue
		}
		if w.term != term {
			w = leaderChecks{term: term, steady: map[raft.ServerID]int{}, since: map[vtop.NodeName]absence{},
				claims:     map[vtop.StorageID]time.Time{},
				lastCopies: loglimit.NewRepeats(m.log)}
		}
		for last := noChange; m.ctx.Err() == nil; {
			// probeNodes is slow if a node does not answer. Skip it between adding a new voter and demoting the old one.
			if last != addVoter {
				m.probeNodes(s, &w)
			}
			if last = m.reconcile(s, &w); last == noChange {
				break
			}
		}
	}
}

// reconcile makes at most one change, and returns its kind.
func (m *Meta) reconcile(s *raftnode.Node, w *leaderChecks) changeKind {
	servers := s.Servers()
	v := m.view(w, servers)
	m.admission.decideClaims(w)
	c := v.decide()
	if c.kind == noChange || !m.IsLeader() {
		return noChange
	}
	ctx, cancel := context.WithTimeout(m.ctx, changeTimeout)
	defer cancel()
	if c.kind == resign {
		if err := s.TransferLeadership(ctx); err != nil {
			m.log.Warn("this node is drained, but transferring the Raft leadership failed", "error", err)
		}
		return noChange
	}
	err := raftnode.Await(ctx, func() error { return c.apply(s, servers) })
	if err != nil {
		m.log.Warn("failed to change the Raft configuration", "change", c.kind.String(), "server", string(c.server),
			"error", err)
		return noChange
	}
	m.log.Info("Raft configuration changed", "change", c.kind.String(), "server", string(c.server), "address",
		string(c.addr), "reason", c.reason)
	return c.kind
}

// apply proposes the change and waits for it. It fails if the configuration does not consist of servers any more.
func (c change) apply(s *raftnode.Node, servers []raft.Server) error {
	index, err := s.ConfigurationIndex(servers)
	if err != nil {
		return err
	}
	return s.Result(c.propose(s.Raft, index))
}

// propose passes the change to Raft, which refuses it unless the latest configuration is the one at index.
func (c change) propose(r *raft.Raft, index uint64) raft.Future {
	switch c.kind {
	case removeServer:
		return r.RemoveServer(c.server, index, changeTimeout)
	case addNonvoter:
		return r.AddNonvoter(c.server, c.addr, index, changeTimeout)
	case addVoter:
		return r.AddVoter(c.server, c.addr, index, changeTimeout)
	default:
		return r.DemoteVoter(c.server, index, changeTimeout)
	}
}

// probeNodes asks every registered node for the status of its Raft server. It leaves the address of a removed node to
// other clusters, unless --join still has it: an empty node there then learns where this cluster is.
func (m *Meta) probeNodes(s *raftnode.Node, w *leaderChecks) {
	nodes := slices.DeleteFunc(slices.Collect(m.machine.State().Nodes()), func(n *fsm.Node) bool {
		return n.State == fsm.NodeGone && !m.isMember(raft.ServerID(n.RaftID)) &&
			!slices.Contains(m.cfg.Join, n.Addresses.Peer)
	})
	results := make([]raftnode.ServerStatus, len(nodes))
	parallel.ForPeers(len(nodes), func(i int) { results[i] = s.Probe(m.ctx, raft.ServerID(nodes[i].RaftID)) })
	w.health = map[raft.ServerID]raftnode.ServerStatus{}
	for i, n := range nodes {
		w.health[raft.ServerID(n.RaftID)] = results[i]
	}
	before := w.applied
	w.applied = m.machine.Applied()
	for id, h := range w.health {
		if h.Answers && before > 0 && h.Applied >= before {
			w.steady[id]++
		} else {
			delete(w.steady, id)
		}
	}
}

// registeredView returns what the metadata says about a node.
func registeredView(st *fsm.State, n *fsm.Node) nodeView {
	return nodeView{
		name: n.Name, server: raft.ServerID(n.RaftID), addr: n.Addresses.Peer, gone: n.State == fsm.NodeGone,
		draining: n.State == fsm.NodeDraining, drained: votes.Drained(st, n), version: n.Version,
	}
}

func (m *Meta) view(w *leaderChecks, servers []raft.Server) view {
	v := view{self: m.db().ServerID, servers: servers, patience: min(m.cfg.HealAfter, voteAway)}
	now, st := time.Now(), m.machine.State()
	for n := range st.Nodes() {
		id, nv := raft.ServerID(n.RaftID), registeredView(st, n)
		nv.answers, nv.steady = w.health[id].Answers, w.steady[id] >= steadyChecks
		if nv.answers && w.health[id].Storage == n.Storage {
			delete(w.since, n.Name)
		} else if _, missed := w.since[n.Name]; !missed {
			w.since[n.Name] = newAbsence(st, n.Name, now)
		}
		if !nv.answers {
			nv.away = now.Sub(w.since[n.Name].at)
			nv.replaced = w.since[n.Name].replaced(st, n.Name)
		}
		v.nodes = append(v.nodes, nv)
	}
	return v
}
