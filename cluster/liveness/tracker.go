package liveness

import (
	"fmt"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
)

// Health is what a node reports about itself in a beat.
type Health struct {
	// Storage identifies the data directory whose starts Incarnation counts.
	Storage     vtop.StorageID
	Incarnation vtop.Incarnation
	// DiskStalled is how long the disk has not responded to a write; 0 if it responds.
	DiskStalled time.Duration
	// DiskFailing: the last test write failed.
	DiskFailing bool
	// NoSpace: the free space of the data disk is below its reserve, so the node can't accept writes.
	NoSpace bool
	// FreeBytes is only displayed.
	FreeBytes uint64
	// Applied is the metadata index that the node has applied.
	Applied uint64
	// Leaving: the node is shutting down and wants to transfer its leases.
	Leaving bool
	// unreached: the node receives no Raft messages, so it cannot learn of changes of the metadata.
	unreached bool
	// SyncTime is how long a sync takes at present, or 0 if it is unknown.
	SyncTime time.Duration
	// RoomBytes is the free space above the reserve, or 0 if it is unknown.
	RoomBytes uint64
}

// Limits are the times after which a problem makes a node unfit.
type Limits struct {
	// Silence is how long a node may send no beats before it is considered dead. If the Tracker is not used for
	// half of this time, this process itself was paused, and the limit starts again for every node.
	Silence time.Duration
	// DiskStall is how long a write may take before the node is unfit to lead.
	DiskStall time.Duration
	// Behind is how long a node may lack metadata that this node has before it is unfit to lead: the missing
	// entries may have taken its lease away, so its deadline must not be extended (I7). 0 disables the check.
	Behind time.Duration
}

// Verdict is the present judgement of a node.
type Verdict struct {
	// Alive: the node may hold leases.
	Alive bool
	// HasRoom: the node is alive, and its disk accepts writes.
	HasRoom bool
	// Reason explains why the node is not alive or has no room; otherwise it is empty.
	Reason string
	// Incarnation is the one that sent the last beat; 0 if there was no beat.
	Incarnation vtop.Incarnation
	// Health is the node's last report.
	Health Health
	// SilentFor is the time since the last beat, or since the tracker was first asked about the node.
	SilentFor time.Duration
	// Silent: the node is dead only because of that time. Nothing shows that its process has ended.
	Silent bool
}

// Stopping reports whether the node has announced its stop in a beat of the last second.
func (v Verdict) Stopping() bool { return v.Health.Leaving && v.SilentFor < time.Second }

type record struct {
	health  Health
	seq     uint64
	last    time.Duration // time of the last beat, or of the first use of this record
	refused bool          // its port refuses connections, so the process is gone
	due     uint64        // the index that it should have applied by its last beat; 0 if it had
}

// mark is the index that this node had applied at one time.
type mark struct {
	at    time.Duration
	index uint64
}

// Tracker stores the last beat of every node. It is safe for concurrent use and never blocks. It must be used
// many times within the silence limit: see Limits.
type Tracker struct {
	limits Limits
	awake  awake

	mu    sync.Mutex
	nodes map[vtop.NodeName]*record
	// slept is the sum of pauses that the records already take into account.
	slept time.Duration
	marks []mark // the last mark that is at least Limits.Behind old, and all later ones
	deaf  deafness
}

// NewTracker creates a tracker. The clock must be monotonic, and must advance while the machine is suspended.
func NewTracker(limits Limits, clock func() time.Duration) *Tracker {
	return &Tracker{limits: limits, awake: awake{clock: clock, most: limits.Silence / 2},
		nodes: map[vtop.NodeName]*record{}}
}

// Now returns the time by which other nodes are judged. It does not advance while this process is paused, because
// it could not receive any beats during that time. slept is the sum of all pauses.
func (t *Tracker) Now() (now, slept time.Duration) { return t.awake.now() }

// nowLocked returns Now. After a pause it restarts the silence limit of every node, and forgets which metadata
// the nodes should have applied. Refused connections remain known.
func (t *Tracker) nowLocked() time.Duration {
	now, slept := t.awake.now()
	if slept != t.slept {
		t.slept, t.marks = slept, nil
		for _, r := range t.nodes {
			r.last, r.due = now, 0
		}
	}
	return now
}

