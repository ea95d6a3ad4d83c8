package sim

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/test/history"
	"github.com/vtop-log/vtop/test/simnet"
)

// committedReader follows one range with read_committed, on its leader and its followers. It sometimes goes back, to
// start inside a span or to read what has been compacted or repaired since.
type committedReader struct {
	*client
	r       vtop.Range
	at      vtop.Offset
	history *history.Reader
}

func newCommittedReader(w *world, name string, i int) *committedReader {
	return &committedReader{client: newClient(w, name), r: w.r(i), history: w.history.Reader(name, i)}
}

func committedFetch(at vtop.Offset, maxBytes int, epoch vtop.Epoch) vtop.FetchSpec {
	return vtop.FetchSpec{Offset: at, MaxBytes: maxBytes, AtLeastOne: true, ClientEpoch: epoch, LastFetchedEpoch: -1,
		Committed: true}
}

func (c *committedReader) run(ctx context.Context) {
	for simnet.Sleep(ctx, time.Duration(10+c.rng.IntN(120))*time.Millisecond) == nil {
		if c.rng.IntN(30) == 0 {
			c.at -= vtop.Offset(c.rng.Int64N(min(int64(c.at), 200) + 1))
		}
		if c.world.plan.tiered && c.rng.IntN(40) == 0 {
			c.at = vtop.Offset(c.rng.Int64N(int64(c.at) + 1))
		}
		if c.known[c.r].Holder == "" || c.fetch(ctx) != nil {
			c.refresh(ctx, c.r)
		}
	}
}

func (c *committedReader) fetch(ctx context.Context) error {
	lease := c.known[c.r]
	from, spec := lease.Holder, committedFetch(c.at, 1<<(6+c.rng.IntN(10)), lease.Epoch)
	if c.rng.IntN(3) == 0 {
		from = c.world.hosts[c.rng.IntN(len(c.world.hosts))].name
	}
	res, err := ask(ctx, c.client, from, func(ctx context.Context, q *process) (vtop.FetchResult, error) {
		if from == lease.Holder {
			res, err := q.engine().Fetch(c.r, spec, nil)
			if err == nil {
				q.checkMarkers(c.r, lease.Epoch)
			}
			return res, err
		}
		permit, ok := q.engine().FollowerReads.Permits(ctx, []vtop.Range{c.r})[c.r]
		if !ok {
			return vtop.FetchResult{}, vtop.ErrNotLeader
		}
		return q.engine().FollowerReads.FetchFollower(permit, spec, nil)
	})
	if errors.Is(err, vtop.ErrOffsetOutOfRange) {
		c.at = max(c.at, res.LogStart)
	}
	if err != nil {
		return err
	}
	if from == lease.Holder && res.HighWatermark >= 0 {
		c.history.Stable(int64(res.LastStable()))
	}
	records, next := c.world.visible(c.r, c.at, res)
	c.history.Read(int64(c.at), int64(next), records)
	c.world.trace.mix(c.name, int64(next))
	c.at = next
	return nil
}

// visible filters a response as Kafka's consumer does: it drops a producer's transactional batches from the first
// offset of an aborted span to the next abort marker. It returns the transactions' other records, and the next offset.
func (w *world) visible(r vtop.Range, at vtop.Offset, res vtop.FetchResult) (out []history.Record, next vtop.Offset) {
	spans, dropping := res.Aborted, map[int64]bool{}
	if !slices.IsSortedFunc(spans, func(a, b vtop.AbortedSpan) int { return cmp.Compare(a.First, b.First) }) {
		w.oracle.fail("the aborted spans at %d of range %d are not sorted: %+v", at, r.Index, spans)
	}
	next = at
	for b, err := range batch.All(res.Dst) {
		if err == nil {
			err = b.CheckStored()
		}
		if err != nil {
			w.oracle.fail("I9: a read_committed fetch got an invalid batch from range %d at %d: %v", r.Index, next, err)
			break
		}
		for ; len(spans) > 0 && spans[0].First <= b.LastOffset(); spans = spans[1:] {
			dropping[spans[0].ProducerID] = true
		}
		switch next = max(next, b.LastOffset()+1); {
		case b.IsControl() && !b.Marker().Commit:
			delete(dropping, b.ProducerID())
		case b.IsControl(), b.IsTransactional() && dropping[b.ProducerID()]:
		default:
			_ = b.Records(1<<20, func(rec batch.Record) error { // CheckStored has passed
				if rec.Offset >= at && history.IsTransactional(string(rec.Value)) {
					out = append(out, history.Record{Offset: int64(rec.Offset), Value: string(rec.Value)})
				}
				return nil
			})
		}
	}
	return out, next
}
