package replica

import (
	"strings"
	"sync"
	"testing"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage/vfs"
)

func TestDirectories_DeletionsDoNotHoldUpAFailover(t *testing.T) {
	const ranges = 3 * slowWorkers
	c := newCluster(t, 3, 1, withCrashFS())
	r, old := c.r(0), c.createTopic("old", ranges, nil, "a", "b", "c")
	c.lead("a", r)
	opened := make(chan struct{})
	open := sync.OnceFunc(func() { close(opened) })
	defer open()
	for name := range c.nodes {
		crashFS(c, name).SetHook(func(op vfs.Op) error {
			if op.Kind == vfs.OpRename && strings.Contains(op.Name, old.String()) {
				<-opened
			}
			return nil
		})
	}
	due := func() int { return c.nodes["c"].engine.DirectoriesDue() }
	c.mustPropose(&fsm.DeleteTopic{ID: old})
	c.await("the deletions to wait", func() bool { return due() >= ranges })
	c.lead("b", r)
	c.nodes["b"].mustProduce(r, "x")
	if due() < ranges {
		t.Errorf("only %d deletions are still waiting, so the test shows nothing", due())
	}
	open()
	c.await("the deletions to end", func() bool { return due() == 0 && len(c.nodes["c"].store.List()) == 1 })
}
