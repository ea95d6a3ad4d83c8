package meta

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftnode"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/wait"
)

// proposeTimeout limits a proposal whose context has no deadline.
const proposeTimeout = 30 * time.Second

// errNotProposed wraps errors after which the command was certainly not proposed.
var errNotProposed = errors.New("not proposed")

// Propose sends a command to the Raft leader. It returns the outcome after the command was committed and applied
// on this node. If the state machine refuses the command, the outcome has the refusal, and the error is nil.
//
// Errors:
//   - *fsm.Refusal: the command was not proposed, because it is invalid, needs another feature level, or removes a node
//     that Raft needs.
//   - vtop.ErrTimeout: it is unknown whether the command was or will be applied. Check the state before you
//     repeat it.
//   - vtop.ErrNotReady: the command was not proposed, because no leader was found in time.
//   - vtop.ErrOverloaded, vtop.ErrClosed: the command was not proposed.
//
// Propose retries until ctx ends, or for 30 s if ctx has no deadline. It retries only if the command was
// certainly not proposed, or if it is harmless to apply the command twice (fsm.Repeatable).
func (m *Meta) Propose(ctx context.Context, cmd fsm.Command) (fsm.Outcome, error) {
	return m.propose(ctx, cmd, m.machine.WaitApplied)
}

// Commit is Propose, but does not wait until this node has applied the command.
func (m *Meta) Commit(ctx context.Context, cmd fsm.Command) (fsm.Outcome, error) {
	return m.propose(ctx, cmd, func(context.Context, uint64) error { return nil })
}

// waiter waits for the committed command at an index.
type waiter func(ctx context.Context, index uint64) error

func (m *Meta) propose(ctx context.Context, cmd fsm.Command, await waiter) (fsm.Outcome, error) {
	raw, err := fsm.Encode(cmd)
	if err != nil {
		return fsm.Outcome{}, err
	}
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, proposeTimeout)
		defer cancel()
	}
	if !m.proposals.TryAcquire(1) {
		return fsm.Outcome{}, fmt.Errorf("%w: %d proposals in flight from node %q", vtop.ErrOverloaded, maxProposals,
			m.name())
	}
	defer m.proposals.Release(1)
	return m.proposeUntil(ctx, cmd, raw, await)
}

func (m *Meta) proposeUntil(ctx context.Context, cmd fsm.Command, raw []byte, await waiter) (fsm.Outcome, error) {
	pause := wait.Backoff{Min: 5 * time.Millisecond, Max: 250 * time.Millisecond}
	unknown := false
	for {
		out, err := m.proposeOnce(ctx, cmd, raw)
		if err == nil {
			err = await(ctx, out.Index)
		}
		if err == nil {
			return out, nil
		}
		var refusal *fsm.Refusal
		if errors.As(err, &refusal) || errors.Is(err, transport.ErrRemoved) {
			return out, err
		}
		if m.ctx.Err() != nil && !unknown && errors.Is(err, errNotProposed) {
			return out, fmt.Errorf("%s: %w", fsm.OpOf(cmd), vtop.ErrClosed)
		}
		unknown = unknown || !errors.Is(err, errNotProposed)
		if unknown && !fsm.Repeatable(cmd) || m.ctx.Err() != nil || pause.Sleep(ctx) != nil {
			if unknown {
				return out, fmt.Errorf("%s: %w: %w", fsm.OpOf(cmd), vtop.ErrTimeout, err)
			}
			return out, fmt.Errorf("%s: %w: %w", fsm.OpOf(cmd), vtop.ErrNotReady, err)
		}
	}
}

func (m *Meta) proposeOnce(ctx context.Context, cmd fsm.Command, raw []byte) (fsm.Outcome, error) {
	s := m.server.Load()
	if s == nil {
		return fsm.Outcome{}, fmt.Errorf("%w: raft is not running: %s", errNotProposed, m.Status())
	}
	if s.Raft.State() == raft.Leader {
		return m.proposeHere(ctx, s, cmd, raw)
	}
	hint := s.FindLeader(ctx)
	if hint == nil {
		return fsm.Outcome{}, fmt.Errorf("%w: node %q does not know a raft leader", errNotProposed, m.name())
	}
	to := leaderTarget(hint)
	resp, err := m.forward(ctx, s, to, raw)
	if err != nil {
		return fsm.Outcome{}, classify(err)
	}
	out, err := fsm.DecodeResult(resp.GetOutcome())
	if err != nil {
		return fsm.Outcome{}, fmt.Errorf("outcome from node %q: %w", to.Name, err)
	}
	if out.Refusal != nil && out.Index == 0 {
		return fsm.Outcome{}, out.Refusal
	}
	return out, nil
}

// replacedChecks gives a leader that has transferred its role half a second to answer the proposals that it still has.
const replacedChecks = 5

