package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/wait"
)

// peer is this node's one connection for feeding another node's replicas, whatever their number. Two goroutines run
// it while there is a flow: one sends, one receives. Ranges with something to send wait in a queue and take turns, a
// frame each, so that a range that is far behind does not hold up the others.
type peer struct {
	sender *sender
	node   vtop.NodeName
	log    hclog.Logger
	ctx    context.Context
	wake   wait.Signal

	rebuilds atomic.Uint64 // connections torn down because a replica made no progress

	mu       sync.Mutex
	flows    map[uint32]*flow // by handle
	handles  uint32
	queue    []*flow
	head     int
	inflight int64
	marks    bool // told high watermarks are to be sent
	stream   *transport.Stream
	downErr  error
}

// feed makes a flow for one replica and asks it to follow.
func (p *peer) feed(ld *leadership, id vtop.ReplicaID) *flow {
	f := &flow{ld: ld, peer: p, replica: id, moved: time.Now()}
	p.mu.Lock()
	p.handles++
	f.handle = p.handles
	p.flows[f.handle] = f
	p.enqueueLocked(f)
	p.mu.Unlock()
	p.wake.Send()
	return f
}

// drop ends a flow. The follower learns it from the lease, and by Unfollow when there is a connection.
func (p *peer) drop(f *flow) {
	p.mu.Lock()
	known := f.state != flowFresh && f.state != flowGone
	p.inflight -= f.startOverLocked()
	f.state = flowGone
	if !known || p.stream == nil {
		delete(p.flows, f.handle)
	} else {
		p.enqueueLocked(f) // to say Unfollow
	}
	p.mu.Unlock()
	p.wake.Send()
}

// ready puts a flow in the queue if there may be something to send. It is called for every batch that is appended.
func (p *peer) ready(f *flow) {
	p.mu.Lock()
	queued := p.readyLocked(f)
	p.mu.Unlock()
	if queued {
		p.wake.Send()
	}
}

func (p *peer) readyLocked(f *flow) bool {
	if f.queued || f.state != flowLive || f.inflight.bytes >= flowWindow {
		return false
	}
	p.enqueueLocked(f)
	return true
}

func (p *peer) enqueueLocked(f *flow) {
	if f.queued {
		return
	}
	f.queued = true
	if p.head > 0 && p.head == len(p.queue) {
		p.queue, p.head = p.queue[:0], 0
	}
	p.queue = append(p.queue, f)
}

// pop takes the next flow out of the queue; nil if there is none or the connection's window is full.
func (p *peer) pop() (f *flow, marks bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	marks, p.marks = p.marks, false
	if p.head == len(p.queue) || p.inflight >= peerWindow {
		return nil, marks
	}
	f = p.queue[p.head]
	p.queue[p.head] = nil
	p.head++
	if p.head > 1024 && p.head*2 > len(p.queue) {
		p.queue = p.queue[:copy(p.queue, p.queue[p.head:])]
		p.head = 0
	}
	f.queued = false
	return f, marks
}

// retry is the pause after a failure that is likely to pass soon. Each goroutine copies it.
var retry = wait.Backoff{Min: 20 * time.Millisecond, Max: time.Second}

// run keeps a connection while there is anything to feed.
func (p *peer) run() {
	pause := retry
	for p.awaitFlows() {
		began := time.Now()
		err := p.connect()
		p.lost(err)
		if p.ctx.Err() != nil {
			return
		}
		if time.Since(began) > 5*time.Second {
			pause.Reset()
		}
		if pause.Sleep(p.ctx) != nil {
			return
		}
	}
}

func (p *peer) awaitFlows() bool {
	for {
		p.mu.Lock()
		n := len(p.flows)
		p.mu.Unlock()
		if n > 0 {
			return p.ctx.Err() == nil
		}
		select {
		case <-p.wake:
		case <-p.ctx.Done():
			return false
		}
	}
}

// connect dials, sends and receives until the connection breaks.
func (p *peer) connect() error {
	stream, err := p.sender.dial(p.ctx, p.node)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(p.ctx)
	received := make(chan struct{})
	p.mu.Lock()
	p.stream = stream
	p.mu.Unlock()
	go func() {
		defer close(received)
		cancel(p.receive(stream))
	}()
	err = p.send(ctx, stream)
	if cause := context.Cause(ctx); cause != nil && p.ctx.Err() == nil {
		err = cause
	}
	if p.ctx.Err() != nil {
		_ = stream.End(nil) // the connection goes either way
	}
	stream.Close()
	<-received
	cancel(nil)
	return err
}

// lost brings all flows back to their beginning after the connection broke.
func (p *peer) lost(err error) {
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil && p.ctx.Err() == nil && p.downErr == nil && len(p.flows) > 0 {
		p.log.Warn("replication connection lost", "ranges", len(p.flows), "error", err)
	}
	p.stream, p.downErr = nil, err
	clear(p.queue[p.head:])
	p.queue, p.head, p.inflight = p.queue[:0], 0, 0
	for handle, f := range p.flows {
		f.queued = false
		if f.state == flowGone {
			delete(p.flows, handle)
			continue
		}
		f.startOverLocked()
		f.moved, f.why = now, err
		p.enqueueLocked(f)
	}
}

