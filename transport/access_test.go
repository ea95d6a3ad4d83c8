package transport

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// Every call and kind of stream needs a decision about which callers may use it.
func TestAccess_HasARowForEverything(t *testing.T) {
	access := map[string]Access{}
	for _, m := range methods {
		access[m.path] = m.access
	}
	for purpose, a := range accessOf {
		access[purpose.String()] = a
	}
	var want []string
	services := peerpb.File_transport_peerpb_peer_proto.Services()
	repairs := peerpb.File_transport_peerpb_repair_proto.Services()
	for _, service := range []protoreflect.ServiceDescriptor{services.Get(0), repairs.Get(0)} {
		for i := range service.Methods().Len() {
			want = append(want, "/"+string(service.FullName())+"/"+string(service.Methods().Get(i).Name()))
		}
	}
	for number, name := range peerpb.Purpose_name {
		if number != 0 {
			want = append(want, name)
		}
	}
	if services.Len() != 1 || repairs.Len() != 1 || len(want) < 10 {
		t.Fatalf("%d and %d services, %d things to ask for: this test is wrong", services.Len(), repairs.Len(), len(want))
	}
	for _, what := range want {
		if access[what] == 0 {
			t.Errorf("%s has no row in the table of access: decide which callers may use it", what)
		}
	}
	for what := range access {
		if !slices.Contains(want, what) {
			t.Errorf("the table of access has a row for %s, which does not exist", what)
		}
	}
}

// A node that was removed loses its connections, and gets the reason when it comes back. It may still ask to join.
func TestRecheck_ClosesTheConnectionsOfARemovedNode(t *testing.T) {
	onBoth(t, func(t *testing.T, w *world) {
		var removed atomic.Bool
		b := w.node("b", clusterA, func(o *Options) {
			o.Admit = func(c Caller, _ Access) error {
				if removed.Load() && c.Name == "a" {
					return refusef(ErrRemoved, "node %q", c.Name)
				}
				return nil
			}
		})
		b.handle(&echo{})
		b.serve(Replication, func(_ context.Context, s *Stream) { _, _ = s.Recv() })
		a, c := w.node("a", clusterA), w.node("c", clusterA)
		streams := map[vtop.NodeName]*Stream{}
		for _, n := range []*node{a, c} {
			s, err := n.dialer.DialStream(limit(t), b.target(), Replication)
			must(t, err)
			streams[n.self.Load().Name] = s
		}
		raft, err := a.Raft().Dial(limit(t), b.target())
		must(t, err)
		removed.Store(true)
		b.Recheck()
		if _, err := streams["a"].Recv(); !errors.Is(err, ErrCut) {
			t.Errorf("stream of the removed node: %v, want ErrCut", err)
		}
		closedByPeer(t, raft)
		if _, err := a.dialer.DialStream(limit(t), b.target(), Replication); !errors.Is(err, ErrRemoved) {
			t.Errorf("new stream of the removed node: %v, want ErrRemoved", err)
		}
		if _, err := Propose.CallAt(limit(t), a.client, b.target(), &peerpb.ProposeRequest{}); !errors.Is(err, ErrRemoved) {
			t.Errorf("call of the removed node: %v, want ErrRemoved", err)
		}
		if _, err := Identify.CallAt(limit(t), a.client, b.target(), &peerpb.IdentifyRequest{}); err != nil {
			t.Errorf("the removed node looks for a cluster: %v", err)
		}
		must(t, streams["c"].End(nil))
		if _, err := streams["c"].Recv(); errors.Is(err, ErrRemoved) {
			t.Errorf("stream of another node: %v", err)
		}
	})
}
