package replica

import (
	"strings"
	"syscall"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage/vfs"
)

// The followers have room for only one output until a round has freed space.
func TestCompaction_NearlyFullDisksGetSmallerRounds(t *testing.T) {
	t.Parallel()
	c := newTable(t)
	c.set("cleanup.policy", "compact,delete") // segments of different ages are then not merged
	c.segments("x=1 x=2")
	c.skipDays(2)
	c.segments("y=1 y=2")
	c.onAsk(func(_ vtop.NodeName, cmd *fsm.CompactSegments) error {
		if len(cmd.Round.Steps) > 1 {
			return vtop.ErrNoSpace
		}
		return nil
	})
	c.compact()
	c.want("1:x=2 3:y=2")
}

// A leader that cannot get the last round keeps the voters that have it (I1). It stops serving deleted values well
// before their tombstones expire (I2).
func TestCompaction_LeaderIsStuckOneRoundBehind(t *testing.T) {
	c := newTable(t)
	c.segments("x=1 y=1", "x")
	c.sealOn("c")
	crashFS(c.cluster, "c").SetHook(vfs.Fail(vfs.On(vfs.OpWrite, "output-*"), syscall.ENOSPC))
	c.until("a round to end", func() bool { return c.rangeOf(c.id).Compacted() })
	c.lead("c", c.id)
	c.want("0:x=1 1:y=1 2:x")
	c.skipDays(1)
	if len(c.fetch(0)) != 0 {
		t.Error("I2: a deleted value is served although its tombstone is about to expire")
	}
	voter, _ := c.rangeOf(c.id).On("a")
	_, err := c.leader().engine.ChangeReplicas(waiting(t), c.id, fsm.RemoveVoter, "", voter.ID)
	if err == nil || !strings.Contains(err.Error(), "compacted segments") {
		t.Errorf("I1: removing a voter: %v", err)
	}
}
