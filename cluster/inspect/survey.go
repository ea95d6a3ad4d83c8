package inspect

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	// askTimeout limits queries to other nodes. A node that does not respond in time is shown as unknown.
	askTimeout = time.Second
	// A survey may take longer for each range of the cluster, so that a large response is not taken for a dead node
	// (I12): detailTime with details of ranges, and summaryTime without.
	detailTime  = 200 * time.Microsecond
	summaryTime = 40 * time.Microsecond
	// startTime is how long a node may take to start before that is reported as a problem. Most nodes need a few
	// seconds.
	startTime = 30 * time.Second
)

// picture holds everything that was collected for one request: the metadata, and the responses from the admin
// addresses of all nodes. A different process may be listening at a node's address, for example with an emptied disk or
// with metadata from before a recovery. Only a process with the registered disk counts as the node (I12).
type picture struct {
	node       operable
	state      *fsm.State
	dryRun     bool
	ranges     map[vtop.NodeName]map[vtop.Range]*adminapi.LocalRange
	stuck      map[vtop.Range]string
	raftLeader *adminapi.Local // the Raft leader's view; nil if it did not answer
	// locals are the responses of the registered nodes.
	locals map[vtop.NodeName]*adminapi.Local
	// others describe the processes that answered instead of a node.
	others map[vtop.NodeName]string
	// unstarted are the responses of the processes that cannot open their data directory, because the disk is full.
	unstarted map[vtop.NodeName]*adminapi.Local
	// uptimes are those of nodes that answered, and of processes that have not opened their disk yet.
	uptimes map[vtop.NodeName]time.Duration
	// refusals are the failed queries in which one side rejected the other's certificate.
	refusals []adminapi.Problem
	// unreachable are the nodes that neither responded nor refused the connection, so they may still be running.
	unreachable map[vtop.NodeName]bool
	// reaches caches the results of picture.reachOf.
	reaches map[vtop.NodeName]reach
	// isolated caches the result of picture.isolation.
	isolated *isolation
}

func newPicture(n operable) *picture {
	return &picture{node: n, state: n.State(), ranges: map[vtop.NodeName]map[vtop.Range]*adminapi.LocalRange{},
		locals: map[vtop.NodeName]*adminapi.Local{}, others: map[vtop.NodeName]string{},
		uptimes: map[vtop.NodeName]time.Duration{}, unreachable: map[vtop.NodeName]bool{},
		reaches: map[vtop.NodeName]reach{}, unstarted: map[vtop.NodeName]*adminapi.Local{}}
}

// look queries every node that has not been removed for its local state.
func (a *Admin) look(ctx context.Context, n operable, req adminapi.LocalRequest) *picture {
	state, perRange := n.State(), summaryTime
	if req.Topics != "" {
		perRange = detailTime
	}
	limit := askTimeout + perRange*time.Duration(state.RangeCount())
	locals, errs := callNodes(ctx, a, members(state), limit, adminapi.GetLocal, a.local, req)
	out := newPicture(n)
	for name, err := range errs {
		// An adminapi.Error keeps only the text of the network error.
		out.unreachable[name] = !strings.Contains(err.Error(), syscall.ECONNREFUSED.Error())
	}
	for node := range state.Nodes() {
		if local := locals[node.Name]; local != nil {
			out.add(node, vtop.Generation(state.Cluster().Generation), local)
		} else if p, ok := refusedProblem(node.Name, errs[node.Name]); ok {
			out.refusals = append(out.refusals, p)
		}
	}
	return out
}

// add records the response from the address of a node.
func (p *picture) add(node *fsm.Node, generation vtop.Generation, l *adminapi.Local) {
	uptime, theirs := time.Duration(l.UptimeMS)*time.Millisecond, vtop.Generation(l.Generation)
	switch {
	case l.Node == "":
		if l.FullDisk != nil {
			p.unstarted[node.Name] = l
		}
		p.uptimes[node.Name] = uptime
		p.others[node.Name] = fmt.Sprintf("started %s ago and is not serving yet: %s", roughly(uptime), l.Reason)
	case l.Node != string(node.Name):
		p.others[node.Name] = fmt.Sprintf("its admin address %s is in use by node %s", node.Addresses.Admin, l.Node)
	case l.StorageID == "": // every later release reports it
		p.others[node.Name] = "release 991e954 is running there, and cannot join: stop it and start the new vtopd"
	case l.StorageID != node.Storage.String():
		p.others[node.Name] = "vtopd is running there with an unregistered data directory"
	case theirs != generation && theirs != 0: // a node that has just started does not know its generation yet
		p.others[node.Name] = fmt.Sprintf("vtopd runs there with metadata of generation %s, the cluster has generation %s",
			theirs, generation)
	default:
		p.locals[node.Name], p.uptimes[node.Name] = l, uptime
		p.ranges[node.Name] = reportedRanges(p.state, l)
		if l.RaftLeader {
			p.raftLeader, p.stuck = l, l.Stuck.ByRange()
		}
	}
}

