package replica

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/wait"
)

// send writes frames until the connection breaks or ctx ends. It flushes when the queue is empty, so a single batch is
// sent immediately and many batches share one write.
func (p *peer) send(ctx context.Context, stream *transport.Stream) error {
	var buf []byte
	gathered := 0
	for {
		f, marks := p.pop()
		if len(marks) > 0 {
			if err := p.sendMarks(stream, marks); err != nil {
				return err
			}
			gathered++
		}
		if f != nil {
			n, err := p.step(stream, f, &buf)
			if err != nil {
				return err
			}
			if gathered += n; gathered < flushAfter {
				continue
			}
		}
		if gathered > 0 {
			if err := stream.Flush(); err != nil {
				return err
			}
			gathered = 0
		}
		if f == nil && !p.wake.Wait(ctx) {
			return context.Cause(ctx)
		}
	}
}

// step sends the next frame of a flow and returns the approximate number of bytes written.
func (p *peer) step(stream *transport.Stream, f *flow, buf *[]byte) (int, error) {
	p.mu.Lock()
	switch f.state {
	case flowGone:
		delete(p.flows, f.handle)
		p.mu.Unlock()
		return 64, stream.SendControl(&peerpb.Unfollow{Handle: f.handle, Epoch: int32(f.ld.epoch),
			Reason: "the leadership or the replica ended"})
	case flowFresh:
		if !f.stalled { // asking a stalled follower again is no progress
			f.moved = time.Now()
		}
		f.state, f.stalled = flowAsked, false
		f.ld.slot.touch() // the watchdog waits for the answer
		p.mu.Unlock()
		return 128, stream.SendControl(&peerpb.Follow{
			Handle: f.handle, Range: transport.RangeTo(f.ld.r), ReplicaId: uint64(f.replica), Epoch: int32(f.ld.epoch),
			GrantIndex: f.ld.index, Leader: string(p.sender.self),
			HighWatermark: int64(max(f.ld.highWatermark(), 0)), LogStart: int64(f.ld.log.Start()),
		})
	case flowLive:
		from := f.next
		p.mu.Unlock()
		return p.sendBatches(stream, f, from, buf)
	}
	p.mu.Unlock()
	return 0, nil
}

// sendBatches sends one frame of the batches that the follower is missing. It reads from the tail buffer or from disk,
// however far behind the follower is.
func (p *peer) sendBatches(stream *transport.Stream, f *flow, from vtop.Offset, buf *[]byte) (int, error) {
	log := f.ld.log
	batches, next, base, loan, err := log.LendPeer(from, sendChunk, log.End(), *buf)
	defer loan.Return()
	if err != nil {
		return p.unreadable(stream, f, err)
	}
	if !loan.Lent() && cap(batches) > cap(*buf) && cap(batches) <= 4*sendChunk {
		*buf = batches[:0]
	}
	if len(batches) == 0 {
		return p.sendMark(stream, f)
	}
	hw := f.ld.highWatermark()
	p.mu.Lock()
	if f.state != flowLive || f.next != from {
		p.mu.Unlock()
		p.ready(f) // rewound or dropped meanwhile
		return 0, nil
	}
	behind := f.durable == from
	f.next, f.committed, f.lastFrame = next, hw, len(batches)
	if behind {
		f.moved = time.Now() // the follower was up to date until now
	}
	f.inflight.push(next, len(batches))
	p.inflight += int64(len(batches))
	if next < log.End() {
		p.readyLocked(f)
	}
	p.mu.Unlock()
	p.sender.sentBytes.Add(uint64(len(batches)))
	first := batch.Batch(batches).BaseOffset()
	return len(batches), stream.SendAppend(transport.Append{
		Handle: f.handle, Epoch: f.ld.epoch, SegmentBase: base, Base: first, HighWatermark: max(hw, 0), LogStart: log.Start(),
	}, batches)
}

