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
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/internal/service/queues"
)

// SetBackup gives the node an object store.
func (c configInside) SetBackup(settings archive.Settings) { c.backup = settings }

func (c *Core) startBackups() {
	c.backups = backup.Start(backup.Config{
		Settings: c.cfg.backup, Self: c.cfg.Name, Machine: c.machine, Disk: c.store, Engine: c.engine, Peers: c.env.Network,
		Clock: c.clock, Leads: c.env.Quorum.IsLeader, Propose: c.env.Quorum.Propose, CatchUp: c.env.CatchUp,
		DiskFull: func(node vtop.NodeName) bool { return c.Verdict(node).Health.NoSpace },
		Started:  c.started, Log: c.log.Named("backup"),
	}, c.mux)
	c.restores = restore.Start(restore.Config{Config: c.backups.Config, Yield: c.backups.Yield, Alive: c.Alive,
		StoreAt: c.backups.StoreAt, Sites: c.placer.sites, Log: c.log.Named("restore")}, c.mux)
	c.tiers.Start(c.backups, c.log.Named("tiering"))
}

// Backups returns the node's part in backups.
func (c coreInside) Backups() *backup.Service { return c.backups }

// Restores returns the node's part in restores.
func (c coreInside) Restores() *restore.Service { return c.restores }

// Tiering returns the node's part in tiering.
func (c coreInside) Tiering() *tiering.Service { return &c.tiers }

// SetImportLogins lets imports log in to their sources.
func (c configInside) SetImportLogins(logins imports.Logins) { c.importLogins = logins }

// Importer returns the node's part in imports.
func (n nodeInside) Importer() *importer.Service { return n.node.importer }

func (n *Node) startImporter() {
	n.importer = importer.Start(importer.Config{
		Self: n.cfg.Name, Machine: n.machine, Propose: n.meta.Propose, Open: inside.Of(n.engine).ImportLogs(),
		Leads: func() bool { return n.meta.IsLeader() && n.engine.Active() },
		Place: func(ctx context.Context, ranges int, factor int32) ([][]vtop.NodeName, int32, error) {
			placed, err := n.assign(ctx, ranges, min(int(factor), activeNodes(n.State())))
			return placed, cmp.Or(factor, int32(min(n.cfg.DefaultReplicas, fsm.MaxReplicas))), err
		},
		Pressure: n.engine.Pressure.Level, Logins: n.cfg.importLogins, Log: n.log.Named("import"),
	})
}

// Shares returns the node's part in share groups as the leader of ranges.
func (n nodeInside) Shares() *queues.Service { return n.node.shares }

func (n *Node) startShares() {
	peers := queues.Peers{Appender: n.appender, Ranges: n.engine, Network: n.port.nodes()}
	peers.Serve(n.mux)
	n.shares = queues.Start(queues.Config{Self: n.cfg.Name, State: n.machine.State, Propose: n.gates.propose,
		Gate: n.gates.all, Ranges: n.engine, Append: peers.AppendLetters, Now: n.Now, Log: n.log.Named("share"),
		FindStarts: peers.FindStarts,
		Assigned:   func(m *fsm.GroupMember) []vtop.Range { return group.AssignedRanges(inside.Key{}, m) }})
}

// startSweeper starts to delete what this node has set aside, once the other nodes have its records.
func (c *Core) startSweeper() {
	c.sweeper = aside.Start(aside.Config{
		Self: c.cfg.Name, Store: c.store, State: c.machine.State, Ready: c.engine.Active, History: c.history,
		LogEnds: c.logEnds, Log: c.log.Named("aside"),
	})
}

// Sweeper returns the part that lists and deletes what this node has set aside.
func (c coreInside) Sweeper() *aside.Sweeper { return c.sweeper }
