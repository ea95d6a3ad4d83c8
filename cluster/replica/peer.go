package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/diskreserve"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/wait"
)

// peer is the single connection over which this node replicates all its ranges to one other node. While it has flows,
// one goroutine sends and one receives. Flows with data wait in a queue and send one frame per turn, so that a range
// that is far behind does not delay the others.
type peer struct {
	sender *sender
	node   vtop.NodeName
	log    hclog.Logger
	ctx    context.Context
	wake   wait.Signal

	mu       sync.Mutex
	flows    map[uint32]*flow // by handle
	handles  uint32
	queue    flowQueue
	inflight int64
	marks    []*flow // their high watermarks need to be sent
	stream   *transport.Stream
	downErr  error
}

// addFlow creates a flow for one replica and asks the replica to follow.
func (p *peer) addFlow(ld *leadership, id vtop.ReplicaID) *flow {
	f := &flow{ld: ld, peer: p, replica: id, moved: time.Now(), grace: connectTicks}
	p.mu.Lock()
	p.handles++
	f.handle = p.handles
	p.flows[f.handle] = f
	p.queue.push(f)
	p.mu.Unlock()
	p.wake.Send()
	return f
}

// drop ends a flow. If the follower is connected, it receives an Unfollow frame. Otherwise it learns of the change from
// the metadata.
func (p *peer) drop(f *flow) {
	p.mu.Lock()
	known := f.state != flowFresh && f.state != flowGone
	p.inflight -= f.startOverLocked()
	f.state = flowGone
	if !known || p.stream == nil {
		delete(p.flows, f.handle)
	} else {
		p.queue.push(f) // to send Unfollow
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
	p.queue.push(f)
	return true
}

// pop removes the next flow from the queue. It returns nil if the queue is empty or the connection's window is full.
func (p *peer) pop() (f *flow, marks []*flow) {
	p.mu.Lock()
	defer p.mu.Unlock()
	marks, p.marks = p.marks, nil
	return p.queue.pop(p.inflight), marks
}

// retry is the backoff after a transient failure. Each goroutine uses its own copy.
var retry = wait.Backoff{Min: 20 * time.Millisecond, Max: time.Second}

// run keeps a connection open while the peer has flows.
func (p *peer) run() {
	pause := retry
	for p.awaitFlows() {
		began := time.Now()
		p.lost(p.connect())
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
		if !p.wake.Wait(p.ctx) {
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
		_ = stream.End(nil) // the connection is closed even if this fails
	}
	stream.Close()
	<-received
	cancel(nil)
	return err
}

// lost resets all flows after the connection broke.
func (p *peer) lost(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil && p.ctx.Err() == nil && p.downErr == nil && len(p.flows) > 0 {
		p.log.Warn("replication connection lost", "ranges", len(p.flows), "error", err)
	}
	p.stream, p.downErr = nil, err
	p.queue, p.inflight = flowQueue{}, 0
	for handle, f := range p.flows {
		f.queued = false
		if f.state == flowGone {
			delete(p.flows, handle)
			continue
		}
		f.startOverLocked()
		f.why, f.noSpace = err, false
		p.queue.push(f)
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

// acknowledged handles one acknowledgement. It is ignored unless its handle and epoch match a live flow. An
// acknowledgement from an earlier replica, epoch or connection matches no flow (A7).
func (p *peer) acknowledged(a transport.Ack) {
	p.mu.Lock()
	f := p.flows[a.Handle]
	if f == nil || f.ld.epoch != a.Epoch || f.state != flowLive || a.Durable > f.ld.log.End() {
		p.mu.Unlock()
		return
	}
	wasFull := p.inflight >= heavyWindow
	if a.Durable > f.durable {
		f.durable, f.moved, f.refusals, f.noSpace = a.Durable, time.Now(), 0, false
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

// followed starts sending to a replica that has reconciled its log in the flow's epoch.
func (p *peer) followed(m *peerpb.FollowOK) {
	p.mu.Lock()
	f := p.flows[m.Handle]
	waits := f != nil && f.ld.epoch == vtop.Epoch(m.Epoch) && f.waitsLocked()
	p.mu.Unlock()
	if !waits {
		return
	}
	end, durable := vtop.Offset(m.End), vtop.Offset(m.Durable)
	err := f.ld.checkFollower(f.replica, m)
	if errors.Is(err, vtop.ErrReplicaLost) {
		p.sender.reporter.lost(p.node, fsm.LostReplica{Range: f.ld.r, ReplicaID: f.replica}, err.Error())
	}
	p.mu.Lock()
	if !f.waitsLocked() {
		p.mu.Unlock()
		return
	}
	if err != nil {
		p.log.Error("follower's log does not match the leader's log", "range", p.sender.name(f.ld.r), "replica", f.replica,
			"error",
			err)
		p.pauseLocked(f, err)
		p.mu.Unlock()
		return
	}
	p.inflight -= f.inflight.clear()
	if durable > f.durable {
		f.refusals = 0 // only progress resets the backoff: a replica may accept Follow and then refuse every batch
	}
	f.state, f.next, f.end, f.durable, f.goal = flowLive, end, end, durable, f.ld.log.End()
	f.moved, f.why = time.Now(), nil
	p.queue.push(f)
	p.mu.Unlock()
	p.wake.Send()
	f.ld.acknowledge(f.replica, durable)
	p.sender.watches.moved(f.ld.r)
}

// rewound resumes sending at the follower's log end.
func (p *peer) rewound(r transport.Rewind) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f := p.flows[r.Handle]
	if f == nil || f.ld.epoch != r.Epoch || f.state != flowLive || r.End > f.next {
		return
	}
	f.next, f.end = r.End, r.End
	p.inflight -= f.inflight.clear()
	p.queue.push(f)
	p.wake.Send()
}

// refused schedules a retry. If the follower knows a later epoch, it ends the leadership instead.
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
	f.noSpace = errors.Is(err, vtop.ErrNoSpace) || diskreserve.MentionsFull(err)
	p.wake.Send() // its bytes are no longer in flight
}

func (p *peer) pauseLocked(f *flow, err error) {
	p.inflight -= f.startOverLocked()
	f.state, f.why = flowPaused, err
	f.retry = time.AfterFunc(wait.Pause(min(f.refusals, 5), retry.Min, retry.Max), func() {
		p.mu.Lock()
		if f.state == flowPaused {
			f.state = flowFresh
			p.queue.push(f)
		}
		p.mu.Unlock()
		p.wake.Send()
	})
	f.refusals++
}