// receive handles the follower's frames until the connection ends.
func (p *peer) receive(stream *transport.Stream) error {
	var acks []transport.Ack
	for {
		frame, err := stream.Recv()
		if err != nil {
			return err
		}
		if frame.Type == transport.FrameAcks {
			acks, err = transport.DecodeAcks(acks[:0], frame.Body)
			for _, a := range acks {
				p.acknowledged(a)
			}
		} else {
			err = p.answered(frame)
		}
		frame.Release()
		if err != nil {
			return err
		}
	}
}

// answered handles a follower's frame other than acknowledgements.
func (p *peer) answered(frame transport.Frame) error {
	if frame.Type == transport.FrameRewind {
		r, err := transport.DecodeRewind(frame.Body)
		if err == nil {
			p.rewound(r)
		}
		return err
	}
	m, err := transport.DecodeControl(frame.Type, frame.Body)
	if err != nil {
		return err
	}
	switch m := m.(type) {
	case *peerpb.FollowOK:
		p.followed(m)
	case *peerpb.Refuse:
		p.refused(m)
	default:
		return fmt.Errorf("%w: unexpected %s frame from a follower", transport.ErrInvalid, frame.Type)
	}
	return nil
}

// acknowledged counts one acknowledgement. It counts under the epoch of the flow only, and for its replica id: an
// answer of an earlier life, epoch or connection finds no flow (A7).
func (p *peer) acknowledged(a transport.Ack) {
	p.mu.Lock()
	f := p.flows[a.Handle]
	if f == nil || f.ld.epoch != a.Epoch || f.state != flowLive || a.Durable > f.ld.log.End() {
		p.mu.Unlock()
		return
	}
	wasFull := p.inflight >= peerWindow
	if a.Durable > f.durable {
		f.durable, f.moved, f.refusals = a.Durable, time.Now(), 0
	}
	f.end = max(f.end, a.End)
	p.inflight -= f.inflight.upTo(a.Durable)
	wake := f.next < f.ld.log.End() && p.readyLocked(f)
	wake = wake || wasFull && p.inflight < peerWindow
	p.mu.Unlock()
	if wake {
		p.wake.Send()
	}
	f.ld.acknowledge(f.replica, a.Durable)
}

// followed begins to feed a replica that has reconciled its log under the flow's epoch.
func (p *peer) followed(m *peerpb.FollowOK) {
	p.mu.Lock()
	f := p.flows[m.Handle]
	waits := f != nil && f.ld.epoch == vtop.Epoch(m.Epoch) && f.waitsLocked()
	p.mu.Unlock()
	if !waits {
		return
	}
	end, durable := vtop.Offset(m.End), vtop.Offset(m.Durable)
	err := f.ld.mayFeed(f.replica, m)
	if errors.Is(err, vtop.ErrReplicaLost) {
		p.sender.handIn.lost(p.node, fsm.LostReplica{Range: f.ld.r, ReplicaID: f.replica}, err.Error())
	}
	p.mu.Lock()
	if !f.waitsLocked() {
		p.mu.Unlock()
		return
	}
	if err != nil {
		p.log.Error("replica does not fit the leader's log", "range", p.sender.name(f.ld.r), "replica", f.replica, "error",
			err)
		p.pauseLocked(f, err)
		p.mu.Unlock()
		return
	}
	p.inflight -= f.inflight.clear()
	if durable > f.durable {
		f.refusals = 0 // who follows and takes nothing has refused once more when it refuses the next batch
	}
	f.state, f.next, f.end, f.durable, f.goal = flowLive, end, end, durable, f.ld.log.End()
	f.moved, f.why = time.Now(), nil
	p.enqueueLocked(f)
	p.mu.Unlock()
	p.wake.Send()
	f.ld.acknowledge(f.replica, durable)
	p.sender.watches.moved(f.ld.r)
}

// rewound goes on from where the follower's log ends.
func (p *peer) rewound(r transport.Rewind) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f := p.flows[r.Handle]
	if f == nil || f.ld.epoch != r.Epoch || f.state != flowLive || r.End > f.next {
		return
	}
	f.next, f.end = r.End, r.End
	p.inflight -= f.inflight.clear()
	p.enqueueLocked(f)
	p.wake.Send()
}

// refused asks again later, unless the follower knows that the lease of this leader is over.
func (p *peer) refused(m *peerpb.Refuse) {
	err := transport.RefusalOf(m)
	p.mu.Lock()
	f := p.flows[m.Handle]
	if f == nil || f.ld.epoch != vtop.Epoch(m.Epoch) || f.state == flowGone {
		p.mu.Unlock()
		return
	}
	if granted := vtop.Epoch(m.Granted); granted > f.ld.epoch {
		p.mu.Unlock()
		f.ld.deposed(granted, p.node)
		return
	}
	defer p.mu.Unlock()
	if f.refusals == 0 {
		p.log.Info("replica refuses to follow", "range", p.sender.name(f.ld.r), "replica", f.replica, "epoch", f.ld.epoch,
			"error", err)
	}
	p.pauseLocked(f, err)
	p.wake.Send() // its bytes are no longer in flight
}

func (p *peer) pauseLocked(f *flow, err error) {
	p.inflight -= f.startOverLocked()
	f.state, f.why = flowPaused, err
	f.retry = time.AfterFunc(wait.Pause(min(f.refusals, 5), retry.Min, retry.Max), func() {
		p.mu.Lock()
		if f.state == flowPaused {
			f.state = flowFresh
			p.enqueueLocked(f)
		}
		p.mu.Unlock()
		p.wake.Send()
	})
	f.refusals++
}
