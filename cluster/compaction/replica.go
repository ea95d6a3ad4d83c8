package compaction

import (
	"errors"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/iolock"
	"github.com/vtop-log/vtop/wait"
)

// These errors are not failures: the work continues, or starts again, once something else has happened.
var (
	errBehind   = errors.New("the replica has not caught up yet")
	errObsolete = errors.New("the compaction round has ended")
)

func isFailure(err error) bool {
	return err != nil && !errors.Is(err, errBehind) && !errors.Is(err, errObsolete)
}

// roundID identifies a round. A leader never uses one id for two different sets of outputs.
type roundID struct {
	epoch  vtop.Epoch
	number uint64
}

// openRound returns the only round that the metadata would accept now.
func openRound(rg *fsm.Range) roundID { return roundID{rg.Lease.Epoch, rg.Compaction.Rounds + 1} }

func idOf(cmd *fsm.CompactSegments) roundID { return roundID{cmd.Epoch, cmd.Number} }

// replica is the compaction state of this node's replica of one range.
type replica struct {
	c  *Compactor
	id vtop.Range
	// inherited was the open round when this state was created. An earlier process may have confirmed it.
	inherited roundID
	// size is the size of the log at the last call of Follow.
	size atomic.Int64
	// queued is true while a pass waits for its turn or runs, and running while it runs.
	queued, running atomic.Bool

	// disk allows one goroutine at a time to prepare, switch or discard segments. It also guards source, the node from
	// which the last copy succeeded.
	disk   iolock.Mutex
	source vtop.NodeName

	mu sync.Mutex
	// asked is the latest round that this replica leads or was asked to prepare, and askedAt the first request.
	asked   *fsm.CompactSegments
	askedAt time.Time
	// update is the running update, or nil.
	update *update
	// matched is the state in which the log last had all segments of the catalogue.
	matched            position
	following, leading failure
}

// position is a log and the version of the catalogue's compacted segments that it was compared with.
type position struct {
	log   *storage.Log
	round roundID
	// end also rises without a round, when a leader registers compacted segments after a recovery.
	end vtop.Offset
}

func positionOf(log *storage.Log, rg *fsm.Range) position {
	return position{log, openRound(rg), rg.Compaction.End}
}

// matches reports whether the log is known to have the result of the range's last round.
func (r *replica) matches(rg *fsm.Range, log *storage.Log) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.matched.log == log && r.matched.round.number == openRound(rg).number && r.matched.end == rg.Compaction.End
}

// ask records a round, unless it or a later one is known.
func (r *replica) ask(cmd *fsm.CompactSegments) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.asked == nil || r.asked.Epoch <= cmd.Epoch && r.asked.Number <= cmd.Number && idOf(r.asked) != idOf(cmd) {
		r.asked, r.askedAt = cmd, time.Now()
	}
}

func (r *replica) lastAsked() *fsm.CompactSegments {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.asked
}

// whyStuck returns the failure that has lasted for Config.Patience, or nil.
func (r *replica) whyStuck(st *fsm.State) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	rg, ok := st.Range(r.id)
	if !ok {
		return nil
	}
	if _, ok := rg.On(r.c.cfg.Self); !ok {
		return nil // the replica is lost, which is reported as such
	}
	if err := r.following.lasting(r.c.cfg.Patience); err != nil || rg.Lease.Holder != r.c.cfg.Self {
		return err
	}
	return r.leading.lasting(r.c.cfg.Patience)
}

// failure counts the consecutive failed attempts of one activity.
type failure struct {
	wait.Retry
	err   error
	since time.Time
}

// record notes the result of an attempt. The pause before the next one grows up to longest.
func (f *failure) record(err error, longest time.Duration) {
	if !isFailure(err) {
		*f = failure{}
		return
	}
	if f.Failures == 0 {
		f.since = time.Now()
	}
	f.err = err
	f.Failed(100*time.Millisecond, longest)
}

// lasting returns the last error if a retry has failed too, and the first failure is at least limit ago.
func (f *failure) lasting(limit time.Duration) error {
	if f.Failures < 2 || time.Since(f.since) < limit {
		return nil
	}
	return f.err
}

// segmentAt returns the segment that contains an offset, or the zero value.
func segmentAt(segs []storage.SegmentInfo, offset vtop.Offset) storage.SegmentInfo {
	if i := sort.Search(len(segs), func(i int) bool { return segs[i].End > offset }); i < len(segs) &&
		segs[i].Base <= offset {
		return segs[i]
	}
	return storage.SegmentInfo{}
}
