package replica

import (
	"testing"

	"github.com/vtop-log/vtop"
)

// C1, C4: an isolated leader returns end offsets until its deadline, while its follower already leads. A client can
// distinguish the two only by the epoch in the response. That must work before the new epoch has a record.
func TestEngine_EndOffsetHasTheLeadersEpoch(t *testing.T) {
	c := newCluster(t, 3, 1)
	r := c.r(0)
	c.lead("a", r)
	c.nodes["a"].mustProduce(r, "x")
	c.awaitSame("a", r)
	before, err := c.nodes["a"].engine.EndOffset(r, vtop.AnyEpoch)
	if err != nil {
		t.Fatal(err)
	}
	c.kill("a")
	c.lead("b", r)
	var after vtop.EpochOffset
	c.await("the end from the new leader", func() bool {
		after, err = c.nodes["b"].engine.EndOffset(r, vtop.AnyEpoch)
		return err == nil
	})
	if after.Offset != before.Offset || after.Epoch <= before.Epoch {
		t.Errorf("the old leader returned end %d in epoch %d, the new one %d in epoch %d: want the same end, a later epoch",
			before.Offset, before.Epoch, after.Offset, after.Epoch)
	}
}
