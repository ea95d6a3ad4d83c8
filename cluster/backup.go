package cluster

import (
	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/backup"
	"github.com/vtop-log/vtop/cluster/internal/restore"
	"github.com/vtop-log/vtop/cluster/internal/tiering"
	"github.com/vtop-log/vtop/internal/service/archive"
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