// forward sends a command to the leader. It stops waiting once another node leads, because the first may be silent.
func (m *Meta) forward(ctx context.Context, s *raftnode.Node, to transport.Target,
	raw []byte) (*peerpb.ProposeResponse, error) {
	call, stop := parallel.Until(ctx, replacedChecks, func() bool {
		leader := s.LeaderName()
		return leader != "" && leader != to.Name
	})
	defer stop()
	resp, err := transport.Propose.CallAt(call, m.cfg.Peers, to, &peerpb.ProposeRequest{Command: raw})
	if errors.Is(err, context.Canceled) && ctx.Err() == nil && call.Err() != nil {
		return nil, fmt.Errorf("node %q has not answered, and is no longer the Raft leader", to.Name)
	}
	return resp, err
}

// proposeHere checks a command, and proposes it with this node's own Raft server, which leads.
func (m *Meta) proposeHere(ctx context.Context, s *raftnode.Node, cmd fsm.Command, raw []byte) (fsm.Outcome, error) {
	if err := m.machine.State().CheckProposal(cmd); err != nil {
		if m.IsLeader() {
			return fsm.Outcome{}, err
		}
		// The applied state may be old, because this new leader has not completed its barrier yet.
		return fsm.Outcome{}, fmt.Errorf("%w: %w", errNotProposed, transport.ErrNotRaftLeader)
	}
	if err := m.hasRoomFor(cmd); err != nil {
		return fsm.Outcome{}, err
	}
	if removal, ok := cmd.(*fsm.RemoveNode); ok {
		return m.applyRemoval(ctx, s, removal.Name, raw)
	}
	return m.apply(ctx, s, raw)
}

// classify marks errors of a forwarded proposal that prove that it was not proposed. After other errors this is
// unknown.
func classify(err error) error {
	for _, sure := range []error{
		transport.ErrUnreachable, transport.ErrNotRaftLeader, transport.ErrWrongNode, transport.ErrWrongCluster,
		transport.ErrWrongGeneration, transport.ErrUnimplemented, transport.ErrNotAllowed, transport.ErrRemoved,
		vtop.ErrNotReady, vtop.ErrOverloaded,
	} {
		if errors.Is(err, sure) {
			return fmt.Errorf("%w: %w", errNotProposed, err)
		}
	}
	return err
}

// apply proposes with this node's own Raft server, and waits until the command is applied here.
func (m *Meta) apply(ctx context.Context, s *raftnode.Node, raw []byte) (fsm.Outcome, error) {
	future, err := s.Apply(ctx, raw)
	switch {
	case err == nil:
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrEnqueueTimeout),
		errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return fsm.Outcome{}, fmt.Errorf("%w: %w", errNotProposed, err)
	default:
		return fsm.Outcome{}, fmt.Errorf("propose: %w", err)
	}
	out, ok := future.Response().(fsm.Outcome)
	if !ok {
		return fsm.Outcome{}, fmt.Errorf("the state machine returned %T", future.Response())
	}
	return out, m.machine.WaitApplied(ctx, out.Index)
}

// applyRemoval proposes the removal of a node, unless Raft needs its vote. The other nodes refuse a removed node even
// while it votes, so a majority that is lost in this way never returns.
//
// The leader checks and applies one removal at a time. Two removals may each leave a majority, but not both together.
func (m *Meta) applyRemoval(ctx context.Context, s *raftnode.Node, name vtop.NodeName,
	raw []byte) (fsm.Outcome, error) {
	if err := m.removals.Acquire(ctx, 1); err != nil {
		return fsm.Outcome{}, fmt.Errorf("%w: %w", errNotProposed, err)
	}
	defer m.removals.Release(1)
	if !m.IsLeader() { // before its barrier, a new leader may not have applied an earlier removal
		return fsm.Outcome{}, fmt.Errorf("%w: %w", errNotProposed, raft.ErrNotLeader)
	}
	if err := checkRemoval(m.machine.State(), raftdb.VotersOf(s.Servers()), name); err != nil {
		return fsm.Outcome{}, err
	}
	return m.apply(ctx, s, raw)
}

// checkRemoval refuses to remove a voter if the voters that are not removed would be no majority.
func checkRemoval(st *fsm.State, voters []raft.Server, name vtop.NodeName) error {
	left, votes := 0, false
	for _, voter := range voters {
		switch n, registered := st.Node(raftdb.ServerName(voter.ID)); {
		case registered && n.State == fsm.NodeGone:
		case registered && n.Name == name:
			votes = true
		default:
			left++
		}
	}
	if !votes || left > len(voters)/2 {
		return nil
	}
	return &fsm.Refusal{Code: fsm.CodeNoMajority, Message: fmt.Sprintf("Raft would lose its majority without node %s: "+
		"vtopctl node drain %[1]s moves its vote, or says what that needs", name)}
}
