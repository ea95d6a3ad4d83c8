package raftnode

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/wait"
)

// transferTimeout limits a leadership transfer; Raft itself gives up after an election timeout.
const transferTimeout = 3 * time.Second

// TransferLeadership transfers the Raft leadership to another voter that answers and has caught up. It waits
// until ctx ends, but at most 3 s. After an error, the leadership may still move. It first checks that the target
// answers, because Raft refuses all proposals during a transfer.
func (n *Node) TransferLeadership(ctx context.Context) error {
	if n.Raft.State() != raft.Leader {
		return transport.NotRaftLeader(raftdb.ServerName(n.id), n.LeaderHint())
	}
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	target, err := n.transferTarget(ctx)
	if err != nil {
		return err
	}
	return n.transferTo(ctx, target)
}

// transferTo returns as soon as this server no longer leads. Raft reports that only after it has stored the new term.
func (n *Node) transferTo(ctx context.Context, target raft.Server) error {
	n.trans.unreachable.transferTerm.Store(n.Raft.CurrentTerm())
	resume := n.trans.idle.suspend()
	defer resume()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		for n.Raft.State() == raft.Leader && wait.Sleep(ctx, resignPoll) == nil {
			continue
		}
		cancel()
	}()
	err := Await(ctx, func() error {
		return n.Result(n.Raft.LeadershipTransferToServer(target.ID, target.Address))
	})
	if err != nil && n.Raft.State() == raft.Leader {
		return fmt.Errorf("transfer the raft leadership to %q: %w", target.ID, err)
	}
	n.log.Info("transferred the Raft leadership", "to", raftdb.ServerName(target.ID))
	return nil
}

// transferTarget returns the voter that should become the leader: among those that answer, the one that has applied the
// most. One that has recently been slow is the last choice.
func (n *Node) transferTarget(ctx context.Context) (raft.Server, error) {
	servers := n.OtherVoters()
	results := make([]ServerStatus, len(servers))
	parallel.ForPeers(len(servers), func(i int) { results[i] = n.Probe(ctx, servers[i].ID) })
	best, bestSlow := -1, false
	for i, r := range results {
		_, slowest := n.trans.times.of(servers[i].ID)
		slow := slowest >= holdAfter
		if r.Answers && (best < 0 || bestSlow && !slow || slow == bestSlow && r.Applied > results[best].Applied) {
			best, bestSlow = i, slow
		}
	}
	if best < 0 {
		return raft.Server{}, errors.New("no other voter answers that could become the raft leader")
	}
	return servers[best], nil
}

// transferLimit is how long a leadership transfer may make Raft refuse proposals. Raft ends this state only when
// the message to the target returns, and in some cases it never does. Then only a restart helps.
const transferLimit = 20 * time.Second

// transferWatch finds a leadership transfer that does not end.
type transferWatch struct {
	fail func(error)
	// since is when Raft started to refuse proposals because of a transfer, in Unix nanoseconds; 0 if it accepts
	// proposals.
	since atomic.Int64
}

// note takes the result of a proposal. It stops the node if a leadership transfer of Raft does not end.
func (w *transferWatch) note(err error) {
	if !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
		w.since.Store(0)
		return
	}
	now := time.Now().UnixNano()
	if !w.since.CompareAndSwap(0, now) && now-w.since.Load() > int64(transferLimit) {
		w.fail(fmt.Errorf("raft has been transferring its leadership for more than %s and refuses proposals: "+
			"restart this node", transferLimit))
	}
}
