package compaction

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
)

// After 'vtopd recover', a log can have the outputs of rounds that the metadata has lost. Their inputs are deleted, so
// the log cannot return to the catalogue's segments. Either the catalogue adopts the outputs, or the replica is
// replaced (docs/internals/protocol.md, section 13).

// resolveLostRounds returns nil if the log has no outputs of lost rounds. local must have been read before u.st, or a
// segment that a repair has just installed could look like such an output.
func (u *update) resolveLostRounds(local []storage.SegmentInfo) error {
	local = throughLastUnknown(u.st, u.rg, local)
	switch {
	case len(local) == 0:
		return nil
	case u.rg.Compaction.Recovered:
		return u.restoreCatalogue(local)
	case len(u.rg.Compaction.Last.Steps) == 0:
		return nil // the leader is still registering its segments after fsm.RecoverRange
	}
	return u.giveUpReplica(local[len(local)-1])
}

// throughLastUnknown returns the segments of a log up to the last compacted one that is unknown to the catalogue.
func throughLastUnknown(st *fsm.State, rg *fsm.Range, local []storage.SegmentInfo) []storage.SegmentInfo {
	if len(st.Recoveries()) == 0 {
		return nil
	}
	for i, seg := range slices.Backward(local) {
		if seg.Generation > 0 && seg.Hole == "" && !known(st, rg, seg) {
			return local[:i+1]
		}
	}
	return nil
}

// known reports whether the catalogue has listed, replaced or deleted a segment.
func known(st *fsm.State, rg *fsm.Range, seg storage.SegmentInfo) bool {
	entry, ok := st.SegmentAt(rg.ID, seg.End-1)
	if !ok {
		return seg.End <= rg.LogStart
	}
	return entry.Root == seg.Root || entry.Generation > seg.Generation && entry.Base <= seg.Base
}

// restoreCatalogue makes the catalogue adopt the segments that it does not know. It begins with the oldest and skips
// none, so that a tombstone never disappears before the values that it deletes (I2).
func (u *update) restoreCatalogue(local []storage.SegmentInfo) error {
	end, _, runs := u.log.Position()
	cut, diverges := u.rg.Epochs.Cut(runs, end)
	for _, seg := range local {
		switch {
		case known(u.st, u.rg, seg):
			continue
		case seg.Hole != "" || seg.State != storage.SegmentSealed:
			return fmt.Errorf("cannot restore the catalogue from this replica: segment %d is damaged or not sealed", seg.Base)
		case diverges && cut < seg.End: // I8
			return fmt.Errorf("cannot restore the catalogue from this replica: the epoch of offset %d is unknown", cut)
		}
		if _, err := u.c.cfg.Propose(u.c.ctx, &fsm.AdoptSegment{Range: u.id, Replica: u.log.ReplicaID(), Base: seg.Base,
			End: seg.End, Bytes: seg.Bytes, Root: seg.Root, Generation: seg.Generation,
			SealedAt: time.Now().UnixMilli()}); err != nil {
			return fmt.Errorf("restore segment %d in the catalogue: %w", seg.Base, err)
		}
	}
	u.c.cfg.Log.Info("restored compacted segments that the recovered metadata lacked", "range", u.id)
	return errObsolete // the next update starts from the new catalogue
}

// giveUpReplica marks the replica as lost, so that a repair replaces it. The other replicas have compacted the range
// again since the recovery, and a mix of both results could have a value without its tombstone (I2).
func (u *update) giveUpReplica(seg storage.SegmentInfo) error {
	why := fmt.Errorf("segment %d is from a compaction that the recovered metadata does not have", seg.Base)
	var others []vtop.ReplicaID
	for _, rep := range u.rg.Replicas {
		if rep.ID != u.log.ReplicaID() {
			others = append(others, rep.ID)
		}
	}
	self, ok := u.st.Node(u.c.cfg.Self)
	if !ok || !isMajority(u.rg, others) {
		return why // the range still needs this replica's vote
	}
	_, err := u.c.cfg.Propose(u.c.ctx, &fsm.MarkReplicasLost{Node: self.Name, Storage: self.Storage,
		Incarnation: self.Incarnation, Items: []fsm.LostReplica{{Range: u.id, ReplicaID: u.log.ReplicaID()}},
		Reason: why.Error(), At: time.Now().UnixMilli()})
	return errors.Join(why, err)
}
