package kafka

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/replica"
	"github.com/vtop-log/vtop/fsm"
)

// Embedding the interface hides all optional abilities of the fake.
func TestAdapter_ServesANodeWithoutOptionalAbilities(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	r, n := c.topic("t", 1)[0], c.nodes[0]
	bare := backendOf(struct{ Node }{n})
	n.server.node, n.server.services = bare, bare.services()
	conn := dial(t, n)
	wantCode(t, "produce", produced(conn.ask(t, produceRequest(9, -1, "t", 0, oneBatch("x", nil)))).ErrorCode, nil)
	if end, err := bare.StableOffset(r, vtop.AnyEpoch); err != nil || end.Offset != 1 {
		t.Errorf("the stable offset is %d, %v; want the high watermark", end.Offset, err)
	}
	txn := (&rawProducer{id: "id", Producer: fsm.Producer{ID: 1}}).produce(implicitVersion, "t", 0, "a", 0)
	wantCode(t, "transaction", produced(conn.ask(t, txn)).ErrorCode, kerr.TransactionalIDAuthorizationFailed)
	wantCode(t, "level", n.server.code(classAdmin, bare.RaiseLevel(t.Context(), 2, true)), kerr.InvalidUpdateVersion)
	if _, err := bare.Transactions(); !errors.Is(err, errNoTransactions) || bare.services() != (services{}) {
		t.Errorf("got %v and %+v, want no coordinator and no services", err, bare.services())
	}
	if before := c.catchUps.Load(); bare.refresh(t.Context()) != nil || c.catchUps.Load() != before+1 {
		t.Error("a refresh did not catch up")
	}
}

func TestAdapter_FindsTheAbilitiesOfEmbeddedParts(t *testing.T) {
	type withData struct {
		*cluster.Node
		Data
		Followers
	}
	type withEngine struct {
		*cluster.Node
		*replica.Engine
		Followers
	}
	n := startRealNode(t).Node
	e := n.Engine()
	both := withEngine{n, e, e.FollowerReads}
	for name, c := range map[string]struct {
		node             Node
		ofNode, ofEngine bool
	}{
		"the node":            {withData{n, e, e.FollowerReads}, true, false},
		"the node and engine": {both, true, true},
		"both, more deeply":   {&struct{ *withEngine }{&both}, true, true},
		"the interface":       {struct{ Node }{OnCluster(n)}, false, false},
	} {
		a := backendOf(c.node).(*adapter)
		_, noNews := a.news.(lacking)
		_, noMoves := a.leases.(lacking)
		got := [...]bool{a.has.shares != nil, !noNews, !noMoves, a.has.quiet != nil}
		if want := [...]bool{c.ofNode, c.ofNode, c.ofNode, c.ofEngine}; got != want {
			t.Errorf("%s: share groups, news, moves and fetch sessions are %v, want %v", name, got, want)
		}
	}
}
