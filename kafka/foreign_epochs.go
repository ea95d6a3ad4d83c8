package kafka

import (
	"errors"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/fsm"
)

// An offset that was copied from another cluster may carry a leader epoch of that cluster. Clients compare it with the
// epochs of the range, and then wait, rewind or reset their position. Without an epoch, they continue at the offset.

// epochAfterRange reports whether a committed offset has an epoch that its range has not reached. state has the
// commit, so it also has every epoch that the client can have read in this cluster.
func epochAfterRange(state *fsm.State, o *fsm.GroupOffset) bool {
	rg, ok := state.Range(o.Range)
	return ok && o.LeaderEpoch > rg.LastEpoch
}

// epochBeforeRange reports whether an offset follows a record of its range, but has an epoch below those of all
// records. Unlike in Kafka, that is common for a copy: the epochs of a topic start above those of all deleted topics.
// If the range has lost records, the epoch may be its own, and clients need it to detect the truncation.
func epochBeforeRange(state *fsm.State, o *fsm.GroupOffset) bool {
	rg, ok := state.Range(o.Range)
	return ok && len(rg.LostOffsets) == 0 && len(rg.Epochs) > 0 && o.LeaderEpoch < rg.Epochs[0].Epoch &&
		o.Offset > max(rg.Epochs[0].Start, rg.Start())
}

// dropForeignEpochs removes the epochs that are too low from a commit of a tool. A member keeps them: it has read a
// deleted topic of the same name, and the epoch makes its successor read the new topic from the start.
func dropForeignEpochs(state *fsm.State, commit group.Commit) {
	for i := range commit.Offsets {
		if o := &commit.Offsets[i]; commit.Claim.MemberID == "" && epochBeforeRange(state, o) {
			o.LeaderEpoch = vtop.NoEpoch
		}
	}
}

// readNewerEpoch reports whether err refuses the epoch of the client's last record, and not that of the leader which
// the client knows. Either another node has led the range since, or the epoch is foreign. Node.Confirm decides which.
func readNewerEpoch(node Node, r vtop.Range, clientEpoch vtop.Epoch, err error) bool {
	if !errors.Is(err, vtop.ErrEpochUnknown) {
		return false
	}
	_, err = node.StartOffset(r, clientEpoch)
	return err == nil
}
