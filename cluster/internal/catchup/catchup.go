// Package catchup decides when a node that has started counts for all its majorities again, so that the next node may
// stop. That is the case once it has its role in Raft, and each of its replicas votes and has reached the floor.
//
// The result then stays true, and the health of other nodes is no part of it. Otherwise one failure would make all
// nodes fail their readiness probes.
package catchup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/replica"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/wait"
)

// The pauses between two checks grow, because a repair may take hours.
const (
	shortestPause = 20 * time.Millisecond
	longestPause  = time.Second
)

// Node is what a Watch reads.
type Node struct {
	Name  vtop.NodeName
	State func() *fsm.State
	// Describe returns the node's own view of a range.
	Describe func(vtop.Range) (replica.Description, error)
	// Runs returns the epochs in the log of an open replica.
	Runs func(vtop.Range) []vtop.EpochRun
	// Alive reports whether another node is believed to be running.
	Alive func(vtop.NodeName) bool
	// HasRaftRole reports whether the node votes in Raft, or is not needed as a voter.
	HasRaftRole func(context.Context) bool
}

// Watch follows one start of a node. The zero value has not caught up. It is safe for concurrent use.
type Watch struct{ missing atomic.Pointer[error] }

// Err returns nil if the node has caught up, and otherwise what it waits for.
func (w *Watch) Err() error {
	if err := w.missing.Load(); err != nil {
		return *err
	}
	return errors.New("waiting for the Raft leader to acknowledge a heartbeat")
}

// Run returns when the node has caught up, or ctx ends. Call it once the node has the current metadata, and the Raft
// leader has acknowledged a heartbeat.
//
// It waits for the ranges that the node has, or is to get, at that time. Later ones don't count, because balancing may
// add them without end.
func (w *Watch) Run(ctx context.Context, n Node) {
	checking := errors.New("checking the replicas")
	w.missing.Store(&checking)
	var pending []vtop.Range
	for r := range n.State().Ranges() {
		if _, has := r.On(n.Name); has || slices.Contains(r.Target, n.Name) {
			pending = append(pending, r.ID)
		}
	}
	for pause := (wait.Backoff{Min: shortestPause, Max: longestPause}); ; {
		var err error
		if pending, err = n.behind(pending); err == nil && !n.HasRaftRole(ctx) {
			err = errors.New("waiting to become a Raft voter")
		}
		if ctx.Err() != nil {
			return
		}
		w.missing.Store(&err)
		if err == nil || pause.Sleep(ctx) != nil {
			return
		}
	}
}

// behind returns those of the ranges that have not caught up, and an error that describes the first.
func (n Node) behind(ranges []vtop.Range) ([]vtop.Range, error) {
	st, total := n.State(), 0
	var first string
	ranges = slices.DeleteFunc(ranges, func(id vtop.Range) bool {
		r, exists := st.Range(id)
		if !exists {
			return true
		}
		why := n.whyBehind(r)
		if why != "" {
			if total++; total == 1 {
				first = fmt.Sprintf("the replica of %s %s", st.RangeName(id), why)
			}
		}
		return why == ""
	})
	switch total {
	case 0:
		return nil, nil
	case 1:
		return ranges, errors.New(first)
	}
	return ranges, fmt.Errorf("%s not caught up: %s", phrase.CountedAs(total, "replica has", "replicas have"), first)
}

// whyBehind returns why the node does not count for the majority of a range yet, or "".
func (n Node) whyBehind(r *fsm.Range) string {
	at := slices.IndexFunc(r.Replicas, func(rep fsm.Replica) bool { return rep.Node == n.Name && rep.CanVote() })
	if at < 0 {
		if slices.Contains(r.Target, n.Name) {
			return "does not vote yet: see vtopctl status"
		}
		return "" // it has moved to another node
	}
	d, err := n.Describe(r.ID)
	if err != nil {
		return "is unknown: " + err.Error()
	}
	own := slices.IndexFunc(d.Replicas, func(rep replica.ReplicaDescription) bool { return rep.ID == r.Replicas[at].ID })
	switch {
	case d.Role == replica.RoleLost || d.Role == replica.RoleFailed || d.Role == replica.RoleReceiving:
		return fmt.Sprintf("is %s: %s", d.Role, d.Why)
	case own < 0 || d.Replicas[own].Durable < 0:
		return "is not open yet"
	case d.Role == replica.RoleIdle && r.Started && r.Lease.Holder != n.Name && n.Alive(r.Lease.Holder):
		return "does not follow its leader yet"
	}
	end := d.Replicas[own].Durable
	if cut, divergent := r.Epochs.Cut(n.Runs(r.ID), end); divergent {
		end = cut
	}
	if end < r.Floor {
		return fmt.Sprintf("is %s behind the floor", phrase.Counted(r.AllGaps().Count(end, r.Floor), "record"))
	}
	return ""
}
