package transport

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/transport/tlsid"
	"github.com/vtop-log/vtop/transport/transporttest"
)

// echo is a handler that returns what it has received, or err.
type echo struct {
	err  error
	mu   sync.Mutex
	from Caller
	// describes is the node that the response to Identify describes, if not b.
	describes string
}

func (e *echo) Identify(_ context.Context, from Caller, _ *peerpb.IdentifyRequest) (*peerpb.IdentifyResponse, error) {
	return &peerpb.IdentifyResponse{Node: &peerpb.NodeInfo{Name: cmp.Or(e.describes, "b"),
		Version: "answer to " + string(from.Name)}}, e.err
}

func (e *echo) Propose(_ context.Context, from Caller, req *peerpb.ProposeRequest) (*peerpb.ProposeResponse, error) {
	e.mu.Lock()
	e.from = from
	e.mu.Unlock()
	return &peerpb.ProposeResponse{Outcome: req.GetCommand(), Index: 42}, e.err
}

func (e *echo) Fence(_ context.Context, _ Caller, req *peerpb.FenceRequest) (*peerpb.FenceResponse, error) {
	resp := &peerpb.FenceResponse{}
	for _, item := range req.GetItems()[1:] { // one short
		resp.Results = append(resp.Results, &peerpb.FenceResult{Promised: item.GetEpoch()})
	}
	return resp, nil
}

func (e *echo) ReadLog(_ context.Context, _ Caller, req *peerpb.ReadLogRequest) (*peerpb.ReadLogResponse, error) {
	return &peerpb.ReadLogResponse{Batches: bytes.Repeat([]byte{7}, int(req.GetMaxBytes()))}, nil
}

func TestCall_CarriesBytesAndCaller(t *testing.T) {
	onBoth(t, func(t *testing.T, w *world) {
		a, b := w.node("a", clusterA), w.node("b", clusterA)
		h := &echo{}
		b.handle(h)
		resp, err := Propose.CallAt(limit(t), a.client, b.target(), &peerpb.ProposeRequest{Command: []byte("grant")})
		must(t, err)
		if string(resp.GetOutcome()) != "grant" || resp.GetIndex() != 42 {
			t.Fatalf("answer %v", resp)
		}
		if want := *a.self.Load(); h.from.Self != want {
			t.Fatalf("caller %+v, want %+v", h.from, want)
		}
		// Case: a response that is too large for a normal call.
		bulk, err := ReadLog.CallAt(limit(t), a.client, b.target(), &peerpb.ReadLogRequest{MaxBytes: MaxMessage + 1})
		must(t, err)
		if len(bulk.GetBatches()) != MaxMessage+1 {
			t.Fatalf("%d bytes", len(bulk.GetBatches()))
		}
		// Case: the number of results differs from the number of items.
		_, err = Fence.CallAt(limit(t), a.client, b.target(), &peerpb.FenceRequest{Items: []*peerpb.FenceItem{{}, {}}})
		if !errors.Is(err, ErrInvalid) {
			t.Fatalf("short fence answer: %v", err)
		}
	})
}

func TestCall_ErrorsKeepIdentityAndText(t *testing.T) {
	onBoth(t, func(t *testing.T, w *world) {
		a, b := w.node("a", clusterA), w.node("b", clusterA)
		for _, row := range codes {
			if row.err == context.DeadlineExceeded || row.err == context.Canceled {
				continue
			}
			b.handle(&echo{err: fmt.Errorf("range x/1: want 7, found 8: %w", row.err)})
			_, err := Propose.CallAt(limit(t), a.client, b.target(), &peerpb.ProposeRequest{})
			if !errors.Is(err, row.err) || !strings.Contains(err.Error(), "range x/1: want 7, found 8") ||
				!strings.Contains(err.Error(), `node "b"`) {
				t.Errorf("%s came back as %v", row.code, err)
			}
			for _, other := range codes {
				if other.code != row.code && errors.Is(err, other.err) {
					t.Errorf("%s matches %s too", row.code, other.code)
				}
			}
		}
		// Case: an error that is not in the table.
		b.handle(&echo{err: errors.New("odd")})
		_, err := Propose.CallAt(limit(t), a.client, b.target(), &peerpb.ProposeRequest{})
		if err == nil || CodeOf(err) != peerpb.Code_CODE_INTERNAL || !strings.Contains(err.Error(), "odd") {
			t.Errorf("odd error came back as %v", err)
		}
		// Case: a FencedError matches vtop.ErrFenced.
		b.handle(&echo{err: &vtop.FencedError{Claimed: 3, Reason: "lease moved"}})
		if _, err = Propose.CallAt(limit(t), a.client, b.target(),
			&peerpb.ProposeRequest{}); !errors.Is(err, vtop.ErrFenced) {
			t.Errorf("fenced came back as %v", err)
		}
	})
}

