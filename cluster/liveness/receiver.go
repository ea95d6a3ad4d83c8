package liveness

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/protobuf/proto"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/wallclock"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// ReceiverConfig configures a Receiver.
type ReceiverConfig struct {
	Tracker *Tracker
	// Address returns the peer address of a node. The receiver connects to it to find out whether the process is
	// running.
	Address func(vtop.NodeName) (string, bool)
	// Evidence is called, from any goroutine, when a verdict may have changed. It must not block.
	Evidence func(vtop.NodeName)
	// Time returns this node's wall clock, which is sent to other nodes. Optional.
	Time func() wallclock.Report
	Log  hclog.Logger
	// Dialer connects to other nodes. Default: a plain net.Dialer.
	Dialer transport.NetDialer
}

// Receiver accepts the beats of other nodes, and acknowledges them after leadership was verified.
type Receiver struct {
	cfg ReceiverConfig

	mu      sync.Mutex
	streams map[vtop.NodeName]*inbound
	looking map[vtop.NodeName]bool
	// accepted counts the streams of all nodes.
	accepted uint64
}

// inbound is one stream. Each numbers its beats from 1, and those of one node can overlap after a network fault.
type inbound struct {
	stream      *transport.Stream
	incarnation vtop.Incarnation
	order       uint64 // higher for a stream that was accepted later
	// latest is the last beat, and pending the last that Pending has returned. Receiver.mu guards both.
	latest, pending uint64

	mu    sync.Mutex // one writer at a time
	acked uint64
}

// NewReceiver creates a receiver. Register its Serve method as the stream handler.
func NewReceiver(cfg ReceiverConfig) *Receiver {
	if cfg.Dialer == nil {
		cfg.Dialer = &net.Dialer{}
	}
	return &Receiver{cfg: cfg, streams: map[vtop.NodeName]*inbound{}, looking: map[vtop.NodeName]bool{}}
}

// Serve reads beats from a stream until it breaks. Then it checks whether the process is still running.
func (r *Receiver) Serve(ctx context.Context, s *transport.Stream) {
	peer := s.Peer()
	in := &inbound{stream: s, incarnation: peer.Incarnation}
	r.mu.Lock()
	r.accepted++
	r.streams[peer.Name], in.order = in, r.accepted
	r.mu.Unlock()
	err := r.read(in, peer)
	r.mu.Lock()
	current := r.streams[peer.Name] == in
	if current {
		delete(r.streams, peer.Name)
	}
	r.mu.Unlock()
	r.cfg.Log.Debug("heartbeat stream ended", "node", peer.Name, "error", err)
	if !current || ctx.Err() != nil {
		return
	}
	_ = s.Close() // a running node opens its next stream only after this one has ended
	r.check(ctx, peer.Name, peer.Incarnation)
}

// timeEvery is the number of beats per answer with the time of day. The first beat of a stream always gets one.
const timeEvery = 25

func (r *Receiver) read(in *inbound, peer transport.Caller) error {
	var last Health
	for {
		msg, err := recvControl(in.stream)
		if err != nil {
			return err
		}
		beat, ok := msg.(*peerpb.Beat)
		if !ok {
			return errors.New("unexpected message on a heartbeat stream")
		}
		if r.cfg.Time != nil && beat.GetSeq()%timeEvery == 1 {
			if err := in.sendTime(beat.GetSeq(), r.cfg.Time()); err != nil {
				return err
			}
		}
		h := healthOf(beat, peer)
		r.record(in, peer.Name, beat.GetSeq(), h)
		if isNews(last, h) {
			r.cfg.Evidence(peer.Name)
		}
		last = h
	}
}

// record notes a beat. Its stream becomes the node's current one, unless a later stream has delivered a beat and is
// still open. A later stream without beats proves nothing: the node may have abandoned it before its hello arrived.
func (r *Receiver) record(in *inbound, node vtop.NodeName, seq uint64, h Health) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.cfg.Tracker.Beat(node, seq, h) {
		return
	}
	in.latest = seq
	if current := r.streams[node]; current == nil || current.latest == 0 || current.order < in.order {
		r.streams[node] = in
	}
}

