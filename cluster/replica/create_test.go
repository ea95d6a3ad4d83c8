package replica

import (
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// J3: a restarting node applies the creation and the deletion of a topic in quick succession. It creates the
// directories after it has handled the deletion. They must still be removed.
func TestCreateMissing_TopicIsDeletedMeanwhile(t *testing.T) {
	c := newCluster(t, 1, 1)
	made := c.createTopic("brief", 2, nil, "a")
	old := c.state()
	ranges := []vtop.Range{{Topic: made, Index: 0}, {Topic: made, Index: 1}}
	c.mustPropose(&fsm.DeleteTopic{ID: made})
	a := c.nodes["a"]
	gone := func() bool {
		return a.store.Get(ranges[0]) == nil && a.store.Get(ranges[1]) == nil &&
			a.engine.slots.get(ranges[0], false) == nil && a.engine.slots.get(ranges[1], false) == nil
	}
	c.await("the deletion to be handled", gone)
	a.engine.createMissing(old, ranges)
	c.await("the directories of the deleted topic to be removed", gone)
}
