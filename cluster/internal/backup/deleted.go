package backup

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/wait"
)

// A deleted topic stays hidden on the disks until a point has all its records.
const (
	// finalPause is the time between two attempts that deleted topics cause, so that many deletions share a point.
	finalPause = time.Second
	// maxHidden is how long a topic waits for its point. maxHiddenIfFull applies while one of its disks is full.
	maxHidden, maxHiddenIfFull = 24 * time.Hour, 30 * time.Second
)

// WhyNoUndelete returns nil if a topic that is deleted through this node gets a last point.
func (s *Service) WhyNoUndelete() error {
	return cmp.Or(s.WhyOff(), feature.Require(feature.Undelete, s.Machine.State().Cluster().Level, "undelete"))
}

func hasHidden(st *fsm.State) bool {
	for range st.HiddenTopics() {
		return true
	}
	return false
}

// undecidedTopics returns the topics for which open transactions have ranges or offsets.
func undecidedTopics(st *fsm.State) map[vtop.TopicID]bool {
	topics := map[vtop.TopicID]bool{}
	for t := range st.OpenTransactions() {
		for _, r := range t.Open.Ranges {
			topics[r.Topic] = true
		}
		for o := range st.PendingOffsetsOf(t.ID) {
			topics[o.Range.Topic] = true
		}
	}
	return topics
}

// dropBackedUp removes the hidden topics that a finished point has, with the endings of their transactions. It reports
// whether that leaves none from before the point.
func (a *attempt) dropBackedUp(ctx context.Context, p *archive.Point) (all bool) {
	complete := map[string]bool{} // the name of a hidden topic is unique to its deletion
	for _, t := range p.Contents {
		complete[t.Name] = t.Complete() && !a.undecided[t.ID]
	}
	all = true
	st := a.Machine.State()
	a.backedUp.Store(&backedUp{p.ID, complete})
	for t := range st.HiddenTopics() {
		dropped := complete[t.Name] && !hasOtherStore(st, t.ID) &&
			a.Commit(ctx, &fsm.DropTopic{ID: t.ID, Deletion: t.Deletion.Index, Point: p.ID}) == nil
		all = all && (dropped || t.Deletion.Index > p.Index)
	}
	return all
}

// backedUp says which topics the last point of this process has, with the endings of their transactions.
type backedUp struct {
	point    uint64
	complete map[string]bool
}

// finalFor returns the id of a kept point that has all of a hidden topic, or 0. b may be nil.
func (b *backedUp) finalFor(st *fsm.State, t *fsm.Topic) uint64 {
	if b == nil || !b.complete[t.Name] || !st.Backups().Keeps(b.point) {
		return 0
	}
	return b.point
}

// hiddenAs returns the hidden topics that had a name.
func hiddenAs(st *fsm.State, name string) []*fsm.Topic {
	return slices.DeleteFunc(slices.Collect(st.HiddenTopics()), func(t *fsm.Topic) bool {
		former, _ := fsm.FormerName(t.Name)
		return former != name
	})
}

// limitHidden removes the hidden topics that cannot wait any longer. It is not part of the scheduler, because an
// attempt can take hours.
func (s *Service) limitHidden(ctx context.Context) {
	for wait.Sleep(ctx, wait.UntilTick(time.Second)) == nil {
		st := s.Machine.State()
		if !hasHidden(st) || !s.Leads() {
			continue
		}
		for t := range st.HiddenTopics() {
			why := s.whyNotWait(st, t)
			cmd := &fsm.DropTopic{ID: t.ID, Deletion: t.Deletion.Index, Point: s.backedUp.Load().finalFor(st, t)}
			if why != "" && s.Commit(ctx, cmd) == nil && cmd.Point == 0 {
				s.Log.Warn("removed a deleted topic without its last backup: it cannot be undeleted", "topic", t.Name,
					"reason", why)
			}
		}
	}
}

func (s *Service) whyNotWait(st *fsm.State, t *fsm.Topic) string {
	waited := s.Clock.Now().Sub(time.UnixMilli(t.Deletion.At))
	if _, doubt := s.Clock.Expiry(); doubt == nil && waited > maxHidden {
		return "no backup has succeeded for a day"
	}
	for rg := range st.RangesOfTopic(t.ID) {
		if waited.Abs() > maxHiddenIfFull &&
			slices.ContainsFunc(rg.Replicas, func(rep fsm.Replica) bool { return s.DiskFull(rep.Node) }) {
			return "a disk is full"
		}
	}
	return ""
}
