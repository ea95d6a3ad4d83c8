package repair

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/segsource"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/wait"
)

// item is one piece of work: the manifest of a segment (chunk -1), or a chunk of it.
type item struct {
	in    *incoming
	m     *manifest.Manifest
	chunk int
}

// work runs one worker of a source. It waits for the budget before it takes an item, so that a throttled source does
// not hold an item that another source could fetch.
func (x *transfer) work(ctx context.Context, src *source) {
	for x.ready(ctx, src) {
		if x.take(ctx, src) != nil {
			return
		}
		it, ok := x.next(src)
		used := 0
		if ok {
			used = x.do(ctx, src, it)
		}
		x.giveBack(src, chunkSize-used)
	}
}

// ready waits until the source has work and its backoff has ended. It returns false once ctx has ended.
func (x *transfer) ready(ctx context.Context, src *source) bool {
	for {
		x.mu.Lock()
		_, ok := x.findLocked(src)
		pause := src.retry.Left()
		changed := x.changed
		x.mu.Unlock()
		if ok && pause <= 0 {
			return ctx.Err() == nil
		}
		if pause <= 0 {
			pause = stealAfter // by then, another source may be late with a chunk
		}
		select {
		case <-changed:
		case <-time.After(pause):
		case <-ctx.Done():
			return false
		}
	}
}

// take reserves one chunk from the job's fixed rate if it has one. Otherwise it uses the budgets of the source and of
// this node.
func (x *transfer) take(ctx context.Context, src *source) error {
	if x.t.limit != nil {
		return x.t.limit.Take(ctx, chunkSize)
	}
	if err := src.budget.Take(ctx, chunkSize); err != nil {
		return err
	}
	if err := x.own.Take(ctx, chunkSize); err != nil {
		src.budget.GiveBack(chunkSize)
		return err
	}
	return nil
}

func (x *transfer) giveBack(src *source, n int) {
	if x.t.limit != nil {
		x.t.limit.GiveBack(n)
		return
	}
	src.budget.GiveBack(n)
	x.own.GiveBack(n)
}

// next takes the next item for a source.
func (x *transfer) next(src *source) (item, bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	it, ok := x.findLocked(src)
	if !ok {
		return it, false
	}
	x.busy++
	if it.chunk < 0 {
		it.in.state = isOpening
		return it, true
	}
	f := it.in.inFlight[it.chunk]
	if f == nil {
		it.in.missing = slices.DeleteFunc(it.in.missing, func(i int) bool { return i == it.chunk })
		f = &flight{}
		it.in.inFlight[it.chunk] = f
	}
	f.since, f.by = time.Now(), append(f.by, src.node)
	return it, true
}

// findLocked finds the next item for a source. It prefers the next chunk of an open segment, then the manifest of the
// next segment unless too many are open, then a chunk that another source is late with.
func (x *transfer) findLocked(src *source) (item, bool) {
	if x.halted != nil || x.sources[src.node] != src {
		return item{}, false
	}
	open := 0
	for _, in := range x.needed {
		switch in.state {
		case isOpen:
			open++
			if len(in.missing) > 0 && in.refused[src.node] == "" {
				return item{in, in.m, in.missing[0]}, true
			}
		case isOpening, isFinishing:
			open++
		}
	}
	if open < maxOpenSegments {
		for _, in := range x.needed {
			if in.state == isPending && in.refused[src.node] == "" {
				return item{in, nil, -1}, true
			}
		}
	}
	for _, in := range x.needed {
		if in.refused[src.node] != "" {
			continue
		}
		for i, f := range in.inFlight {
			if len(f.by) == 1 && f.by[0] != src.node && time.Since(f.since) > stealAfter {
				return item{in, in.m, i}, true
			}
		}
	}
	return item{}, false
}

// do fetches one item and returns how many bytes of the budget it used.
func (x *transfer) do(ctx context.Context, src *source, it item) (used int) {
	var err error
	if it.chunk < 0 {
		used, err = x.open(ctx, src, it.in)
	} else {
		used, err = x.fetch(ctx, src, it)
	}
	if err != nil {
		x.failed(ctx, src, it.in, it.chunk, err)
	}
	x.mu.Lock()
	if err == nil {
		src.retry = wait.Retry{}
	}
	x.putLocked(src, it)
	finish := it.in.state == isOpen && it.in.left == 0
	if finish {
		it.in.state = isFinishing
	}
	x.mu.Unlock()
	if finish {
		x.finish(it.in)
	}
	x.mu.Lock()
	x.busy--
	x.broadcastLocked()
	x.mu.Unlock()
	return used
}

