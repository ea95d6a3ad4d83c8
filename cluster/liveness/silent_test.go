package liveness

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/wallclock"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// wires is a network of pipes that works in virtual time. Dialed connections arrive at the listener of that name.
type wires struct {
	mu        sync.Mutex
	listeners map[string]chan net.Conn
}

type wireListener struct {
	w      *wires
	name   string
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (w *wires) listen(name string) *wireListener {
	l := &wireListener{w: w, name: name, conns: make(chan net.Conn), closed: make(chan struct{})}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.listeners[name] = l.conns
	return l
}

// Accept implements net.Listener.
func (l *wireListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *wireListener) Close() error { l.once.Do(func() { close(l.closed) }); return nil }

// Addr implements net.Listener.
func (l *wireListener) Addr() net.Addr { return &net.UnixAddr{Name: l.name} }

// DialContext implements transport.NetDialer.
func (w *wires) DialContext(ctx context.Context, _, addr string) (net.Conn, error) {
	w.mu.Lock()
	to := w.listeners[addr]
	w.mu.Unlock()
	if to == nil {
		return nil, syscall.ECONNREFUSED
	}
	mine, theirs := net.Pipe()
	select {
	case to <- theirs:
		return mine, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// answering is a voter that counts its streams. It acknowledges beats, like a verified leader, on the streams
// chosen by answers.
type answering struct {
	mu      sync.Mutex
	streams int
	answers func(stream int) bool
	// sendsTime makes it answer with the time of day, as every reachable voter does.
	sendsTime bool
	// silent ends those answers.
	silent atomic.Bool
}

func (a *answering) opened() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.streams
}

func (a *answering) serve(_ context.Context, s *transport.Stream) {
	a.mu.Lock()
	a.streams++
	answer := a.answers(a.streams)
	a.mu.Unlock()
	for {
		frame, err := s.Recv()
		if err != nil {
			return
		}
		msg, err := transport.DecodeControl(frame.Type, frame.Body)
		frame.Release()
		beat, ok := msg.(*peerpb.Beat)
		if err != nil || !ok {
			return
		}
		if a.sendsTime && !a.silent.Load() && beat.GetSeq()%timeEvery == 1 {
			_ = (&inbound{stream: s}).sendTime(beat.GetSeq(), wallclock.Report{}) // after an error, Recv fails too
		}
		if answer && (s.SendControl(&peerpb.BeatAck{Seq: beat.GetSeq(), Leader: true, QuorumVerified: true,
			Term: 1}) != nil || s.Flush() != nil) {
			return
		}
	}
}

// beating runs fn in virtual time, with a node that sends beats to voters.
func beating(t *testing.T, voters map[vtop.NodeName]*answering, fn func(extended func() time.Duration)) {
	beatingAs(t, false, voters, fn)
}

func beatingAs(t *testing.T, leader bool, voters map[vtop.NodeName]*answering, fn func(func() time.Duration)) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		clock := func() time.Duration { return time.Since(began) + time.Hour }
		w := &wires{listeners: map[string]chan net.Conn{}}
		options := func(name vtop.NodeName) transport.Options {
			return transport.Options{
				Self: func() transport.Self {
					return transport.Self{Name: name, Cluster: vtop.ClusterID{1}, Storage: vtop.StorageID{1}, Incarnation: 7,
						ServerID: "s-" + string(name)}
				},
				Log: hclog.NewNullLogger(), Dialer: w,
			}
		}
		var targets []transport.Target
		for name, v := range voters {
			mux, err := transport.Serve(w.listen(string(name)), options(name))
			if err != nil {
				t.Fatal(err)
			}
			defer mux.Close()
			mux.HandleStream(transport.Heartbeat, v.serve)
			targets = append(targets, transport.Target{Name: name, Addr: string(name)})
		}
		dialer, err := transport.NewDialer(options("f"))
		if err != nil {
			t.Fatal(err)
		}
		defer dialer.Close()
		var mu sync.Mutex
		var last time.Duration
		s := StartSender(SenderConfig{
			Interval: 500 * time.Millisecond, AckTimeout: 6 * time.Second, Leads: func() bool { return leader },
			Voters: func() []transport.Target { return targets },
			Dial: func(ctx context.Context, to transport.Target) (*transport.Stream, error) {
				return dialer.DialStream(ctx, to, transport.Heartbeat)
			},
			Beat: func() *peerpb.Beat { return &peerpb.Beat{DiskOk: true} },
			Extend: func(sent time.Duration) {
				mu.Lock()
				defer mu.Unlock()
				last = max(last, sent)
			},
			Gone: func(vtop.NodeName) {}, Clock: clock, Log: hclog.NewNullLogger(),
		})
		defer s.Close()
		fn(func() time.Duration {
			mu.Lock()
			defer mu.Unlock()
			if last == 0 {
				return -1
			}
			return last - time.Hour
		})
	})
}

