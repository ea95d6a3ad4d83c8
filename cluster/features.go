package cluster

import (
	"cmp"
	"context"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/cluster/internal/aside"
	"github.com/vtop-log/vtop/cluster/internal/backup"
	"github.com/vtop-log/vtop/cluster/internal/importer"
	"github.com/vtop-log/vtop/cluster/internal/restore"
	"github.com/vtop-log/vtop/cluster/internal/tiering"
	"github.com/vtop-log/vtop/cluster/internal/verify"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/queues"
)

// features has the node's part in each feature that works in the background. A Core alone has no Importer and no
// Queues.
type features struct {
	Backups  *backup.Service
	Restores *restore.Service
	Tiering  *tiering.Service
	// Sweeper lists and deletes what this node has set aside.
	Sweeper  *aside.Sweeper
	Importer *importer.Service
	Queues   *queues.Service
}

func (c *Core) startBackups() {
	f := &c.features
	f.Backups = backup.Start(backup.Config{
		Settings: c.cfg.Backup, Self: c.cfg.Name, Machine: c.machine, Disk: c.store, Engine: c.engine, Peers: c.env.Network,
		Clock: c.clock, Leads: c.env.Quorum.IsLeader, Propose: c.env.Quorum.Propose, CatchUp: c.env.CatchUp,
		DiskFull: func(node vtop.NodeName) bool { return c.Verdict(node).Health.NoSpace },
		Started:  c.started, Log: c.log.Named("backup"),
	}, c.mux)
	f.Restores = restore.Start(restore.Config{Config: f.Backups.Config, Yield: f.Backups.Yield, Alive: c.Alive,
		StoreAt: f.Backups.StoreAt, Sites: c.placer.sites, Log: c.log.Named("restore")}, c.mux)
	f.Tiering.Start(f.Backups, c.log.Named("tiering"))
}

func (n *Node) startImporter() {
	n.Importer = importer.Start(importer.Config{
		Self: n.cfg.Name, Machine: n.machine, Propose: n.meta.Propose, Open: n.engine.ImportLogs(),
		Leads: func() bool { return n.meta.IsLeader() && n.engine.Active() },
		Place: func(ctx context.Context, ranges int, factor int32) ([][]vtop.NodeName, int32, error) {
			placed, err := n.assign(ctx, ranges, min(int(factor), n.State().ActiveNodes()))
			return placed, cmp.Or(factor, int32(min(n.cfg.DefaultReplicas, fsm.MaxReplicas))), err
		},
		Pressure: n.engine.Pressure.Level, Logins: n.cfg.SourceLogins, Log: n.log.Named("import"),
	})
}

// Shares returns the node's part in share groups as the leader of ranges.
func (n *Node) Shares() *queues.Service { return n.Queues }

func (n *Node) startShares() {
	peers := queues.Peers{Appender: n.appender, Ranges: n.engine, Network: n.port.nodes()}
	peers.Serve(n.mux)
	n.Queues = queues.Start(queues.Config{Self: n.cfg.Name, State: n.machine.State, Propose: n.gates.propose,
		Gate: n.gates.all, Ranges: n.engine, Append: peers.AppendLetters, Now: n.Now, Log: n.log.Named("share"),
		FindStarts: peers.FindStarts,
		Assigned:   func(m *fsm.GroupMember) []vtop.Range { return group.AssignedRanges(m) }})
}

// NewAsker returns an asker that has voters check their files and records.
func (n *Node) NewAsker() *verify.Asker { return verify.NewAsker(n.askLogEnds) }

// startSweeper starts to delete what this node has set aside, once the other nodes have its records.
func (c *Core) startSweeper() {
	c.Sweeper = aside.Start(aside.Config{
		Self: c.cfg.Name, Store: c.store, State: c.machine.State, Ready: c.engine.Active, History: c.history,
		LogEnds: c.askLogEnds, Log: c.log.Named("aside"),
	})
}
