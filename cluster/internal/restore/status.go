package restore

import (
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Describe returns the running or last restore of a state as operators see it.
func Describe(st *fsm.State) *adminapi.Restore {
	job := st.Restore()
	if job == nil {
		return &adminapi.Restore{State: adminapi.RestoreNone, Topics: []string{}}
	}
	out := &adminapi.Restore{ID: idText(job.ID), Store: job.Store, Point: new(archive.Describe(job.Source, job.Point)),
		Topics: []string{}, Bytes: job.Bytes, CopiedBytes: job.Copied, Waiting: job.Waiting, Failure: job.Failure,
		StartedAt: time.UnixMilli(job.StartedAt).UTC(), State: adminapi.RestoreCopying}
	if !job.Running() {
		out.State, out.EndedAt = adminapi.RestoreDone, time.UnixMilli(job.EndedAt).UTC()
	}
	for _, t := range job.Topics {
		out.Topics = append(out.Topics, t.Name)
		for r := range st.RangesOfTopic(t.ID) {
			if last, _ := r.Epochs.Last(); r.RestoredIndex == job.Ended && last.Epoch <= r.RestoredEpoch {
				out.State, out.Waiting = adminapi.RestoreStarting, st.RangeName(r.ID)+" has no leader yet"
			}
		}
	}
	if slices.Sort(out.Topics); job.Failure != "" {
		out.State = adminapi.RestoreFailed
	}
	return out
}

// AddStatus mentions a running restore in the status, whose topics don't exist yet.
func AddStatus(st *fsm.State, s *adminapi.Status) {
	job := st.Restore()
	if !job.Running() {
		return
	}
	s.Backup = strings.TrimPrefix(s.Backup+". A restore is running: see vtopctl restore status", ". ")
	if job.Waiting != "" {
		s.Problems = append(s.Problems, adminapi.Problem{Kind: kind.RestoreWaiting, Subject: "store " + job.Store,
			Message: "the restore waits: " + job.Waiting,
			Hint:    "it continues once that is resolved; vtopctl restore cancel ends it"})
	}
}