// A stream that is open but gets no acknowledgements is replaced: a firewall may have dropped the connection, or
// TCP may have increased its retransmission timeout to minutes during a network failure.
func TestSender_GivesUpAStreamWithoutAcknowledgements(t *testing.T) {
	leader := &answering{answers: func(n int) bool { return n > 2 }}
	beating(t, map[vtop.NodeName]*answering{"v": leader}, func(extended func() time.Duration) {
		time.Sleep(5 * time.Second)
		if n := leader.opened(); n != 1 {
			t.Fatalf("%d streams within the time that an acknowledgement may take", n)
		}
		time.Sleep(15 * time.Second)
		if n := leader.opened(); n != 3 || extended() < 12*time.Second {
			t.Fatalf("%d streams, want a third after two times 6 s; extended from %s", n, extended())
		}
		time.Sleep(time.Hour)
		if n := leader.opened(); n != 3 {
			t.Fatalf("%d streams: one with acknowledgements was replaced", n)
		}
	})
}

// Voters that don't lead acknowledge nothing. Their streams stay open while the leader acknowledges beats. When
// the leader stops, they are opened again, because one of these voters may be the new leader.
func TestSender_KeepsStreamsToRaftFollowers(t *testing.T) {
	follower := &answering{answers: func(int) bool { return false }}
	beating(t, map[vtop.NodeName]*answering{"v": {answers: func(int) bool { return true }}, "w": follower},
		func(extended func() time.Duration) {
			time.Sleep(time.Hour)
			if n := follower.opened(); n != 1 || extended() < 59*time.Minute {
				t.Fatalf("%d streams to a voter that does not lead; extended from %s", n, extended())
			}
		})
}

// After a long silence, TCP repeats its packets only every two minutes. A voter that has returned would miss the beats
// for that long, while the Raft leader acknowledges them.
func TestSender_ReplacesTheStreamToASilentFollower(t *testing.T) {
	follower := &answering{answers: func(int) bool { return false }, sendsTime: true}
	beating(t, map[vtop.NodeName]*answering{"v": {answers: func(int) bool { return true }}, "w": follower},
		func(func() time.Duration) {
			time.Sleep(time.Minute)
			if n := follower.opened(); n != 1 {
				t.Fatalf("%d streams to a voter that answers, want 1", n)
			}
			follower.silent.Store(true)
			time.Sleep(20 * time.Second)
			if n := follower.opened(); n != 2 {
				t.Fatalf("%d streams to a voter that has stopped answering, want 2", n)
			}
		})
}

func TestSender_RaftLeaderReplacesOnlyBrokenStreams(t *testing.T) {
	never := func(int) bool { return false }
	working, broken := &answering{answers: never, sendsTime: true}, &answering{answers: never}
	beatingAs(t, true, map[vtop.NodeName]*answering{"v": working, "w": broken}, func(func() time.Duration) {
		time.Sleep(time.Minute)
		if working.opened() != 1 || broken.opened() < 2 {
			t.Fatalf("%d streams to the voter that answers, want 1; %d to the silent one, want several", working.opened(),
				broken.opened())
		}
	})
}
