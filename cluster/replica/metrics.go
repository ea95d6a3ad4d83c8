package replica

import "sync/atomic"

// metrics are counters since the start.
type metrics struct {
	appends, cuts, storageFailures, noSpace atomic.Uint64
}

// Metrics is a snapshot of what the engine counts and holds.
type Metrics struct {
	// Leading, Following, Promoting, Lost and Failed count the ranges in that role.
	Leading, Following, Promoting, Lost, Failed int
	// Waiting is the number of batches whose acknowledgement is awaited.
	Waiting int
	// Appends counts batches admitted; SentBytes what went to followers.
	Appends, SentBytes uint64
	// Cuts counts divergent suffixes cut, Resets logs begun again, StorageFailures failed writes and syncs, NoSpace
	// batches refused for want of space, Rebuilds connections torn down because a replica made no progress.
	Cuts, Resets, StorageFailures, NoSpace, Rebuilds uint64
	// UnderReplicated counts led ranges of which a voter is lost, does not follow, or has not acknowledged the high
	// watermark.
	UnderReplicated int
	// FollowerMissing counts the led ranges with a voter that is not following. Unlike UnderReplicated, it stays 0 on
	// a healthy cluster under load.
	FollowerMissing int
}

// Metrics returns a snapshot. It walks the ranges.
func (e *Engine) Metrics() Metrics {
	m := Metrics{
		Waiting: e.waiting(), Appends: e.metrics.appends.Load(), SentBytes: e.sender.sentBytes.Load(),
		Cuts: e.metrics.cuts.Load(), Resets: e.Receiver.resets.Load(),
		StorageFailures: e.metrics.storageFailures.Load(), NoSpace: e.metrics.noSpace.Load(),
	}
	for _, s := range e.slots.all() {
		s.mu.Lock()
		role := s.role
		s.mu.Unlock()
		switch role {
		case RoleLeading:
			m.Leading++
		case RoleFollowing:
			m.Following++
		case RolePromoting:
			m.Promoting++
		case RoleLost:
			m.Lost++
		case RoleFailed:
			m.Failed++
		}
		if ld := s.leading.Load(); ld != nil {
			missing, behind := ld.followerHealth()
			if missing {
				m.FollowerMissing++
			}
			if missing || behind {
				m.UnderReplicated++
			}
		}
	}
	for _, p := range e.sender.allPeers() {
		m.Rebuilds += p.rebuilds.Load()
	}
	return m
}

// followerHealth reports whether any voter is not following, and whether any is behind the high watermark.
func (l *leadership) followerHealth() (missing, behind bool) {
	live := l.live(false)
	l.mu.Lock()
	defer l.mu.Unlock()
	marks := l.book.Marks()
	for _, id := range l.book.Voters().Present {
		missing = missing || !live[id]
		behind = behind || marks.Of(id) < l.book.HighWatermark()
	}
	return missing, behind
}
