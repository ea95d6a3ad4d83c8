package replica

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/compaction"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

const (
	// PermitTime is how long a waiting fetch may use a Permit before it must ask for a new one.
	PermitTime = time.Second
	// permitTimeout is how long a follower waits for the leader's watermarks.
	permitTimeout = time.Second
)

// FollowerReads lets consumers read from a follower (docs/internals/protocol.md, section 10). This file has the
// follower's side, and readers.go the leader's.
type FollowerReads struct {
	*env
	compactor *compaction.Compactor
}

// Permit allows one fetch request to read one range from this follower. It has the leader's watermarks from after the
// request arrived, so they are not below any that the client has seen (I7). The zero value allows nothing.
type Permit struct {
	link                *link
	high, stable, start vtop.Offset
}

// Permits asks the leaders of the ranges for their watermarks, with one call per node. A range gets no permit if this
// node does not follow it or lags, or if its leader does not answer.
func (fr *FollowerReads) Permits(ctx context.Context, ranges []vtop.Range) map[vtop.Range]Permit {
	byLeader := map[vtop.NodeName][]*link{}
	for _, r := range ranges {
		if s := fr.slots.get(r, false); s != nil {
			if f := s.following.Load(); f != nil && f.readable() {
				f.hasReaders.Store(true)
				byLeader[f.session.from.Name] = append(byLeader[f.session.from.Name], f)
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, permitTimeout)
	defer cancel()
	permits := make(map[vtop.Range]Permit, len(ranges))
	var mu sync.Mutex
	var wg sync.WaitGroup
	for leader, links := range byLeader {
		wg.Go(func() {
			for part := range slices.Chunk(links, maxFenceItems) {
				granted := fr.ask(ctx, leader, part)
				mu.Lock()
				maps.Copy(permits, granted)
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return permits
}

func (fr *FollowerReads) ask(ctx context.Context, leader vtop.NodeName, links []*link) map[vtop.Range]Permit {
	req := &peerpb.WatermarksRequest{}
	for _, f := range links {
		req.Items = append(req.Items, &peerpb.WatermarksItem{Range: transport.RangeTo(f.r), ReplicaId: uint64(f.replica),
			Epoch: int32(f.epoch), CompactionRounds: fr.compactionRounds(f.r)})
	}
	resp, err := transport.Watermarks.Call(ctx, fr.cfg.Network, leader, req)
	if err != nil || len(resp.Results) != len(links) {
		return nil
	}
	granted := make(map[vtop.Range]Permit, len(links))
	for i, res := range resp.Results {
		if res.Permitted {
			granted[links[i].r] = Permit{link: links[i], high: vtop.Offset(res.HighWatermark),
				stable: vtop.Offset(res.HighWatermark - res.Unstable), start: vtop.Offset(res.LogStart)}
		}
	}
	return granted
}

var errAskLeader = fmt.Errorf("%w: this follower cannot serve the fetch", vtop.ErrNotLeader)

// FetchFollower is like Engine.Fetch on a follower. Its only error is vtop.ErrNotLeader: a follower leaves it to the
// leader to report that an offset is out of range, or that the client's log diverges.
func (fr *FollowerReads) FetchFollower(p Permit, spec vtop.FetchSpec, dst []byte) (vtop.FetchResult, error) {
	f := p.link
	if f == nil || checkEpoch(f.r, spec.ClientEpoch, f.epoch) != nil || spec.LastFetchedEpoch > f.epoch {
		return vtop.FetchResult{}, errAskLeader
	}
	s := fr.slots.get(f.r, false)
	if s == nil {
		return vtop.FetchResult{}, errAskLeader
	}
	log := s.opened()
	if log == nil {
		return vtop.FetchResult{}, errAskLeader
	}
	high := s.knownHighWatermark(p.high)
	if spec.Offset < p.start || spec.Offset > high || fr.diverging(f.r, spec, p.start, high) != nil {
		return vtop.FetchResult{}, errAskLeader
	}
	// The log is a prefix of the leader's, so its own stable offset is one that the leader has reached too.
	limit, stable, err := min(high, log.End()), log.Stable(), errAskLeader
	res := vtop.FetchResult{HighWatermark: high, LogStart: p.start, Unstable: high - lastStable(high, stable, p.stable)}
	if spec.Offset >= limit || fr.compactor.Readable(log, spec.Offset) {
		res.Dst, res.Aborted, err = fr.readRange(log, spec, limit, stable, dst)
	}
	if err != nil && !errors.Is(err, vtop.ErrOffsetOutOfRange) {
		now := time.Now()
		f.readFailed.Store(&now)
	}
	// I2: while the link is active, the log is a prefix of the log of the leader that reported the high watermark.
	if err != nil || !f.active.Load() {
		return vtop.FetchResult{}, errAskLeader
	}
	return res, nil
}

// readable reports whether the replica may ask for a permit. After a failed read it does not ask for a while, which
// makes the leader stop sending clients here.
func (f *link) readable() bool {
	failed := f.readFailed.Load()
	return f.active.Load() && (failed == nil || time.Since(*failed) > referralPause)
}
