package meta

import (
	"errors"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport"
)

// dialRefused finds out why another Raft server answers at an address that this server called. There are two
// possible reasons. The other node was recovered while this node was paused: then this node must stop, even if it
// has joined, because both clusters would acknowledge records. Or the disk of the other node was emptied: then it
// learns from this call that its cluster exists.
func (as *addresses) dialRefused(to transport.Target, err error) {
	if as.endIfRecovered(to, err) || !errors.Is(err, transport.ErrWrongNode) || !as.calling.CompareAndSwap(false, true) {
		return
	}
	as.group.Go(func() {
		defer as.calling.Store(false)
		_, err := as.identifyAndRecord(as.ctx, transport.Target{Addr: to.Addr})
		as.endIfRecovered(to, err)
	})
}

func (pr *process) endIfRecovered(peer transport.Target, err error) bool {
	ours, theirs := vtop.Generation(pr.cfg.Who.Self().Generation), transport.GenerationOf(err)
	if theirs.Number() <= ours.Number() {
		return false
	}
	pr.endForRecovery(peer, ours, theirs)
	return true
}

// checkGeneration stops a node that has not joined yet, if a peer refuses it because the cluster was recovered
// without it. Otherwise the node and others like it could form a majority of the old Raft servers. A node that
// has joined is not stopped by this, because the answer may come from a copy of a disk that was recovered only to
// read it.
func (pr *process) checkGeneration(peer transport.Target, err error) {
	ours, theirs := vtop.Generation(pr.cfg.Who.Self().Generation), transport.GenerationOf(err)
	if theirs.Number() >= ours.Number() && theirs != 0 && !pr.joined.isSet() {
		pr.endForRecovery(peer, ours, theirs)
	}
}

func (pr *process) endForRecovery(peer transport.Target, ours, theirs vtop.Generation) {
	if pr.ctx.Err() != nil {
		return
	}
	what := fmt.Sprintf("this node has generation %s of the cluster's metadata, but the cluster continues without it "+
		"as generation %s. To join it again, move this data directory away and start with an empty one. If this disk was "+
		"named as a survivor (--survivor), run 'vtopd recover --join-generation %s' here and start again",
		ours, theirs, theirs)
	if theirs.Number() == ours.Number() {
		what = fmt.Sprintf("this node and the other one were recovered separately, as generations %s and %s, so there "+
			"are two clusters now. Keep one of them, and start the nodes of the other with empty data directories", ours, theirs)
	}
	pr.fail(fmt.Errorf("%w: %s says: %s", transport.ErrWrongGeneration, peer, what))
	pr.cancel(transport.ErrWrongGeneration)
}