// starting reports whether the process of a node has just started.
func (p *picture) starting(name vtop.NodeName) bool {
	uptime, ok := p.uptimes[name]
	return ok && uptime < startTime && p.unstarted[name] == nil
}

// reportedRanges returns the replicas that a node has reported. Those that it has only summarized have no offsets and
// no replica id, and list only the followers that do not follow.
func reportedRanges(state *fsm.State, l *adminapi.Local) map[vtop.Range]*adminapi.LocalRange {
	out := map[vtop.Range]*adminapi.LocalRange{}
	for id, lease := range l.Leases.ByRange() {
		out[id] = &adminapi.LocalRange{Role: lease.Role, Epoch: lease.Epoch, TimeLeftMS: lease.TimeLeftMS}
		add := func(nodes, reason string) {
			for node := range strings.Lines(nodes) {
				if r, ok := state.Range(id); ok {
					voter, _ := r.VoterOn(vtop.NodeName(strings.TrimSuffix(node, "\n")))
					out[id].Followers = append(out[id].Followers, adminapi.LocalReplica{ReplicaID: uint64(voter.ID), Reason: reason})
				}
			}
		}
		add(lease.NotFollowing, "does not follow")
		add(lease.Connecting, "")
	}
	for i, r := range l.Ranges {
		if id, err := vtop.ParseUUID(r.TopicID); err == nil {
			out[vtop.Range{Topic: id, Index: r.Range}] = &l.Ranges[i]
		}
	}
	return out
}

// topicList returns LocalRequest.Topics for a set of topics.
func topicList(state *fsm.State, ids map[vtop.TopicID]bool) string {
	if len(ids) > 20 { // the names must fit in a URL
		return adminapi.AllTopics
	}
	var names []string
	for id := range ids {
		if t, ok := state.Topic(id); ok {
			names = append(names, t.Name)
		}
	}
	return strings.Join(names, ",")
}

// answers returns a replica's report on itself, or nil if its node did not respond or has a different replica.
func (p *picture) answers(r *fsm.Range, rep fsm.Replica) *adminapi.LocalRange {
	if own := p.ranges[rep.Node][r.ID]; own != nil && own.ReplicaID == uint64(rep.ID) {
		return own
	}
	return nil
}

// whyUnusable returns a reason if the node reports its replica as failed, lost, quarantined, or idle while the
// range has a leader. Otherwise it returns "". For damaged segments, see damage.
func (p *picture) whyUnusable(node vtop.NodeName, r *fsm.Range) string {
	if problem, ok := p.problem(node, r, kindQuarantined, kindFailed); ok {
		return fmt.Sprintf("%s: %s", problem.Kind, problem.Message)
	}
	own, leader := p.ranges[node][r.ID], p.leader(r)
	if own == nil {
		return ""
	}
	idle := own.Role == "idle" && leader != nil && leader.Role == "leading"
	if !idle && own.Role != "failed" && own.Role != "lost" {
		return ""
	}
	return fmt.Sprintf("it is %s: %s", own.Role, cmp.Or(own.Reason, "its node gives no reason"))
}

// damage describes the damaged segments of the node's replica, or returns "" if no damage is known.
func (p *picture) damage(node vtop.NodeName, r *fsm.Range) string {
	problem, _ := p.problem(node, r, kindDamaged)
	return problem.Message
}

// problem returns the first problem of the given kinds that a node reports for its replica of a range.
func (p *picture) problem(node vtop.NodeName, r *fsm.Range, kinds ...string) (adminapi.Problem, bool) {
	local := p.locals[node]
	if local == nil {
		return adminapi.Problem{}, false
	}
	name := p.state.RangeName(r.ID)
	for _, problem := range local.Problems {
		if problem.Subject == name && slices.Contains(kinds, problem.Kind) {
			return problem, true
		}
	}
	return adminapi.Problem{}, false
}