// unreadable handles a failed read of the leader's log: it resets the follower or pauses the flow.
func (p *peer) unreadable(stream *transport.Stream, f *flow, err error) (int, error) {
	if errors.Is(err, vtop.ErrOffsetOutOfRange) {
		p.mu.Lock()
		live := f.state == flowLive && f.next < f.ld.log.Start()
		p.mu.Unlock()
		if live {
			return p.sendReset(stream, f)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case f.state != flowLive:
	case errors.Is(err, storage.ErrCompacted):
		p.pauseLocked(f, errCopiesCompacted)
	default:
		p.log.Warn("cannot read the log for a lagging follower", "range", p.sender.name(f.ld.r), "at", f.next, "error", err)
		p.pauseLocked(f, err)
	}
	return 0, nil
}

// sendReset asks a follower whose log ends below the log start to restart its log there.
func (p *peer) sendReset(stream *transport.Stream, f *flow) (int, error) {
	base, producers, err := f.ld.log.ResetPoint()
	p.mu.Lock()
	if f.state != flowLive {
		p.mu.Unlock()
		return 0, nil
	}
	if err != nil {
		p.pauseLocked(f, err)
		p.mu.Unlock()
		return 0, nil
	}
	f.state, f.moved = flowAsked, time.Now()
	p.mu.Unlock()
	return 64 + len(producers), stream.SendControl(&peerpb.Reset{
		Handle: f.handle, Epoch: int32(f.ld.epoch), Start: int64(f.ld.log.Start()), SegmentBase: int64(base),
		Producers: producers,
	})
}

// sendMarks sends the high watermark to idle followers, so that a follower that is promoted starts with a recent one.
func (p *peer) sendMarks(stream *transport.Stream, flows []*flow) error {
	var marks []transport.Mark
	p.mu.Lock()
	for _, f := range flows {
		marks = f.appendMarkLocked(marks)
	}
	p.mu.Unlock()
	for part := range slices.Chunk(marks, 4096) {
		if err := stream.SendMarks(part); err != nil {
			return err
		}
	}
	return nil
}

// sendMark sends a new high watermark to a follower that has readers, and returns the number of bytes written.
func (p *peer) sendMark(stream *transport.Stream, f *flow) (int, error) {
	if !f.readers.present.Load() {
		return 0, nil
	}
	p.mu.Lock()
	marks := f.appendMarkLocked(nil)
	p.mu.Unlock()
	if len(marks) == 0 {
		return 0, nil
	}
	return transport.MarkSize, stream.SendMarks(marks)
}

// appendMarkLocked appends the high watermark to marks, unless it was sent to the follower already.
func (f *flow) appendMarkLocked(marks []transport.Mark) []transport.Mark {
	hw := f.ld.highWatermark()
	if f.state != flowLive || f.committed >= hw {
		return marks
	}
	f.committed = hw
	return append(marks, transport.Mark{Handle: f.handle, Epoch: f.ld.epoch, HighWatermark: hw,
		LogStart: f.ld.log.Start()})
}

// sender is the leader's side of replication. It keeps one peer for each node that follows this node.
type sender struct {
	*env
	reporter *reporter

	sentBytes atomic.Uint64
	rebuilds  atomic.Uint64 // connections closed because a follower made no progress

	mu    sync.Mutex
	peers map[vtop.NodeName]*peer
}

// peerOf returns the peer for a node, and starts it on first use.
func (s *sender) peerOf(node vtop.NodeName) *peer {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.peers[node]
	if p == nil {
		p = &peer{sender: s, node: node, log: s.log.With("peer", node), ctx: s.ctx,
			wake: wait.NewSignal(), flows: make(map[uint32]*flow)}
		s.peers[node] = p
		s.goroutine(p.run)
	}
	return p
}

func (s *sender) dial(ctx context.Context, to vtop.NodeName) (*transport.Stream, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return s.cfg.Network.Dial(ctx, to)
}
