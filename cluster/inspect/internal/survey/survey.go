package survey

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Node is the part of *cluster.Node that a survey reads.
type Node interface {
	Self() vtop.NodeName
	State() *fsm.State
	RaftLeader() (vtop.NodeName, bool)
	RaftServers() []meta.RaftServer
	HealAfter() time.Duration
	LeaseTime() time.Duration
}

// Survey holds everything that was collected for one request: the metadata, and the responses from the admin
// addresses of all nodes. A different process may be listening at a node's address, for example with an emptied disk or
// with metadata from before a recovery. Only a process with the registered disk counts as the node (I12).
type Survey struct {
	Node       Node
	State      *fsm.State
	Ranges     map[vtop.NodeName]map[vtop.Range]*adminapi.LocalRange
	Stuck      map[vtop.Range]string
	RaftLeader *adminapi.Local // the Raft leader's view; nil if it did not answer
	// Locals are the responses of the registered nodes.
	Locals map[vtop.NodeName]*adminapi.Local
	// OtherProcesses describe the processes that answered instead of a node.
	OtherProcesses map[vtop.NodeName]string
	// Unstarted are the responses of the processes that cannot open their data directory, because the disk is full.
	Unstarted map[vtop.NodeName]*adminapi.Local
	// Uptimes are those of nodes that answered, and of processes that have not opened their disk yet.
	Uptimes map[vtop.NodeName]time.Duration
	// RefusedCertificates are the failed queries in which one side rejected the other's certificate.
	RefusedCertificates []adminapi.Problem
	// Unreachable are the nodes that neither responded nor refused the connection, so they may still be running.
	Unreachable map[vtop.NodeName]bool
	// reaches caches the results of ReachOf.
	reaches map[vtop.NodeName]reach
	// isolated caches the result of Isolation.
	isolated *isolation
}

// New returns a survey without any response.
func New(n Node) *Survey {
	return &Survey{Node: n, State: n.State(), Ranges: map[vtop.NodeName]map[vtop.Range]*adminapi.LocalRange{},
		Locals: map[vtop.NodeName]*adminapi.Local{}, OtherProcesses: map[vtop.NodeName]string{},
		Uptimes: map[vtop.NodeName]time.Duration{}, Unreachable: map[vtop.NodeName]bool{},
		reaches: map[vtop.NodeName]reach{}, Unstarted: map[vtop.NodeName]*adminapi.Local{}}
}

// FromAnswers combines the responses and errors of the nodes that were members in state.
func FromAnswers(n Node, state *fsm.State, locals map[vtop.NodeName]*adminapi.Local,
	errs map[vtop.NodeName]error) *Survey {
	out := New(n)
	for name, err := range errs {
		out.Unreachable[name] = !errors.Is(err, syscall.ECONNREFUSED)
	}
	for node := range state.Nodes() {
		if local := locals[node.Name]; local != nil {
			out.Add(node, vtop.Generation(state.Cluster().Generation), local)
		} else if p, ok := RefusedProblem(node.Name, errs[node.Name]); ok {
			out.RefusedCertificates = append(out.RefusedCertificates, p)
		}
	}
	return out
}

// Add records the response from the address of a node.
func (sv *Survey) Add(node *fsm.Node, generation vtop.Generation, l *adminapi.Local) {
	uptime, theirs := time.Duration(l.UptimeMS)*time.Millisecond, vtop.Generation(l.Generation)
	switch {
	case l.Node == "":
		if l.FullDisk != nil {
			sv.Unstarted[node.Name] = l
		}
		sv.Uptimes[node.Name] = uptime
		sv.OtherProcesses[node.Name] = fmt.Sprintf("started %s ago and is not serving yet: %s", phrase.Roughly(uptime),
			l.Reason)
	case l.Node != string(node.Name):
		sv.OtherProcesses[node.Name] = fmt.Sprintf("its admin address %s is in use by node %s", node.Addresses.Admin, l.Node)
	case l.StorageID == "": // every later release reports it
		sv.OtherProcesses[node.Name] = "release 0.1 is running there, and cannot join: stop it and start the new vtopd"
	case l.StorageID != node.Storage.String():
		sv.OtherProcesses[node.Name] = "vtopd is running there with an unregistered data directory"
	case theirs != generation && theirs != 0: // a node that has just started does not know its generation yet
		sv.OtherProcesses[node.Name] = fmt.Sprintf(
			"vtopd runs there with metadata of generation %s, the cluster has generation %s", theirs, generation)
	default:
		sv.Locals[node.Name], sv.Uptimes[node.Name] = l, uptime
		sv.Ranges[node.Name] = ReportedRanges(sv.State, l)
		if l.RaftLeader {
			sv.RaftLeader, sv.Stuck = l, l.Stuck.ByRange()
		}
	}
}

// StartTime is how long a node may take to start before that is reported as a problem. Most nodes need a few seconds.
const StartTime = 30 * time.Second

// starting reports whether the process of a node has just started.
func (sv *Survey) starting(name vtop.NodeName) bool {
	uptime, ok := sv.Uptimes[name]
	return ok && uptime < StartTime && sv.Unstarted[name] == nil
}

// ReportedRanges returns the replicas that a node has reported. Those that it has only summarized have no replica id
// and no offsets except their bounds, and list only the followers that do not follow.
func ReportedRanges(state *fsm.State, l *adminapi.Local) map[vtop.Range]*adminapi.LocalRange {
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
	for topic, bounds := range l.Bounds {
		id, _ := vtop.ParseUUID(topic) // an invalid id has no ranges
		for _, b := range bounds {
			if r := out[vtop.Range{Topic: id, Index: int32(b[0])}]; r != nil {
				r.LogStart, r.HighWatermark = b[1], b[2]
			}
		}
	}
	for i, r := range l.Ranges {
		if id, err := vtop.ParseUUID(r.TopicID); err == nil {
			out[vtop.Range{Topic: id, Index: r.Range}] = &l.Ranges[i]
		}
	}
	return out
}

// RefusedProblem returns a problem if a call to a node failed because one side rejected the other's
// certificate.
func RefusedProblem(node vtop.NodeName, err error) (adminapi.Problem, bool) {
	var e *adminapi.Error
	if !errors.As(err, &e) || e.Code != adminapi.CodeCertificate {
		return adminapi.Problem{}, false
	}
	return adminapi.Problem{Kind: kind.CertRefused, Subject: string(node), Node: string(node),
		Message: e.Message, Hint: e.Hint}, true
}
