package cluster

import (
	"github.com/vtop-log/vtop/cluster/internal/aside"
)

// startSweeper starts to delete what this node has set aside, once the other nodes have its records.
func (c *Core) startSweeper() {
	c.sweeper = aside.Start(aside.Config{
		Self: c.cfg.Name, Store: c.store, State: c.machine.State, Ready: c.engine.Active, History: c.history,
		LogEnds: c.logEnds, Log: c.log.Named("aside"),
	})
}

// Sweeper returns the part that lists and deletes what this node has set aside.
func (c coreInside) Sweeper() *aside.Sweeper { return c.sweeper }
