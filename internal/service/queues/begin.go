package queues

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/service/imports"
)

// Where a new group begins. One entry stores its start in all ranges of all topics to which it subscribes, before any
// node delivers a record. A range that began only with its own first fetch would skip what was written meanwhile.

// askTime limits the wait for the leaders of the other ranges.
const askTime = 2 * time.Second

// Begun reports whether a group has its first start in a range.
func Begun(st *fsm.State, group string, id vtop.Range) bool {
	p, ok := st.Shares().Get(group, id)
	return ok && p.Provisional == 0
}

// FollowAssignment brings the session up to date with the member's stored assignment. Call it before each pass. It
// reports whether that has changed, and has a range on any node in which the group has no progress.
func (r *Request) FollowAssignment(st *fsm.State) (newTopic bool) {
	se := r.session
	se.mu.Lock()
	defer se.mu.Unlock()
	m, ok := st.Member(se.group, se.member)
	if !ok || bytes.Equal(m.Assignment, se.assignment) {
		return false
	}
	se.assigned, se.assignment = r.service.cfg.Assigned(m), m.Assignment
	se.suspects.looked = time.Time{} // the new ranges may have suspects
	return lacksProgress(st, se.group, se.assigned)
}

func lacksProgress(st *fsm.State, group string, ranges []vtop.Range) bool {
	return slices.ContainsFunc(ranges, func(id vtop.Range) bool {
		_, has := st.Shares().Get(group, id)
		return !has
	})
}

// Begin stores where the group begins, in the given ranges and in the rest of its topics. The fetch waits for that, so
// a member that has had one response misses no later record. The result has those of the ranges that failed.
func (r *Request) Begin(ctx context.Context, ranges []vtop.Range) map[vtop.Range]error {
	s, group := r.service, r.session.group
	if !feature.Enabled(feature.FixedStarts, s.cfg.State().Cluster().Level) {
		return r.beginEach(ctx, ranges)
	}
	err, failed := s.beginAll(ctx, group, ranges), map[vtop.Range]error{}
	var provisional []vtop.Range
	for _, id := range ranges {
		if p, has := s.cfg.State().Shares().Get(group, id); has && p.Provisional != 0 {
			provisional = append(provisional, id)
		} else if !has && err != nil {
			failed[id] = err
		}
	}
	maps.Copy(failed, r.beginEach(ctx, provisional))
	return failed
}

// BeginSubscribed starts a group that has begun before in the topics that its members have added since. Their next
// fetch may come only after a long job. That fetch also makes up for a failure here.
func (s *Service) BeginSubscribed(ctx context.Context, group string) {
	st := s.cfg.State()
	if !feature.Enabled(feature.FixedStarts, st.Cluster().Level) || !st.Shares().Has(group) {
		return
	}
	if err := s.beginTopics(ctx, group, nil); err != nil {
		s.cfg.Log.Debug("failed to begin a share group in its new topics", "group", group, "error", err)
	}
}

// beginAll proposes BeginShares. Members that begin together share one attempt, which may lack the topics of some.
func (s *Service) beginAll(ctx context.Context, group string, ranges []vtop.Range) error {
	for {
		own := false
		_, err, _ := s.beginning.Do(group, func() (any, error) {
			own = true
			return nil, s.beginTopics(ctx, group, ranges)
		})
		if err != nil || own || !lacksProgress(s.cfg.State(), group, ranges) {
			return err
		}
	}
}

func (s *Service) beginTopics(ctx context.Context, group string, ranges []vtop.Range) error {
	st := s.cfg.State()
	cmd, settings := &fsm.BeginShares{Group: group, Seen: st.Index()}, settingsOf(st, group)
	topics := newTopics(st, cmd.Group, ranges)
	if len(topics) == 0 {
		return nil
	}
	var found map[vtop.Range]vtop.Offset
	rule := ruleOf(settings, time.Now())
	if !settings.Earliest {
		found = s.askLeaders(ctx, st, topics, rule)
	}
	for _, id := range topics {
		t := fsm.TopicStart{Topic: id}
		for rg := range st.RangesOfTopic(id) {
			start, ok := found[rg.ID]
			switch {
			case settings.Earliest:
				continue
			case !ok && !rule.allowsFloor(st, rg):
				return fmt.Errorf("%w: group %q cannot begin until the leader of %s says where", vtop.ErrNotReady, cmd.Group,
					st.RangeName(rg.ID))
			case !ok:
				start = rg.Floor
			}
			t.Offsets = append(t.Offsets, start)
		}
		cmd.Topics = append(cmd.Topics, t)
	}
	_, err := s.propose(ctx, cmd)
	return beginError(err)
}

// newTopics returns the topics of some ranges and of the group's members, if the group lacks progress in any of their
// ranges. It leaves out copies whose progress is still to come from the source of an import.
func newTopics(st *fsm.State, group string, ranges []vtop.Range) []vtop.TopicID {
	all := map[vtop.TopicID]bool{}
	for _, id := range ranges {
		all[id.Topic] = true
	}
	for name := range st.SubscribedTopics(group) {
		if t, ok := st.ReadableTopicByName(string(name)); ok {
			all[t.ID] = true
		}
	}
	var topics []vtop.TopicID
	for id := range all {
		for rg := range st.RangesOfTopic(id) {
			if _, has := st.Shares().Get(group, rg.ID); !has {
				if imports.CheckMoved(st, group, id) == nil {
					topics = append(topics, id)
				}
				break
			}
		}
	}
	return topics
}

// askLeaders returns the starts in the ranges of some topics. It leaves out those whose leader does not answer.
func (s *Service) askLeaders(ctx context.Context, st *fsm.State, topics []vtop.TopicID,
	rule StartRule) map[vtop.Range]vtop.Offset {
	led := map[vtop.NodeName][]vtop.Range{}
	for _, id := range topics {
		for rg := range st.RangesOfTopic(id) {
			if rg.Started {
				led[rg.Lease.Holder] = append(led[rg.Lease.Holder], rg.ID)
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	found := map[vtop.Range]vtop.Offset{}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for node, ranges := range led {
		asking.Go(func() {
			starts, err := s.cfg.FindStarts(ctx, node, ranges, rule)
			if err != nil {
				s.cfg.Log.Debug("failed to ask where a share group begins", "node", node, "error", err)
			}
			mu.Lock()
			defer mu.Unlock()
			for i, start := range starts[:min(len(starts), len(ranges))] {
				if start >= 0 {
					found[ranges[i]] = start
				}
			}
		})
	}
	asking.Wait()
	return found
}
