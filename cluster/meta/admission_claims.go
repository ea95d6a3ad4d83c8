package meta

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// claimAway is how long a claimant of a node name may be silent before its claim is dropped. It is longer than a
// restart takes.
const claimAway = 10 * time.Second

// decideClaims decides about data directories that want to take over the name of another one. Only the Raft leader
// does this. A claimant that does not answer loses its claim after claimAway. A claimant that answers gets the
// name when the owner has been away for HealAfter, by this leader's clock, unless the owner may have records that no
// running node has.
func (ad *admission) decideClaims(w *leaderChecks) {
	silent := map[vtop.StorageID]time.Time{}
	for n := range ad.machine.State().Nodes() {
		claim := n.Pending
		if claim == nil {
			continue
		}
		if !ad.answersAs(ad.ctx, n.Name, claim.Addresses.Peer, claim.Storage, vtop.UUID{}) {
			since, known := w.claims[claim.Storage]
			if !known {
				since = time.Now()
			}
			silent[claim.Storage] = since
			if time.Since(since) >= claimAway {
				ad.endClaim(n, "the claimant does not answer", &fsm.DropClaim{Name: n.Name, Storage: claim.Storage})
			}
			continue
		}
		owner := w.since[n.Name].at
		if owner.IsZero() || time.Since(owner) < ad.cfg.HealAfter {
			continue
		}
		offline := slices.Collect(maps.Keys(w.since))
		if copies := ad.machine.State().LastCopies(n.Name, offline...); len(copies) > 0 {
			w.lastCopies.Warn("not replacing the owner of a node name: its disk may have the last copy of some records", "node",
				string(n.Name),
				"range", ad.machine.State().RangeName(copies[0].Range), "ranges", len(copies), "next_step",
				fmt.Sprintf("vtopctl node replace %s %s --dry-run", n.Name, n.Name))
			continue
		}
		reason := fmt.Sprintf("the owner has not answered for %s", time.Since(owner).Round(time.Second))
		if ad.endClaim(n, reason, &fsm.AdmitPending{Name: n.Name, Storage: claim.Storage, At: time.Now().UnixMilli(),
			Reason: reason}) {
			delete(w.since, n.Name)
		}
	}
	w.claims = silent
}

// endClaim proposes to accept or drop a claim to a node name, and reports whether that was applied.
func (ad *admission) endClaim(n *fsm.Node, reason string, cmd fsm.Command) bool {
	ctx, cancel := context.WithTimeout(ad.ctx, changeTimeout)
	defer cancel()
	log := ad.log.With("node", n.Name, "storage", n.Pending.Storage.String(), "command", fsm.OpOf(cmd).String(), "reason",
		reason)
	out, err := ad.leader.Propose(ctx, cmd)
	if err == nil {
		err = out.Err()
	}
	if err != nil {
		log.Warn("failed to accept or drop the claim to a node name", "error", err)
		return false
	}
	log.Info("accepted or dropped the claim to a node name")
	return true
}
