package replica

import "sync/atomic"

// metrics count events since the engine started.
type metrics struct {
	appends, cuts, storageFailures, noSpace, orphanedSpans atomic.Uint64
}

// Metrics is a snapshot of the engine's counters and gauges.
type Metrics struct {
	// Leading, Following, Promoting, Lost and Failed count the ranges in that role.
	Leading, Following, Promoting, Lost, Failed int
	// Waiting is the number of batches that wait for their acknowledgement.
	Waiting int
	// Appends counts admitted batches. SentBytes counts the bytes sent to followers.
	Appends, SentBytes uint64
	// Cuts counts truncations of divergent records. Resets counts logs that restarted at the log start. StorageFailures
	// counts failed writes and fsyncs. NoSpace counts batches refused because the disk was full. Rebuilds counts
	// connections that were closed because a follower made no progress.
	Cuts, Resets, StorageFailures, NoSpace, Rebuilds uint64
	// OrphanedSpans counts the transactions that this node aborted in a range, because a recovery lost their outcome.
	OrphanedSpans uint64
	// UnderReplicated counts the ranges led by this node in which a voter is lost, does not follow, or has not
	// acknowledged the high watermark.
	UnderReplicated int
	// FollowerMissing counts the ranges led by this node in which a voter is lost or does not follow.
	FollowerMissing int
}

// Metrics returns a snapshot. Its cost grows with the number of ranges.
func (e *Engine) Metrics() Metrics {
	m := Metrics{
		Waiting: e.waiting(), Appends: e.metrics.appends.Load(), SentBytes: e.sender.sentBytes.Load(),
		Cuts: e.metrics.cuts.Load(), Resets: e.Receiver.resets.Load(), Rebuilds: e.sender.rebuilds.Load(),
		StorageFailures: e.metrics.storageFailures.Load(), NoSpace: e.metrics.noSpace.Load(),
		OrphanedSpans: e.metrics.orphanedSpans.Load(),
	}
	roles := map[Role]int{}
	for _, s := range e.slots.all() {
		s.mu.Lock()
		roles[s.role]++
		s.mu.Unlock()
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
	m.Leading, m.Following, m.Promoting = roles[RoleLeading], roles[RoleFollowing], roles[RolePromoting]
	m.Lost, m.Failed = roles[RoleLost], roles[RoleFailed]
	return m
}

// followerHealth reports whether any voter is not following, and whether any is behind the high watermark.
func (l *leadership) followerHealth() (missing, behind bool) {
	live := l.live(false)
	l.mu.Lock()
	defer l.mu.Unlock()
	marks := l.quorum.Marks()
	for _, id := range l.quorum.Voters().Present {
		missing = missing || !live[id]
		behind = behind || marks.Of(id) < l.quorum.HighWatermark()
	}
	return missing, behind
}
