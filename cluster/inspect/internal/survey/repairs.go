package survey

import (
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// ActiveRepairs describes the active repairs that match, oldest first.
func (sv *Survey) ActiveRepairs(match func(*fsm.RepairJob) bool) []adminapi.Repair {
	out := []adminapi.Repair{}
	for j := range sv.State.Repairs() {
		if j.Active() && match(j) {
			out = append(out, DescribeRepair(j, sv.Alive))
		}
	}
	return out
}

// DescribeRepair converts a job for the API. alive is used to explain a job whose destination is down.
func DescribeRepair(j *fsm.RepairJob, alive func(vtop.NodeName) bool) adminapi.Repair {
	out := adminapi.Repair{
		ID: uint64(j.ID), Range: j.Name, TopicID: j.Range.Topic.String(), Destination: string(j.Destination),
		Replaces: string(j.Replace),
		Origin:   j.Origin.String(), Reason: j.Reason, SealTail: j.SealTail, InPlace: j.Holes, Attempts: int(j.Attempts) - 1,
		MaxRate: j.MaxRate,
		Step:    j.Step.String(), Waiting: j.Waiting, Sources: lookup.NodeNames(j.ActiveSources),
		DroppedSources: []adminapi.DroppedSource{}, LastError: j.LastError,
		SealedEnd: int64(j.SealedEnd), RecordsSealed: j.RecordsSealed, Segments: int(j.Segments), Bytes: j.BytesTotal,
		BytesDone: j.BytesDone, BytesTotal: j.BytesTotal, BytesPerSecond: j.BytesPerSecond, ETAMS: adminapi.Unknown,
		ReplicaID: uint64(j.Replica), Floor: int64(j.Floor), LogEnd: int64(j.LogEnd), Gap: adminapi.Unknown, Voter: j.Voter,
		Outcome: j.Outcome.String(), Cause: j.Cause, CreatedAt: time.UnixMilli(j.CreatedAt).UTC(),
		UpdatedAt: time.UnixMilli(j.UpdatedAt).UTC(),
	}
	for _, d := range j.DroppedSources {
		out.DroppedSources = append(out.DroppedSources, adminapi.DroppedSource{Node: string(d.Node), Reason: d.Reason})
	}
	if j.Outcome == fsm.OutcomeHealthy || j.Outcome == fsm.OutcomeGap {
		out.Gap = j.Gap
	}
	switch {
	case !j.Active():
		out.Bytes = j.BytesDone
	case j.BytesPerSecond > 0 && j.BytesTotal >= j.BytesDone:
		out.ETAMS = 1000 * (j.BytesTotal - j.BytesDone) / j.BytesPerSecond
	}
	if j.Outcome == fsm.OutcomeHealthy || j.Active() && j.Waiting == "" {
		out.LastError = "" // the job has recovered from the error
	}
	if j.Active() && !alive(j.Destination) {
		out.Waiting = fmt.Sprintf(
			"its destination %s is not alive: it resumes when %s is back", j.Destination, j.Destination)
	}
	return out
}
