package meta

import (
	"context"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/rollback"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// compareLogs sets forkAt and sameLog in the answers. It runs before this node's Raft server starts.
func (ad *admission) compareLogs(answers []answer) {
	if !feature.Enabled(feature.LogComparison, ad.cfg.Level) {
		return
	}
	parallel.ForPeers(len(answers), func(i int) {
		a := &answers[i]
		if a.resp == nil || a.cluster() != ad.cfg.Who.Self().Cluster.String() {
			return
		}
		compared := false
		err := raftdb.Guard(func() (err error) {
			a.forkAt, err = rollback.FindFork(ad.db().Log, func(last, count uint64) (rollback.Excerpt, error) {
				e, err := ad.askForExcerpt(a.addr, last, count)
				compared = e != nil
				return excerptFrom(e), err
			})
			return err
		})
		if a.sameLog = compared && a.forkAt == 0; err != nil {
			a.resp, a.err = nil, err // ask again
		}
	})
}

func (ad *admission) askForExcerpt(addr string, last, count uint64) (*peerpb.LogExcerpt, error) {
	ctx, cancel := context.WithTimeout(ad.ctx, joinTimeout)
	defer cancel()
	resp, err := transport.Identify.CallAt(ctx, ad.cfg.Peers, transport.Target{Addr: addr},
		&peerpb.IdentifyRequest{ExcerptLast: last, ExcerptCount: count})
	return resp.GetExcerpt(), err
}

// excerptFor returns the entries that a request asks for. It is nil if this node's log is damaged or an old copy.
func (ad *admission) excerptFor(req *peerpb.IdentifyRequest) *peerpb.LogExcerpt {
	db := ad.db()
	if req.GetExcerptCount() == 0 || db.Damage != nil || ad.isRestored() && !ad.joined.isSet() {
		return nil
	}
	var e rollback.Excerpt
	if err := raftdb.Guard(func() (err error) {
		e, err = rollback.ReadExcerpt(db.Log, req.GetExcerptLast(), req.GetExcerptCount())
		return err
	}); err != nil {
		ad.log.Warn("failed to read Raft's log for another node", "error", err)
		return nil
	}
	out := &peerpb.LogExcerpt{First: e.First, Terms: e.Terms, Checksums: e.Sums}
	for _, g := range e.Grants {
		out.Grants = append(out.Grants, &peerpb.LoggedGrant{TopicId: transport.UUIDBytes(g.Range.Topic),
			RangeIndex: g.Range.Index, Epoch: int32(g.Epoch), Index: g.Index, Checksum: g.Sum})
	}
	return out
}

func excerptFrom(e *peerpb.LogExcerpt) rollback.Excerpt {
	out := rollback.Excerpt{First: e.GetFirst(), Terms: e.GetTerms(), Sums: e.GetChecksums()}
	for _, g := range e.GetGrants() {
		topic, _ := transport.UUIDFrom("topic_id", g.GetTopicId()) // an unreadable id is zero, which matches no topic
		out.Grants = append(out.Grants, rollback.Grant{Range: vtop.Range{Topic: topic, Index: g.GetRangeIndex()},
			Epoch: vtop.Epoch(g.GetEpoch()), Index: g.GetIndex(), Sum: g.GetChecksum()})
	}
	return out
}

// leaveFork gives up this node's history for that of the Raft leader. The entries and records of that history are kept.
func (ad *admission) leaveFork(at uint64) error {
	if k := ad.cfg.Keeper; k != nil {
		if err := k.KeepFork(ad.db().Log, at); err != nil {
			return err
		}
	}
	return ad.noteRestored(fmt.Sprintf("the Raft leader has another history from entry %d on, probably because a "+
		"majority ran on old copies of its disks", at))
}