func TestCall_NotRaftLeaderNamesTheLeader(t *testing.T) {
	w := newWorld(t, false)
	a, b := w.node("a", clusterA), w.node("b", clusterA)
	hint := &peerpb.LeaderHint{Name: "c", PeerAddr: "10.0.0.3:9640"}
	b.handle(&echo{err: NotRaftLeader("b", hint)})
	_, err := Propose.CallAt(limit(t), a.client, b.target(), &peerpb.ProposeRequest{})
	if !errors.Is(err, ErrNotRaftLeader) || LeaderOf(err).GetPeerAddr() != hint.PeerAddr {
		t.Fatalf("%v, leader %v", err, LeaderOf(err))
	}
	b.handle(&echo{err: NotRaftLeader("b", nil)})
	if _, err = Propose.CallAt(limit(t), a.client, b.target(), &peerpb.ProposeRequest{}); LeaderOf(err) != nil {
		t.Fatalf("leader %v out of nothing", LeaderOf(err))
	}
}

// A new leader refuses calls until it has applied the entries of earlier terms.
func TestNotRaftLeader_OfANewLeader(t *testing.T) {
	err := NotRaftLeader("b", &peerpb.LeaderHint{Name: "b", PeerAddr: "10.0.0.2:9640"})
	if want := `node "b" has won the election, and is not ready yet`; !strings.Contains(err.Error(), want) {
		t.Errorf("got %q, want %q in it", err, want)
	}
	if !errors.Is(err, ErrNotRaftLeader) || LeaderOf(err).GetName() != "b" {
		t.Errorf("%v names the leader %v, want b", err, LeaderOf(err))
	}
}

func TestCall_RefusedUntilAHandlerIsSet(t *testing.T) {
	w := newWorld(t, false)
	a, b := w.node("a", clusterA), w.node("b", clusterA)
	_, err := ReadIndex.CallAt(limit(t), a.client, b.target(), &peerpb.ReadIndexRequest{})
	if !errors.Is(err, ErrUnimplemented) {
		t.Fatalf("without any handler: %v", err)
	}
	b.handle(&echo{})
	_, err = TransferLease.CallAt(limit(t), a.client, b.target(), &peerpb.TransferLeaseRequest{})
	if !errors.Is(err, ErrUnimplemented) {
		t.Fatalf("missing side: %v", err)
	}
}

func TestCall_BeforeThereIsACluster(t *testing.T) {
	onBoth(t, func(t *testing.T, w *world) {
		a, b := w.node("a", vtop.ClusterID{}), w.node("b", clusterA)
		b.handle(&echo{})
		// Only the address is known, not the name.
		resp, err := Identify.CallAt(limit(t), a.client, Target{Addr: b.target().Addr}, &peerpb.IdentifyRequest{})
		must(t, err)
		if resp.GetNode().GetVersion() != "answer to a" {
			t.Fatalf("answer %v", resp)
		}
		if _, err = Propose.CallAt(limit(t), a.client, b.target(),
			&peerpb.ProposeRequest{}); !errors.Is(err, vtop.ErrNotReady) {
			t.Fatalf("propose without a cluster: %v", err)
		}
		if _, err = a.dialer.DialStream(limit(t), b.target(), Heartbeat); !errors.Is(err, vtop.ErrNotReady) {
			t.Fatalf("stream without a cluster: %v", err)
		}
	})
}

// If the response of a node describes another node, the caller refuses it.
func TestCall_IdentifyDescribesTheNodeThatAnswers(t *testing.T) {
	onBoth(t, func(t *testing.T, w *world) {
		a, b := w.node("a", clusterA), w.node("b", clusterA)
		b.handle(&echo{describes: "c"})
		if _, err := Identify.CallAt(limit(t), a.client, Target{Addr: b.target().Addr},
			&peerpb.IdentifyRequest{}); !errors.Is(err,
			ErrWrongNode) {
			t.Fatalf("b describes c: %v", err)
		}
	})
}

