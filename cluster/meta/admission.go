package meta

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/vtop-log/vtop/cluster/meta/internal/raftnode"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
)

// admission answers one question: is this disk who it claims to be (I10)? It asks that about this node's disk, and
// about the disks of the nodes that call. These are all checks, in the order in which a starting node meets them.
//
// Before Raft starts, the node examines its own disk (Open, then checkDisk):
//
//  1. No earlier start and no operator has marked the disk as an old copy (admission_claims.go).
//  2. Raft's files are intact (openRaftDir).
//  3. The data directory and the state directory belong to one cluster (checkDirectories).
//  4. The disk is not a copy of one that is in use, and has no such mark (admission_copies.go).
//  5. Its Raft log has the history of the others (admission_fork.go).
//  6. It is not old: no other node has seen a later start, entry or term of it (admission_disk.go).
//
// A node that fails check 3 exits, and one that fails check 4 is refused until an operator acts. After the others it
// continues as a new Raft server (admission_rebuild.go). The results of checks 4 to 6 are stored as marks. The
// evidence for check 6 is in knownPeers.
//
// Then the node asks to be registered (admission_register.go), and the Raft leader examines it (admission_join.go):
//
//  7. The request names the caller, its own Raft server, and this cluster.
//  8. Its build can read the cluster's log (refuseIfTooOld, refuseOldJoiner).
//  9. Its disk is not a copy of one that is in use (copyOf).
//  10. It is not an earlier start than the registered one (examineJoiner).
//  11. Its name is free or belongs to this disk. Otherwise it claims the name, and gets it when the owner has been away
//     for long enough (admission_claims.go).
//
// Checks 10 and 11 take effect in fsm.RegisterNode. The leader adds the facts that only a call can find out.
//
// While Raft runs:
//
//  12. A Raft connection from an earlier start of a registered disk is closed (superseded).
//
// Other code enforces these results, and makes no decision about a disk:
//
//   - The peer port serves only the registered data directory of a node (member in cluster/peerport.go).
//   - A connection for another cluster, generation or Raft server is refused (transport/hello.go and self.go). A
//     node that learns from this that its cluster was recovered without it exits (generation.go).
//   - A new Raft server does not vote before a leader has added it (package raftnode).
type admission struct {
	*process
	addrs  *addresses
	leader raftLeader

	// restored is the reason why the disk is an old copy; nil if it is not.
	restored atomic.Pointer[string]
	// hadState: this start runs Raft with state that was already on the disk. Only the run loop uses it.
	hadState bool
	// refused is set when the cluster answers that this node's name belongs to another data directory.
	refused *latch
	// copies are other nodes that were refused by check 4 or 9.
	copies copies
}

// raftLeader is the part of Meta with which admission changes the registered nodes.
type raftLeader interface {
	IsLeader() bool
	Propose(context.Context, fsm.Command) (fsm.Outcome, error)
	apply(context.Context, *raftnode.Node, []byte) (fsm.Outcome, error)
}

// checkDisk returns when the Raft server may start. If the state on this disk is damaged or old, the server
// starts as a new one without state.
func (ad *admission) checkDisk() error {
	original, marked, err := ad.readMark(copiedFile)
	switch {
	case err != nil:
		return err
	case marked:
		return ad.refuseCopy(original)
	case !ad.db().HasState.Load() && ad.cfg.HoldsData:
		return ad.refuseIfCopy()
	case !ad.db().HasState.Load():
		return nil
	case ad.db().Damage == nil && !ad.isRestored():
		if err := ad.askAboutDisk(); err != nil || !ad.isRestored() {
			return err
		}
	}
	return ad.rebuild()
}

// checkDirectories checks that the data directory and the state directory belong to the same cluster.
func (ad *admission) checkDirectories() error {
	known := ad.cluster.get().Cluster
	switch {
	case ad.cfg.Cluster.IsZero():
	case known == "":
		if _, err := ad.cluster.join(ad.cfg.Cluster.String(), 1, nil, ad.asMember()); err != nil {
			return err
		}
	case known != ad.cfg.Cluster.String():
		return fmt.Errorf("the data directory belongs to cluster %s, but its metadata in %s belongs to cluster %s: "+
			"restore the directories that belong together",
			ad.cfg.Cluster, ad.cfg.StateDir, known)
	}
	if ad.db().HasState.Load() && ad.cluster.get().Cluster == "" {
		return fmt.Errorf("%s has Raft state, but its cluster is unknown: restore %s/%s, or remove %s",
			ad.cfg.RaftDir, ad.cfg.StateDir, clusterFile, ad.cfg.RaftDir)
	}
	return nil
}

// superseded reports whether a later start of the caller's data directory is registered.
func (ad *admission) superseded(c transport.Caller) bool {
	node, ok := ad.machine.State().Node(c.Name)
	return ok && node.Storage == c.Storage && node.Incarnation > c.Incarnation
}
