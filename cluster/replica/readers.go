package replica

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

const (
	// readerSilence is the time without a request for watermarks after which a follower counts as having no readers.
	readerSilence = 3 * PermitTime
	// referralPause is how long the leader avoids a follower after referred clients have failed to read from it.
	referralPause = 30 * time.Second
)

// readers is the leader's view of the consumers that read from one follower.
type readers struct {
	// present makes the leader send each new high watermark immediately, instead of with the next batch.
	present atomic.Bool

	// Guarded by peer.mu.
	asked    time.Time   // when the follower last asked for the watermarks
	referred time.Time   // when the first client was sent to the follower since then; zero if none was
	recent   vtop.Offset // the high watermark at the last tick
	due      vtop.Offset // the high watermark at the tick before; a follower that is below it lags
}

// tick is called once per Config.DutyInterval while the slot is active.
func (r *readers) tick(now time.Time, hw vtop.Offset) {
	r.due, r.recent = r.recent, hw
	if now.Sub(r.asked) > readerSilence {
		r.present.Store(false)
	}
}

// refer reports whether a client may be sent to the follower. A follower that stays silent after clients were sent
// there is cut off or cannot read its log. Sending them again would keep them from reading at all.
func (r *readers) refer(now time.Time) bool {
	if r.referred.IsZero() || now.Sub(r.referred) > referralPause {
		r.referred = now
	}
	return now.Sub(r.referred) <= readerSilence
}

// arrived records that the follower has asked for the watermarks.
func (r *readers) arrived(now time.Time) {
	r.asked, r.referred = now, time.Time{}
	r.present.Store(true)
}

// upToDateLocked reports whether the follower is close enough to the leader to serve consumers, and to
// count as in sync.
func (f *flow) upToDateLocked() bool {
	return f.state == flowLive && f.durable >= max(f.goal, f.readers.due)
}

// Refer chooses the follower to which this leader sends a consumer of r. It returns false if none of the candidates
// is up to date.
func (fr *FollowerReads) Refer(r vtop.Range, candidates []vtop.NodeName) (vtop.NodeName, bool) {
	ld, err := fr.serving(r, vtop.AnyEpoch)
	if err != nil {
		return "", false
	}
	for _, f := range *ld.flows.Load() {
		f.peer.mu.Lock()
		ok := slices.Contains(candidates, f.peer.node) && f.upToDateLocked() && f.readers.refer(time.Now())
		f.peer.mu.Unlock()
		if ok {
			return f.peer.node, true
		}
	}
	return "", false
}

// Watermarks answers a follower that has received a consumer's fetch. It makes the same leader checks as Fetch.
func (e *Engine) Watermarks(_ context.Context, _ transport.Caller,
	req *peerpb.WatermarksRequest) (*peerpb.WatermarksResponse, error) {
	if len(req.Items) > maxFenceItems {
		return nil, fmt.Errorf("%w: %d ranges in one Watermarks request, at most %d", vtop.ErrOverloaded, len(req.Items),
			maxFenceItems)
	}
	resp := &peerpb.WatermarksResponse{}
	for _, item := range req.Items {
		r, err := transport.RangeFrom(item.Range)
		if err != nil {
			return nil, err
		}
		res := &peerpb.WatermarksResult{}
		ld, err := e.serving(r, vtop.Epoch(item.Epoch))
		// A follower whose catalogue is outdated cannot know which of its segments compaction has replaced.
		current := item.CompactionRounds >= e.compactionRounds(r)
		if err == nil && current && ld.settled() && ld.admitReaders(vtop.ReplicaID(item.ReplicaId)) {
			hw, start := ld.highWatermark(), ld.visibleStart()
			res.Permitted, res.HighWatermark, res.LogStart = true, int64(hw), int64(start)
			res.Unstable = int64(hw - lastStable(hw, ld.log.Stable(), start))
		}
		resp.Results = append(resp.Results, res)
	}
	return resp, nil
}

func (e *env) compactionRounds(r vtop.Range) uint64 {
	if rg, ok := e.machine.State().Range(r); ok {
		return rg.Compaction.Rounds
	}
	return 0
}

// admitReaders records that a follower has readers, and reports whether it may serve them.
func (l *leadership) admitReaders(id vtop.ReplicaID) (ok bool) {
	for _, f := range *l.flows.Load() {
		if f.replica == id {
			f.peer.mu.Lock()
			f.readers.arrived(time.Now())
			l.slot.touch()
			ok = f.upToDateLocked()
			f.peer.mu.Unlock()
		}
	}
	return ok
}

// wakeReaders wakes the flows of the followers that have readers, so that they send the new high watermark.
func (l *leadership) wakeReaders() {
	for _, f := range *l.flows.Load() {
		if f.readers.present.Load() {
			f.peer.ready(f)
		}
	}
}
