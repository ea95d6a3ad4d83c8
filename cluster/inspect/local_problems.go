package inspect

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/controller"
	"github.com/vtop-log/vtop/cluster/inspect/internal/diagnosis"
	"github.com/vtop-log/vtop/cluster/internal/rollback"
	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/cluster/wallclock"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// openingGrace is how long after its start a node may take to open all its replicas.
const openingGrace = 5 * time.Second

// localProblems returns the problems that only this node sees.
func (a *Admin) localProblems(n *cluster.Node, state *fsm.State) []adminapi.Problem {
	out := append(a.CertificateProblems(time.Now()), a.connectionProblems()...)
	out = append(out, a.memoryProblems()...)
	out = append(out, backlogProblems(gateReport(n).Backlog)...)
	out = append(out, diagnosis.OtherClusterProblems(n.ForeignNodes())...)
	out = append(out, listenerProblems(n, state)...)
	out = append(out, setAsideProblems(state, n.SetAside())...)
	if doubt := n.ClockDoubt(); doubt != nil {
		out = append(out, clockProblem(doubt))
	}
	if err := n.JournalFailure(); err != nil {
		out = append(out, adminapi.Problem{
			Kind: kind.Journal, Subject: "write journal", Message: err.Error() + "; small writes may be slower",
			Hint: "check the disk of --journal-dir, or stop the node with SIGTERM and start it with a directory that works",
		})
	}
	out = append(out, compactionProblems(state, n.Engine().Compactor.Stuck())...)
	out = append(out, a.tierProblems(n, state)...)
	out = append(out, n.Importer.Problems()...)
	out = append(out, misplacedClients(n)...)
	out = append(out, n.Shares().LetterProblems(state)...)
	if groups, err := n.Groups(); err == nil {
		out = append(out, groups.Refusals().Problems(state)...)
	}
	replicas := n.Replicas()
	out = append(out, openingProblems(state, replicas, time.Since(a.began))...)
	for _, info := range replicas {
		if problem, ok := problemOf(state, info); ok {
			out = append(out, problem)
		}
	}
	return out
}

// clockProblem describes a wall clock that differs from the clocks of the Raft voters.
func clockProblem(doubt *wallclock.DiffersError) adminapi.Problem {
	p := adminapi.Problem{
		Kind: kind.Clock, Subject: "clock",
		Message: doubt.Error() + ": time-based retention of records and committed offsets is suspended on this node",
		Hint: "check the time synchronisation of the node (timedatectl, chronyc tracking); retention resumes once " +
			"the clocks agree",
	}
	if doubt.Set != 0 {
		p.Hint += fmt.Sprintf("; if the new time is right, restart vtopd, or wait %s", phrase.Roughly(doubt.Left))
	}
	return p
}

// compactionProblems describes the ranges whose compaction keeps failing on this node.
func compactionProblems(state *fsm.State, stuck map[vtop.Range]error) (out []adminapi.Problem) {
	for r, err := range stuck {
		out = append(out, adminapi.Problem{Kind: kind.CompactionStuck, Subject: state.RangeName(r),
			Message: "compaction keeps failing: " + err.Error(),
			Hint: "it is retried automatically, and the replica grows meanwhile; check the free space and the logs of " +
				"the range's nodes"})
	}
	slices.SortFunc(out, func(a, b adminapi.Problem) int { return strings.Compare(a.Subject, b.Subject) })
	return out
}

// openingProblems returns one problem for all replicas that are still not open (I12).
func openingProblems(state *fsm.State, replicas []storage.ReplicaInfo, uptime time.Duration) []adminapi.Problem {
	var opening []vtop.Range
	for _, info := range replicas {
		if info.State == storage.StateOpening {
			opening = append(opening, info.Range)
		}
	}
	if len(opening) == 0 || uptime < openingGrace {
		return nil
	}
	return []adminapi.Problem{{
		Kind: kind.Opening, Subject: phrase.Counted(len(opening), "replica"),
		Message: "still opening since the node started; the first is " + state.RangeName(opening[0]),
		Hint:    "a replica cannot vote until it is open. If the number does not fall, check the disk and the kernel log",
	}}
}

// problemOf returns the problem of a replica that cannot serve some or all of its records.
func problemOf(state *fsm.State, info storage.ReplicaInfo) (adminapi.Problem, bool) {
	problem := adminapi.Problem{Message: info.Reason}
	switch info.State {
	case storage.StateQuarantined:
		problem.Kind = kind.Quarantined
		problem.Hint = "the replica was not modified and serves nothing: keep its directory, and compare it with " +
			"the other replicas. If the range has no majority without it, see vtopctl range recover --help"
	case storage.StateHoles:
		problem.Kind = kind.Damaged
		problem.Hint = "the replica keeps its vote, but does not serve that segment until a repair has copied it " +
			"from another replica. If all replicas are damaged, restore the file from a backup and run vtopctl scrub"
	case storage.StateFailed:
		problem.Kind = kind.Failed
		problem.Hint = "the replica is reopened automatically with backoff, and then catches up; check the disk " +
			"and the kernel log of its node"
	default:
		return adminapi.Problem{}, false
	}
	problem.Subject = state.RangeName(info.Range)
	return problem, true
}

func localGossipFault(f meta.GossipFault) adminapi.LocalGossipFault {
	return adminapi.LocalGossipFault{Node: string(f.Node), Address: f.Address, UDP: f.UDP, TCP: f.TCP, Reason: f.Reason}
}

func localBalancing(b controller.Balancing) *adminapi.LocalBalancing {
	out := &adminapi.LocalBalancing{Blocked: b.Blocked, NextMS: b.Next.Milliseconds(), Retrying: b.Retrying,
		HomeAfterMS: b.HomeAfter.Milliseconds(), SettlingMS: map[string]int64{}}
	for node, left := range b.Settling {
		out.SettlingMS[string(node)] = left.Milliseconds()
	}
	return out
}

// setAsideProblems describes the committed data that the cluster has lost, and that this node has kept.
func setAsideProblems(state *fsm.State, files []rollback.Kept) (out []adminapi.Problem) {
	const cause = ", probably because a majority ran on old copies of its disks"
	for _, f := range files {
		p := adminapi.Problem{Kind: kind.SetAside, Subject: "metadata",
			Message: fmt.Sprintf("the cluster has lost the committed Raft entries %d to %d%s", f.First, f.Last, cause),
			Hint: fmt.Sprintf("%s on that node lists them: repeat the changes of topics, users and ACLs, then delete "+
				"the file", f.Path)}
		if f.Range != (vtop.Range{}) {
			p.Subject = state.RangeName(f.Range)
			p.Message = fmt.Sprintf("the cluster has lost acknowledged records%s; offsets %d to %d were set aside", cause,
				f.First, f.Last)
			p.Hint = fmt.Sprintf("on that node, 'vtopctl segment export %s' prints them for 'vtopctl topic produce'; "+
				"then delete the file", f.Path)
		}
		out = append(out, p)
	}
	return out
}
