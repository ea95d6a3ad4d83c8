package kafka

import (
	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// Quorum implements Operations.
func (o onCluster) Quorum() Quorum {
	leader, _ := o.Node.RaftLeader()
	out := Quorum{Leader: leader, Term: o.Node.RaftTerm(), Commit: o.Node.AppliedIndex()}
	for _, m := range o.Node.MetadataMembers() {
		out.Members = append(out.Members,
			QuorumMember{Name: m.Name, Voter: m.Voter, Applied: m.Applied, Known: m.Known, Silent: m.Silent})
	}
	return out
}

// LogDir implements Operations.
func (o onCluster) LogDir() LogDir {
	var out LogDir
	out.Path, out.Total, out.Free, out.Err = o.Node.DataDir()
	state, self := o.Node.State(), o.Node.Self()
	for _, info := range o.Node.Replicas() {
		rg, ok := state.Range(info.Range)
		if !ok {
			continue
		}
		rep, ok := rg.On(self)
		if !ok || rep.ID != info.ReplicaID {
			continue // this replica was replaced or removed
		}
		out.Replicas = append(out.Replicas, LogDirReplica{
			Range: info.Range, Bytes: info.Bytes, Lag: int64(max(rg.Floor-info.End, 0)), Learner: rep.Role == fsm.Learner,
		})
	}
	return out
}

// Producers implements Operations.
func (o onCluster) Producers(r vtop.Range, limit int) ([]Producer, error) {
	if _, err := o.EndOffset(r, -1); err != nil {
		return nil, err // EndOffset is called only for its leader checks
	}
	infos, err := o.Node.Producers(r, limit)
	if err != nil {
		return nil, err
	}
	out := make([]Producer, 0, len(infos))
	for _, p := range infos {
		out = append(out, Producer{ID: p.ID, Epoch: p.Epoch, LastSequence: p.LastSequence, Timestamp: p.Clock})
	}
	return out, nil
}

// ClientQuota implements Operations.
func (o onCluster) ClientQuota(client string) (produce, fetch int64) {
	return quotaIn(o.Node.State(), client)
}

// quotaIn returns the quotas of a client id in the metadata. A rate that is not set falls back to the default quota.
func quotaIn(state *fsm.State, client string) (produce, fetch int64) {
	if q, ok := state.ClientQuota(client); ok {
		produce, fetch = q.Produce, q.Fetch
	}
	if q, ok := state.DefaultClientQuota(); ok {
		if produce == 0 {
			produce = q.Produce
		}
		if fetch == 0 {
			fetch = q.Fetch
		}
	}
	return produce, fetch
}