// TestStrangers_AreRefusedWithBothSidesNamed: nodes of two clusters (H2) or of two generations refuse each other, also
// if an address was reused.
func TestStrangers_AreRefusedWithBothSidesNamed(t *testing.T) {
	onBoth(t, func(t *testing.T, w *world) {
		b := w.node("b", clusterB)
		b.handle(&echo{})
		b.serve(Heartbeat, func(context.Context, *Stream) { t.Error("stream reached the node") })
		recovered := w.node("r", clusterB)
		recovered.self.Store(&Self{Name: "r", Cluster: clusterB, Generation: 1})
		for _, row := range []struct {
			name  string
			from  *node
			to    Target
			want  error
			texts []string
		}{
			{"another cluster", w.node("a", clusterA), b.target(), ErrWrongCluster,
				[]string{clusterA.String(), clusterB.String(), `"a"`, `"b"`}},
			{"another cluster at a recycled address", w.node("a", clusterA), Target{Addr: b.target().Addr}, ErrWrongCluster,
				[]string{clusterA.String(), clusterB.String()}},
			{"another generation", recovered, b.target(), ErrWrongGeneration, []string{"generation 1", "generation 0"}},
			{"another node", w.node("c", clusterB), Target{Name: "x", Addr: b.target().Addr}, ErrWrongNode, []string{"x", "b"}},
		} {
			t.Run(row.name, func(t *testing.T) {
				_, rpc := Identify.CallAt(limit(t), row.from.client, row.to, &peerpb.IdentifyRequest{})
				_, stream := row.from.dialer.DialStream(limit(t), row.to, Heartbeat)
				_, raft := row.from.Raft().Dial(limit(t), row.to)
				for what, err := range map[string]error{"call": rpc, "stream": stream, "raft": raft} {
					if !errors.Is(err, row.want) {
						t.Errorf("%s: %v, want %v", what, err, row.want)
						continue
					}
					for _, text := range row.texts {
						if !strings.Contains(err.Error(), text) {
							t.Errorf("%s: %q does not name %q", what, err, text)
						}
					}
				}
			})
		}
	})
}

func TestCertificate_BindsTheName(t *testing.T) {
	w, other := newWorld(t, true), newWorld(t, true)
	b := w.node("b", clusterA)
	b.handle(&echo{})
	b.serve(Heartbeat, func(context.Context, *Stream) { t.Error("stream reached the node") })

	// Case: the certificate of a node has another name.
	liar := w.node("a", clusterA)
	liar.self.Store(&Self{Name: "c", Cluster: clusterA})
	refusedBy(t, "false name", liar, b, ErrWrongNode)
	// Case: a certificate of another authority.
	refusedBy(t, "other authority", other.node("a", clusterA), b, nil)
	// Case: an operator's certificate is for the admin port only.
	operator := w.node("d", clusterA)
	operator.client.opt.TLS = w.identity(tlsid.Subject{Role: tlsid.Operator, Name: "d"})
	operator.dialer.opt.TLS = operator.client.opt.TLS
	operator.raft.dialer.opt.TLS = operator.client.opt.TLS
	refusedBy(t, "operator", operator, b, nil)
	// Case: only one side uses TLS.
	plain := newWorld(t, false).node("p", clusterA)
	refusedBy(t, "plaintext to TLS", plain, b, nil)
	refusedBy(t, "TLS to plaintext", w.node("e", clusterA), plain, nil)
	// Case: a node is configured with the certificate of another node.
	opt := b.opt
	opt.Self = func() Self { return Self{Name: "z"} }
	if _, err := NewClient(opt); err == nil || !strings.Contains(err.Error(), `"z"`) ||
		!strings.Contains(err.Error(), `"b"`) {
		t.Errorf("certificate of another node: %v", err)
	}
}

func refusedBy(t *testing.T, what string, from, to *node, want error) {
	t.Helper()
	_, rpc := Identify.CallAt(limit(t), from.client, to.target(), &peerpb.IdentifyRequest{})
	_, stream := from.dialer.DialStream(limit(t), to.target(), Heartbeat)
	_, raft := from.Raft().Dial(limit(t), to.target())
	for plane, err := range map[string]error{"call": rpc, "stream": stream, "raft": raft} {
		if err == nil || want != nil && !errors.Is(err, want) {
			t.Errorf("%s, %s: %v, want %v", what, plane, err, want)
		}
		t.Logf("%s, %s: %v", what, plane, err)
	}
}