// Beat records a beat. It returns false for a delayed beat of an earlier incarnation, which is ignored. If
// another data directory has taken over the node's name, its incarnations start again from a low number; it can
// send beats only after it was registered.
func (t *Tracker) Beat(node vtop.NodeName, seq uint64, h Health) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.recordLocked(node)
	if h.Storage == r.health.Storage && h.Incarnation < r.health.Incarnation {
		return false
	}
	*r = record{health: h, seq: seq, last: t.nowLocked()}
	if due := t.dueLocked(); h.Applied < due {
		r.due = due
	}
	return true
}

// Applied records which metadata this node has applied. Other nodes are compared with it.
func (t *Tracker) Applied(index uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.nowLocked()
	if n := len(t.marks); t.limits.Behind > 0 && (n == 0 || t.marks[n-1].index < index) {
		t.marks = append(t.marks, mark{now, index})
	}
	t.dueLocked()
}

// dueLocked returns the index that every node should have applied by now; 0 if nothing has been known for long
// enough.
func (t *Tracker) dueLocked() uint64 {
	old := t.nowLocked() - t.limits.Behind
	for len(t.marks) > 1 && t.marks[1].at <= old {
		t.marks = t.marks[1:]
	}
	if len(t.marks) == 0 || t.marks[0].at > old {
		return 0
	}
	return t.marks[0].index
}

// Lost records that the connection of an incarnation was lost. refused means that a new connection was refused,
// so the process is gone. Evidence about an earlier incarnation is ignored. Lost reports whether the verdict has
// changed.
func (t *Tracker) Lost(node vtop.NodeName, incarnation vtop.Incarnation, refused bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.recordLocked(node)
	if incarnation < r.health.Incarnation || r.refused {
		return false
	}
	r.refused = refused
	return refused
}

// Seq returns the number and the incarnation of the node's last beat, on any of its streams.
func (t *Tracker) Seq(node vtop.NodeName) (seq uint64, incarnation vtop.Incarnation) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.recordLocked(node)
	return r.seq, r.health.Incarnation
}

// Verdict judges a node. A node that never sent a beat gets the whole silence limit from the first call, so a
// voter that has just started does not declare other nodes dead.
func (t *Tracker) Verdict(node vtop.NodeName) Verdict {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.recordLocked(node)
	silent := t.nowLocked() - r.last
	v := Verdict{Alive: true, HasRoom: !r.health.NoSpace, Incarnation: r.health.Incarnation, Health: r.health,
		SilentFor: silent}
	switch {
	case r.refused:
		v.Reason = "the process is gone: connection lost, and a new one was refused or closed"
	case silent > t.limits.Silence:
		v.Reason, v.Silent = fmt.Sprintf("silent for %s", silent.Round(time.Millisecond)), true
	case r.health.DiskStalled > t.limits.DiskStall:
		v.Reason = fmt.Sprintf("disk stalled for %s", r.health.DiskStalled.Round(time.Millisecond))
	case r.health.DiskFailing:
		v.Reason = "the disk is failing"
	case r.health.unreached:
		v.Reason = "it receives nothing from the Raft leader: check that other nodes can connect to its peer port"
	case r.due > 0:
		v.Reason = fmt.Sprintf("metadata is out of date: applied index %d, but index %d was known %s earlier",
			r.health.Applied, r.due, t.limits.Behind)
		if r.health.NoSpace {
			v.Reason = "no space on the data disk; " + v.Reason
		}
	case r.health.Leaving:
		v.Reason = "shutting down"
	case r.health.NoSpace:
		v.Reason = "no space on the data disk"
		return v
	default:
		return v
	}
	v.Alive, v.HasRoom = false, false
	return v
}

func (t *Tracker) recordLocked(node vtop.NodeName) *record {
	r := t.nodes[node]
	if r == nil {
		r = &record{last: t.nowLocked()}
		t.nodes[node] = r
	}
	return r
}
