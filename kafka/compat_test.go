package kafka

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop"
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