func TestAdmit_CanRefuseAnyCaller(t *testing.T) {
	w := newWorld(t, false)
	b := w.node("b", clusterA, func(o *Options) {
		o.Admit = func(c Caller, a Access) error {
			if c.Incarnation < 8 {
				return refusef(vtop.ErrFenced, "incarnation %d of node %q is over", c.Incarnation, c.Name)
			}
			return nil
		}
	})
	a := w.node("a", clusterA)
	_, rpc := Propose.CallAt(limit(t), a.client, b.target(), &peerpb.ProposeRequest{})
	_, stream := a.dialer.DialStream(limit(t), b.target(), Heartbeat)
	_, raft := a.Raft().Dial(limit(t), b.target())
	for plane, err := range map[string]error{"call": rpc, "stream": stream, "raft": raft} {
		if !errors.Is(err, vtop.ErrFenced) {
			t.Errorf("%s: %v, want ErrFenced", plane, err)
		}
	}
}

func TestCall_UnreachableSaysThatNothingWasSent(t *testing.T) {
	onBoth(t, func(t *testing.T, w *world) {
		a, b := w.node("a", clusterA), Target{Name: "b", Addr: transporttest.RefusingAddr(t)}
		_, err := Propose.CallAt(limit(t), a.client, b, &peerpb.ProposeRequest{})
		if !errors.Is(err, ErrUnreachable) || !errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, vtop.ErrTimeout) {
			t.Errorf("call: %v", err)
		}
		if _, err = a.dialer.DialStream(limit(t), b, Heartbeat); !errors.Is(err, ErrUnreachable) ||
			!errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("stream: %v", err)
		}
	})
}

// waiter does not respond until its context ends.
type waiter struct {
	entered chan struct{}
}

func (h waiter) Propose(ctx context.Context, _ Caller, _ *peerpb.ProposeRequest) (*peerpb.ProposeResponse, error) {
	h.entered <- struct{}{}
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestCall_OutcomeUnknownWhenItIs(t *testing.T) {
	onBoth(t, func(t *testing.T, w *world) {
		a, b := w.node("a", clusterA), w.node("b", clusterA)
		h := waiter{entered: make(chan struct{}, 1)}
		b.handle(h)
		// Case: the caller cancels the call. The handler's context must end, otherwise Close would hang.
		ctx, cancel := context.WithCancel(limit(t))
		go func() { <-h.entered; cancel() }()
		_, err := Propose.CallAt(ctx, a.client, b.target(), &peerpb.ProposeRequest{})
		if !errors.Is(err, vtop.ErrTimeout) || !errors.Is(err, context.Canceled) {
			t.Errorf("cancelled: %v", err)
		}
		// Case: the node is closed during a call.
		go func() { <-h.entered; _ = b.Close() }() // closed again at the end
		_, err = Propose.CallAt(limit(t), a.client, b.target(), &peerpb.ProposeRequest{})
		if err == nil || errors.Is(err, ErrUnreachable) {
			t.Errorf("node closed: %v", err)
		}
	})
}

func TestCall_TooManyAreRefused(t *testing.T) {
	w := newWorld(t, false)
	a, b := w.node("a", clusterA), w.node("b", clusterA)
	b.handle(&echo{})
	b.calls.Store(maxCalls)
	_, err := Propose.CallAt(limit(t), a.client, b.target(), &peerpb.ProposeRequest{})
	if !errors.Is(err, vtop.ErrOverloaded) {
		t.Fatalf("call %d: %v", maxCalls+1, err)
	}
	b.calls.Store(0)
	_, err = Propose.CallAt(limit(t), a.client, b.target(), &peerpb.ProposeRequest{})
	must(t, err)
}

func TestCall_TooLargeIsRefused(t *testing.T) {
	w := newWorld(t, false)
	a, b := w.node("a", clusterA), w.node("b", clusterA)
	b.handle(&echo{})
	_, err := Propose.CallAt(limit(t), a.client, b.target(), &peerpb.ProposeRequest{Command: make([]byte, MaxMessage+1)})
	if !errors.Is(err, ErrInvalid) {
		t.Fatalf("request of more than %d bytes: %v", MaxMessage, err)
	}
	_, err = Propose.CallAt(limit(t), a.client, b.target(), &peerpb.ProposeRequest{Command: make([]byte, MaxMessage-100)})
	must(t, err)
	// Case: messages that need much memory when decoded have a lower limit.
	_, err = Join.CallAt(limit(t), a.client, b.target(),
		&peerpb.JoinRequest{LostReason: strings.Repeat("x", MaxControl+1)})
	if !errors.Is(err, ErrInvalid) {
		t.Fatalf("request of more than %d bytes: %v", MaxControl, err)
	}
}
