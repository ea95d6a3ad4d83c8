package replica

import (
	"testing"
)

// A record with acks=1 has its answer while only the leader stores it. A planned move must wait for it too.
func TestHandover_WaitsForRecordsThatOnlyTheLeaderHas(t *testing.T) {
	c := newCluster(t, 3, 1)
	r, a := c.r(0), c.nodes["a"]
	epoch := c.lead("a", r)
	service := a.engine.NewHandover()
	if _, ok := service.Leading(r, epoch+1); ok {
		t.Error("a call for another epoch would pause this one")
	}
	l, ok := service.Leading(r, epoch)
	if !ok {
		t.Fatal("the leadership was not found")
	}
	a.mustProduce(r, "one")
	a.isolate()
	if res := c.answer(a.send(r, 1, plain("two"))); res.Err != nil || l.Finished() {
		t.Fatalf("error %v, finished %t; want an answer, and an unfinished log", res.Err, l.Finished())
	}
	a.rejoin()
	c.await("the record to reach a majority", l.Finished)
}
