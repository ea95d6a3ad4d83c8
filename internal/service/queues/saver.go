package queues

import (
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/share"
	"github.com/vtop-log/vtop/wait"
)

// The saver proposes the changes of all queues, one command at a time. Changes can be merged in any order, so after an
// unknown outcome it simply sends those that are still unsaved.

const (
	// A change waits gatherEach for every other active member, at most maxGather, so that many share a Raft entry.
	gatherEach, maxGather = time.Millisecond, 20 * time.Millisecond
	// commandBytes is the estimated size at which a command ends. One more item still fits into fsm.MaxCommand.
	commandBytes, itemBytes, runBytes = 2 << 20, 128, 32
	retryPause                        = 50 * time.Millisecond
	// rangeCost is the work of storing the progress in one range, without its runs.
	rangeCost = 2
)

// activeMembers counts the sessions that have acknowledged records in the present second and in the one before.
type activeMembers struct {
	second         int64
	recent, before map[share.Holder]struct{}
	// waiting counts the acknowledgements since the last command.
	waiting int
}

func (m *activeMembers) note(h share.Holder, now time.Time) {
	if s := now.Unix(); s != m.second {
		if m.before = m.recent; s != m.second+1 {
			m.before = nil
		}
		m.second, m.recent = s, map[share.Holder]struct{}{}
	}
	m.recent[h] = struct{}{}
	m.waiting++
}

// gatherTime is 0 once all active members are waiting, because no further change can be expected.
func (m *activeMembers) gatherTime() time.Duration {
	active := max(len(m.recent), len(m.before))
	if m.waiting >= active {
		return 0
	}
	return min(time.Duration(active-1)*gatherEach, maxGather)
}

// list gives a queue a turn in one of the next commands.
func (s *Service) list(q *queue) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !q.listed {
		q.listed, s.unsaved = true, append(s.unsaved, q)
		s.wake.Send()
	}
}

// noteWaiting says that a member has added all its changes.
func (s *Service) noteWaiting(h share.Holder) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.members.note(h, time.Now())
	s.wake.Send()
}

func (s *Service) runSaver() {
	for s.gather() {
		if err := s.save(); err != nil {
			s.cfg.Log.Debug("failed to store the progress of share groups, retrying", "error", err)
			_ = wait.Sleep(s.ctx, retryPause) // gather checks ctx
		}
	}
}

// gather waits until a command is due. It returns false after Close.
func (s *Service) gather() bool {
	var due <-chan time.Time
	for s.ctx.Err() == nil {
		s.mu.Lock()
		some, pause := len(s.unsaved) > 0, s.members.gatherTime()
		s.mu.Unlock()
		if some && (pause == 0 || s.cfg.Gate.Crowded()) {
			return true
		}
		if some && due == nil {
			due = time.After(pause)
		}
		select {
		case <-s.wake:
		case <-due:
			return true
		case <-s.ctx.Done():
		}
	}
	return false
}

// saving is a queue in a command, with the number of its last change there.
type saving struct {
	*queue
	change uint64
}

// take returns the items of the next command.
func (s *Service) take() (queues []saving, items []fsm.ShareUpdate) {
	s.mu.Lock()
	listed := s.unsaved
	s.unsaved, s.members.waiting = nil, 0
	for _, q := range listed {
		q.listed = false
	}
	s.mu.Unlock()
	st, bytes, room := s.cfg.State(), 0, s.cfg.Gate.Batch()
	for _, q := range listed {
		if err := q.checkCurrent(st); err != nil {
			q.drop(err)
			continue
		}
		if bytes >= commandBytes || !room.Add(rangeCost+1) {
			s.list(q)
			continue
		}
		q.mu.Lock()
		runs, change := q.rules.Unsaved()
		if _, saved := q.rules.Changes(); q.gone == nil && change > saved {
			item := fsm.ShareUpdate{Group: q.group, Range: q.r, Epoch: q.epoch, ShareEpoch: q.shareEpoch, Runs: runs}
			if feature.Enabled(feature.GivenUpRecords, st.Cluster().Level) {
				item.GivenUp = q.rules.UnsavedLosses()
			}
			bytes += itemBytes + len(q.group) + runBytes*(len(runs)+len(item.GivenUp))
			queues, items = append(queues, saving{q, change}), append(items, item)
		}
		q.mu.Unlock()
	}
	return queues, items
}

// save proposes one command. After an error, its queues are listed again.
func (s *Service) save() error {
	queues, items := s.take()
	if len(items) == 0 {
		return nil
	}
	results, err := s.propose(s.ctx, &fsm.UpdateShares{Items: items})
	for i, q := range queues {
		switch {
		case err != nil:
			s.list(q.queue)
		case results[i].Refusal != nil:
			q.drop(fmt.Errorf("%w: %s", vtop.ErrNotLeader, results[i].Refusal.Message))
		default:
			q.confirm(q.change)
		}
	}
	return err
}
