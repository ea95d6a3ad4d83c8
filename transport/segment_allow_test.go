package transport

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// repairCalls lists all calls that the transfer allowlist protects.
func repairCalls(ctx context.Context, from *node, to Target) map[string]error {
	errs := map[string]error{}
	_, errs["SealTail"] = SealTail.CallAt(ctx, from.client, to, &peerpb.SealTailRequest{})
	_, errs["ListSealed"] = ListSealed.CallAt(ctx, from.client, to, &peerpb.ListSealedRequest{})
	_, errs["ReportDamage"] = ReportDamage.CallAt(ctx, from.client, to, &peerpb.ReportDamageRequest{})
	_, errs["FetchRange"] = from.client.FetchRange(ctx, to, segment, 0, make([]byte, 10))
	_, errs["FetchManifest"] = from.client.FetchManifest(ctx, to, segment, 100)
	return errs
}

func TestRepair_DefaultHandlerRefuses(t *testing.T) {
	onBoth(t, func(t *testing.T, w *world) {
		a, b := w.node("a", clusterA), w.node("b", clusterA)
		for range 2 {
			for call, err := range repairCalls(limit(t), a, b.target()) {
				if !errors.Is(err, ErrUnimplemented) {
					t.Errorf("%s: %v", call, err)
				}
			}
			b.handle(&echo{}) // it answers other calls
		}
	})
}

// TestRepair_AllowlistComesFirst: a node that is not on the allowlist learns nothing, not even whether its request is
// valid.
func TestRepair_AllowlistComesFirst(t *testing.T) {
	onBoth(t, func(t *testing.T, w *world) {
		var refusal atomic.Pointer[error]
		b := w.node("b", clusterA, func(o *Options) {
			o.AllowTransfer = func(c Caller) error {
				if c.Name == "a" {
					return nil
				}
				return *refusal.Load()
			}
		})
		s, _ := newSource(100)
		b.handle(s)
		c := w.node("c", clusterA)
		for _, row := range []struct{ says, want error }{
			{errors.New("it is not registered"), ErrNotAllowed},
			{fmt.Errorf("%w: not caught up", vtop.ErrNotReady), vtop.ErrNotReady},
		} {
			refusal.Store(&row.says)
			b.transfers.Store(maxTransfers) // it must not even learn of an overload
			for call, err := range repairCalls(limit(t), c, b.target()) {
				if !errors.Is(err, row.want) || !strings.Contains(err.Error(), row.says.Error()) {
					t.Errorf("%s: %v, want %v", call, err, row.want)
				}
			}
		}
		if s.asked.Load() != 0 {
			t.Errorf("the handler was asked %d times", s.asked.Load())
		}
		b.transfers.Store(0)
		// Case: the allowlist does not affect other calls, and nodes on it can make all calls.
		if _, err := ReadIndex.CallAt(limit(t), c.client, b.target(),
			&peerpb.ReadIndexRequest{}); !errors.Is(err, ErrUnimplemented) {
			t.Errorf("another call: %v", err)
		}
		buf := make([]byte, 100)
		_, err := w.node("a", clusterA).client.FetchRange(limit(t), b.target(), s.ref, 0, buf)
		must(t, err)
	})
}

func TestRepair_StrangersAreNotEvenAskedAbout(t *testing.T) {
	w, other := newWorld(t, true), newWorld(t, true)
	b := w.node("b", clusterA, func(o *Options) {
		o.AllowTransfer = func(c Caller) error {
			t.Errorf("the allowlist was asked about %+v", c)
			return nil
		}
	})
	s, _ := newSource(100)
	b.handle(s)
	liar := w.node("a", clusterA)
	liar.self.Store(&Self{Name: "c", Cluster: clusterA})
	older := w.node("o", clusterA)
	older.self.Store(&Self{Name: "o", Cluster: clusterA, Generation: 1})
	for _, row := range []struct {
		name string
		from *node
		want error
	}{
		{"a stranger's certificate", other.node("a", clusterA), ErrUnreachable},
		{"no certificate", newWorld(t, false).node("a", clusterA), nil},
		{"a name that is not the certificate's", liar, ErrWrongNode},
		{"another cluster", w.node("x", clusterB), ErrWrongCluster},
		{"another generation", older, ErrWrongGeneration},
		{"no cluster yet", w.node("n", vtop.ClusterID{}), vtop.ErrNotReady},
	} {
		for call, err := range repairCalls(limit(t), row.from, b.target()) {
			if err == nil || row.want != nil && !errors.Is(err, row.want) {
				t.Errorf("%s, %s: %v, want %v", row.name, call, err, row.want)
			}
		}
	}
	// Case: an operator's certificate is for the admin port.
	operator := w.node("d", clusterA)
	operator.client.opt.TLS = w.identity(tlsid.Subject{Role: tlsid.Operator, Name: "d"})
	for call, err := range repairCalls(limit(t), operator, b.target()) {
		if err == nil {
			t.Errorf("operator, %s: answered", call)
		}
	}
	// Case: another node has the address now.
	for call, err := range repairCalls(limit(t), w.node("e", clusterA), Target{Name: "z", Addr: b.target().Addr}) {
		if !errors.Is(err, ErrWrongNode) {
			t.Errorf("recycled address, %s: %v", call, err)
		}
	}
	if s.asked.Load() != 0 {
		t.Errorf("the handler was asked %d times", s.asked.Load())
	}
}