// putLocked requeues an item unless it was fetched.
func (x *transfer) putLocked(src *source, it item) {
	if it.chunk < 0 {
		if it.in.state == isOpening {
			it.in.state = isPending
		}
		return
	}
	f := it.in.inFlight[it.chunk]
	if f == nil {
		return // written, by this source or another one
	}
	f.by = slices.DeleteFunc(f.by, func(n vtop.NodeName) bool { return n == src.node })
	if len(f.by) == 0 {
		delete(it.in.inFlight, it.chunk)
		it.in.missing = append([]int{it.chunk}, it.in.missing...)
	}
}

// segment describes a segment of the job's range to a source.
func (x *transfer) segment(in *incoming) segsource.Segment {
	return segsource.Segment{Range: x.t.rng, Base: in.Base, End: in.End, Bytes: in.Bytes, Root: in.Root}
}

// open fetches a segment's manifest and starts staging the segment. Area.Begin compares the manifest's root hash with
// the catalogue's.
func (x *transfer) open(ctx context.Context, src *source, in *incoming) (used int, err error) {
	encoded, err := src.segments.Manifest(ctx, x.segment(in))
	if err != nil {
		return 0, err
	}
	used = min(len(encoded), chunkSize)
	m, err := x.area.Begin(in.Base, in.Root, encoded)
	if errors.Is(err, vtop.ErrDamaged) || err == nil && (m.End != in.End || m.Size != in.Bytes) {
		x.drop(src, in.SealedSegment, -1, err)
		return used, nil
	}
	var missing []int
	if err == nil {
		missing, err = x.area.Missing(in.Base)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if err != nil {
		x.haltLocked(x.t.diskFailed(err))
		return used, nil
	}
	bytes := int64(0)
	for _, i := range missing {
		_, n := m.ChunkRange(i)
		bytes += int64(n)
	}
	in.m, in.missing, in.left, in.state = m, missing, len(missing), isOpen
	x.left -= in.Bytes - bytes
	x.done += in.Bytes - bytes
	x.moved = time.Now()
	return used, nil
}

// fetch fetches one chunk, and writes it only if it passes verification.
func (x *transfer) fetch(ctx context.Context, src *source, it item) (used int, err error) {
	in, chunk := it.in, it.chunk
	buf, err := x.r.buffers.get(ctx)
	if err != nil {
		return 0, err
	}
	defer x.r.buffers.put(buf)
	pos, n := it.m.ChunkRange(chunk)
	pressure, err := src.segments.Read(ctx, x.segment(in), pos, buf[:n])
	if err != nil {
		return n, err
	}
	src.budget.Observe(pressure)
	err = x.area.WriteChunk(in.Base, chunk, buf[:n])
	if errors.Is(err, vtop.ErrDamaged) {
		x.drop(src, in.SealedSegment, chunk, err)
		return n, nil
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	switch {
	case in.inFlight[chunk] == nil:
		return n, nil // another source was faster, and the segment may be finished
	case err != nil:
		x.haltLocked(x.t.diskFailed(err))
		return n, nil
	}
	delete(in.inFlight, chunk)
	in.left--
	x.left -= int64(n)
	x.done += int64(n)
	src.fresh += int64(n)
	x.t.used[src.node] = true
	x.moved = time.Now()
	return n, nil
}

// finish makes a segment durable once it has all its chunks.
func (x *transfer) finish(in *incoming) {
	err := x.area.Finish(in.Base)
	x.mu.Lock()
	defer x.mu.Unlock()
	if err == nil {
		in.state, in.m = isComplete, nil
		x.moved = time.Now()
		return
	}
	// A failed fsync is never retried. The staging has dropped the segment, so it must be fetched again.
	in.state, in.m = isPending, nil
	x.left += in.Bytes
	x.done = max(x.done-in.Bytes, 0)
	x.haltLocked(x.t.diskFailed(err))
}
