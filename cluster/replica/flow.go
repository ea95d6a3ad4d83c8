package replica

import (
	"math"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// The limits of replication (I13). Data beyond them waits in the leader's log, on disk or in its tail buffer.
const (
	// flowWindow limits the bytes that were sent to one replica and are not durable there yet.
	flowWindow = 4 << 20
	// peerWindow is the same limit for all ranges of one connection together.
	peerWindow = 16 << 20
	// sendChunk is the size of one Append frame in bytes, unless a single batch is larger.
	sendChunk = 512 << 10
	// flushAfter is how many bytes are buffered before a write while more data is waiting to be sent.
	flushAfter = 256 << 10
)

// flowState is the leader's view of one follower.
type flowState uint8

const (
	flowFresh  flowState = iota // Follow has not been sent yet
	flowAsked                   // Follow or Reset was sent, no answer yet
	flowLive                    // batches are sent and acknowledged
	flowPaused                  // the follower refused; the leader retries after a pause
	flowGone                    // dropped: the leadership or the replica ended
)

func (s flowState) String() string {
	switch s {
	case flowFresh:
		return "connecting"
	case flowAsked:
		return "asked to follow"
	case flowLive:
		return "following"
	case flowPaused:
		return "refused"
	}
	return "gone"
}

// flow is the replication of one leadership to one follower, over the peer's connection. It has no goroutine of its own
// and causes no wake-ups while idle.
type flow struct {
	ld      *leadership
	peer    *peer
	replica vtop.ReplicaID
	handle  uint32
	readers readers

	// Guarded by peer.mu.
	state     flowState
	queued    bool
	lastFrame int         // the bytes of the last batches sent
	next      vtop.Offset // next offset to send
	durable   vtop.Offset // acknowledged
	end       vtop.Offset // the log end that the follower last reported
	committed vtop.Offset // the last high watermark sent
	goal      vtop.Offset // the leader's log end when the flow became live; the follower must catch up to it
	inflight  sentQueue
	moved     time.Time // when the follower last made progress, or fell behind
	stalled   bool      // the watchdog has restarted the flow, and Follow has not been sent yet
	idle      bool      // the follower had every record at the last visit of the watchdog
	noSpace   bool      // the follower has refused for lack of space on this connection, and made no progress since
	grace     int       // the rest of connectTicks
	retry     *time.Timer
	refusals  int
	why       error
}

// behind reports whether the leader's log holds something that the follower has not acknowledged.
func (f *flow) behind() bool { return f.durable < f.ld.log.End() }

// waitsLocked reports whether the flow is in a state in which the leader accepts a FollowOK frame for it.
func (f *flow) waitsLocked() bool { return f.state == flowAsked || f.state == flowLive }

// startOverLocked resets the flow, so that Follow is sent again. It returns the bytes that are no longer in flight.
func (f *flow) startOverLocked() int64 {
	if f.state == flowLive {
		f.ld.slot.touch() // the follower lags from now on, which needs a report
	}
	f.state = flowFresh
	if f.retry != nil {
		f.retry.Stop()
		f.retry = nil
	}
	f.moved, f.stalled = time.Now(), false
	return f.inflight.clear()
}

// sentQueue tracks the frames that were sent and not yet acknowledged as durable.
type sentQueue struct {
	frames fifo[sentFrame]
	bytes  int64
}

type sentFrame struct {
	end   vtop.Offset
	bytes int64
}

func (q *sentQueue) push(end vtop.Offset, bytes int) {
	q.frames.push(sentFrame{end, int64(bytes)})
	q.bytes += int64(bytes)
}

// upTo removes the frames that end at or below durable and returns their size.
func (q *sentQueue) upTo(durable vtop.Offset) (freed int64) {
	frames, n := q.frames.items(), 0
	for ; n < len(frames) && frames[n].end <= durable; n++ {
		freed += frames[n].bytes
	}
	q.frames.drop(n)
	q.bytes -= freed
	return freed
}

func (q *sentQueue) clear() (freed int64) { return q.upTo(math.MaxInt64) }

// The leader reports its lagging followers with the floor, so that every node can list the replicas that are in sync.
// Only tools read that list: acknowledgements and promotions never depend on it.

// connectTicks is the number of duty intervals for which a new flow keeps its follower's earlier standing. Otherwise
// every new lease would shorten the list until its followers have answered.
const connectTicks = 3

// lagging returns the voters that are not up to date, in order of their ids. The caller must not hold a peer's lock.
func (l *leadership) lagging(rg *fsm.Range) (ids []vtop.ReplicaID) {
	for _, f := range *l.flows.Load() {
		if rep, _ := rg.Replica(f.replica); rep.CanVote() && f.lags(rg) {
			ids = append(ids, f.replica)
		}
	}
	slices.Sort(ids)
	return ids
}

func (f *flow) lags(rg *fsm.Range) bool {
	f.peer.mu.Lock()
	defer f.peer.mu.Unlock()
	return !f.upToDateLocked() && (f.grace == 0 || slices.Contains(rg.Lagging, f.replica))
}

// countDownLocked is called once per duty interval. It ends the grace of a new flow.
func (f *flow) countDownLocked() {
	if f.grace = max(f.grace-1, 0); f.upToDateLocked() {
		f.grace = 0
	}
}
