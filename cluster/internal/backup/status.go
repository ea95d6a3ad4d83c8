package backup

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Overview returns the settings, the points and the progress of backups as operators see them.
func (s *Service) Overview() *adminapi.Backups {
	st := s.Machine.State()
	b, id := st.Backups(), st.Cluster().ID
	out := &adminapi.Backups{
		Store: s.URL, ClusterID: id.String(), IntervalMS: s.Interval.Milliseconds(), KeepMS: s.Keep.Milliseconds(),
		Running:       b.Open.ID != 0 || b.Progress.Running,
		UploadedBytes: b.Progress.Uploaded, WaitingBytes: b.Progress.Waiting,
		Failure: b.Failure, FailedIndex: b.Failed, Stuck: b.Stuck, ExpiredPoints: len(b.Expired),
	}
	if err := s.WhyOff(); err != nil {
		out.Off = err.Error()
	}
	out.Undelete = s.WhyNoUndelete() == nil
	for t := range st.HiddenTopics() {
		out.DeletedTopics = append(out.DeletedTopics, t.Name)
	}
	if s.Key == nil {
		out.UsersWithoutPassword = len(slices.Collect(st.Access().Users()))
	}
	if b.Keeps(b.Last.ID) {
		out.Last = new(archive.Describe(id, b.Last))
	}
	if b.Complete.ID != 0 {
		out.LastComplete = new(archive.Describe(id, b.Complete))
	}
	out.Points, out.BeforeLosses = s.Describe(holdsOf(st), b.Points...), s.LastHeld(st)
	out.OtherStores = blindNodes(st)
	slices.SortStableFunc(out.Points, func(a, b adminapi.Point) int { return a.Time.Compare(b.Time) })
	return out
}

// blindNodes returns the nodes that have answered that they don't see the store.
func blindNodes(st *fsm.State) (nodes []adminapi.NodeStoreCheck) {
	for _, v := range st.Backups().Views {
		if n, ok := st.Node(v.Node); ok && n.State != fsm.NodeGone && v.Failure != "" && !v.Silent {
			nodes = append(nodes, adminapi.NodeStoreCheck{Node: string(v.Node), Error: v.Failure})
		}
	}
	return nodes
}

// AddStatus adds the age of the last complete point to the status, and the problems of the store.
func (s *Service) AddStatus(out *adminapi.Status) {
	st := s.Machine.State()
	b := st.Backups()
	if off := s.WhyOff(); off != nil {
		if s.Store != nil || b.Last.ID != 0 {
			out.Backup = "No backups: " + off.Error()
		}
		return
	}
	age := max(s.Clock.Now().Sub(time.UnixMilli(b.Complete.At)), 0)
	if out.Backup = "No complete backup yet"; b.Complete.ID != 0 {
		out.Backup = "Last complete backup: " + phrase.Roughly(age) + " ago"
	}
	out.Problems = append(out.Problems, s.problems(st, min(age, s.onFor()))...)
}

// problems describes the failures of backups. waited is how long the node has expected a new point.
func (s *Service) problems(st *fsm.State, waited time.Duration) (out []adminapi.Problem) {
	b, unaffected := st.Backups(), "writes and reads are not affected"
	if st.TieredCount() > 0 {
		unaffected = "writes continue, but only the store has the tiered records"
	}
	add := func(kind, message, hint string) {
		out = append(out, adminapi.Problem{Kind: kind, Subject: "store " + s.URL, Message: message, Hint: hint})
	}
	switch {
	case strings.HasPrefix(b.Failure, partialFailure):
		add(kind.BackupFailing, "backups fail: "+b.Failure, "make the ranges available; the backup is then repeated")
	case b.Failure != "":
		add(kind.BackupFailing, "backups fail: "+b.Failure, "run vtopctl store check; "+unaffected)
	case waited > 3*s.Interval+30*time.Second:
		add(kind.BackupFailing, "no backup was completed for "+phrase.Roughly(waited),
			"the store may be too slow: see vtopctl store status and vtopctl store check")
	}
	if others := blindNodes(st); len(others) > 0 && b.Failure == "" {
		add(kind.BackupFailing, fmt.Sprintf("%s cannot find the last backup, such as %s: %s",
			phrase.Counted(len(others), "node"), others[0].Node, others[0].Error),
			"give all nodes the same --store, and run vtopctl backup now; until then, their records stay on the disks")
	}
	if b.Stuck != "" {
		add(kind.BackupsKept, "expired backups are not deleted: "+b.Stuck, "resolve that soon, or the store keeps growing")
	}
	return out
}