// recvControl returns the next message of a heartbeat stream.
func recvControl(s *transport.Stream) (proto.Message, error) {
	frame, err := s.Recv()
	if err != nil {
		return nil, err
	}
	defer frame.Release()
	return transport.DecodeControl(frame.Type, frame.Body)
}

func healthOf(b *peerpb.Beat, peer transport.Caller) Health {
	return Health{
		Storage:     peer.Storage,
		Incarnation: peer.Incarnation,
		DiskStalled: time.Duration(b.GetDiskStalledMs()) * time.Millisecond,
		DiskFailing: !b.GetDiskOk(),
		NoSpace:     b.GetNoSpace(),
		Leaving:     b.GetDraining(),
		FreeBytes:   b.GetFreeBytes(),
		Applied:     b.GetAppliedIndex(),
		unreached:   b.GetUnreached(),
		SyncTime:    time.Duration(min(b.GetSyncUs(), uint64(time.Hour.Microseconds()))) * time.Microsecond,
		RoomBytes:   b.GetRoomBytes(),
	}
}

// isNews reports whether a beat has news that should be acted on immediately.
func isNews(last, now Health) bool {
	return last.Incarnation != now.Incarnation || last.DiskFailing != now.DiskFailing || last.NoSpace != now.NoSpace ||
		last.Leaving != now.Leaving || last.unreached != now.unreached
}

// Look checks whether the process of a node is running, if the node has no stream here. A new Raft leader needs
// this for nodes that died earlier; it would otherwise wait for the whole silence limit. incarnation is the
// registered one. Look returns immediately, and the Tracker gets the result.
func (r *Receiver) Look(ctx context.Context, node vtop.NodeName, incarnation vtop.Incarnation) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.streams[node] != nil || r.looking[node] {
		return
	}
	r.looking[node] = true
	go func() {
		r.check(ctx, node, incarnation)
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.looking, node)
	}()
}

// Pending are the last beats that were not acknowledged yet, by node.
type Pending map[vtop.NodeName]uint64

// Pending returns the beats to acknowledge. Verify the leadership *after* this call and before Acknowledge: the
// verification must be later than the beats. Nodes that are unfit are left out: their leases are moving, and they
// must stop serving when the lease time has passed (I7).
func (r *Receiver) Pending() Pending {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := Pending{}
	for name, in := range r.streams {
		seq, incarnation := r.cfg.Tracker.Seq(name)
		if incarnation == in.incarnation && seq != 0 && in.latest != 0 && r.cfg.Tracker.Verdict(name).Alive {
			p[name], in.pending = in.latest, in.latest
		}
	}
	return p
}

// Acknowledge answers the beats of p, unless a new stream has replaced theirs. This node must have verified that it
// leads the given term.
func (r *Receiver) Acknowledge(p Pending, term uint64, self vtop.NodeName) {
	for name, seq := range p {
		r.mu.Lock()
		in := r.streams[name]
		replaced := in == nil || in.pending < seq
		r.mu.Unlock()
		if replaced {
			continue
		}
		if err := in.acknowledge(seq, term, self); err != nil {
			_ = in.stream.Close() // this also ends Serve
		}
	}
}

// sendTime answers a beat with the time of day. Nodes that are not the Raft leader do this too.
func (in *inbound) sendTime(seq uint64, r wallclock.Report) error {
	ack := &peerpb.BeatAck{Seq: seq, UnixMs: -1}
	if !r.Time.IsZero() {
		ack.UnixMs, ack.SteadyMs = r.Time.UnixMilli(), uint64(r.Steady/time.Millisecond)
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	return errors.Join(in.stream.SendControl(ack), in.stream.Flush())
}

func (in *inbound) acknowledge(seq, term uint64, self vtop.NodeName) error {
	in.mu.Lock()
	defer in.mu.Unlock()
	if seq <= in.acked {
		return nil
	}
	in.acked = seq
	ack := &peerpb.BeatAck{Seq: seq, Leader: true, QuorumVerified: true, Term: term, LeaderName: string(self)}
	return errors.Join(in.stream.SendControl(ack), in.stream.Flush())
}
