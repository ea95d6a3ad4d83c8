package liveness

import (
	"context"
	"errors"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// overlap is a voter to which the test opens several streams of one node. Each stream numbers its beats from 1.
type overlap struct {
	*Receiver
	t           *testing.T
	voter, node port
	ended       chan struct{}
}

func newOverlap(t *testing.T) *overlap {
	tracker, _ := newTestTracker()
	o := &overlap{t: t, voter: openPort(t, "v"), node: openPort(t, "f"), ended: make(chan struct{}, 2)}
	o.Receiver = NewReceiver(ReceiverConfig{
		Tracker: tracker, Address: func(vtop.NodeName) (string, bool) { return "", false },
		Evidence: func(vtop.NodeName) {}, Log: hclog.NewNullLogger(),
	})
	o.voter.HandleStream(transport.Heartbeat, func(ctx context.Context, s *transport.Stream) {
		o.Serve(ctx, s)
		o.ended <- struct{}{}
	})
	return o
}

// dial returns a new stream that the voter serves.
func (o *overlap) dial() *transport.Stream {
	o.t.Helper()
	before := o.openStreams()["f"]
	to := transport.Target{Name: "v", Addr: o.voter.Addr().String()}
	s, err := o.node.dialer.DialStream(o.t.Context(), to, transport.Heartbeat)
	if err != nil {
		o.t.Fatal(err)
	}
	o.t.Cleanup(func() { _ = s.Close() })
	eventually(o.t, "the stream", func() bool { return o.openStreams()["f"] != before })
	return s
}

// open returns a new stream that has delivered a beat.
func (o *overlap) open(seq uint64) *transport.Stream {
	o.t.Helper()
	s := o.dial()
	o.beat(s, seq)
	return s
}

// beat returns when the voter has the beat, whose number must differ from the previous one's.
func (o *overlap) beat(s *transport.Stream, seq uint64) {
	o.t.Helper()
	if err := errors.Join(s.SendControl(&peerpb.Beat{Seq: seq, DiskOk: true}), s.Flush()); err != nil {
		o.t.Fatal(err)
	}
	eventually(o.t, "the beat", func() bool { got, _ := o.cfg.Tracker.Seq("f"); return got == seq })
}

// wantNextAcknowledged sends a beat, and requires that the first acknowledgement on the stream is for it.
func (o *overlap) wantNextAcknowledged(s *transport.Stream, seq uint64) {
	o.t.Helper()
	o.beat(s, seq)
	pending := o.Pending()
	if pending["f"] != seq {
		o.t.Fatalf("the pending beats are %v, want %d", pending, seq)
	}
	o.Acknowledge(pending, 1, "v")
	msg, err := recvControl(s)
	if ack, ok := msg.(*peerpb.BeatAck); !ok || ack.GetSeq() != seq {
		o.t.Fatalf("got %v and the error %v, want an acknowledgement of beat %d", msg, err, seq)
	}
}

// A node that gets no acknowledgements stops serving, but keeps its leases, because its beats arrive.
func TestReceiver_KeepsTheStreamsOfANodeApart(t *testing.T) {
	t.Run("a new stream opens during the verification", func(t *testing.T) {
		o := newOverlap(t)
		o.open(60)
		pending := o.Pending()
		fresh := o.open(1)
		o.Acknowledge(pending, 1, "v")
		o.wantNextAcknowledged(fresh, 2)
	})
	t.Run("the verification is older than the new stream's beat of that number", func(t *testing.T) {
		o := newOverlap(t)
		o.open(2)
		pending := o.Pending()
		fresh := o.open(1)
		o.beat(fresh, 2)
		o.Acknowledge(pending, 1, "v")
		o.wantNextAcknowledged(fresh, 3)
	})
	t.Run("the old stream delivers late", func(t *testing.T) {
		o := newOverlap(t)
		old, fresh := o.open(60), o.open(1)
		o.beat(old, 61)
		if pending := o.Pending(); pending["f"] != 1 {
			t.Fatalf("the pending beats are %v, want the new stream's beat 1", pending)
		}
		o.wantNextAcknowledged(fresh, 2)
	})
	t.Run("an abandoned stream is accepted last", func(t *testing.T) {
		o := newOverlap(t)
		live, abandoned := o.open(5), o.open(1)
		_ = abandoned.Close()
		<-o.ended
		o.wantNextAcknowledged(live, 6)
	})
	t.Run("an abandoned stream is accepted last, and its end does not arrive", func(t *testing.T) {
		o := newOverlap(t)
		live := o.open(5)
		o.dial()
		o.wantNextAcknowledged(live, 6)
	})
	t.Run("the old stream delivers before the new stream's first beat", func(t *testing.T) {
		o := newOverlap(t)
		old, fresh := o.open(60), o.dial()
		o.beat(old, 61)
		o.wantNextAcknowledged(fresh, 1)
	})
}
