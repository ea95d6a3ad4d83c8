package cluster

import (
	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/backup"
	"github.com/vtop-log/vtop/cluster/internal/restore"
	"github.com/vtop-log/vtop/cluster/internal/tiering"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/internal/service/archive"
)

// SetBackup gives the node an object store. It is for vtopd, as are the other methods that take an inside.Key.
func (c *Config) SetBackup(_ inside.Key, settings archive.Settings) { c.backup = settings }

func (c *Core) startBackups() {
	c.backups = backup.Start(backup.Config{
		Settings: c.cfg.backup, Self: c.cfg.Name, Machine: c.machine, Disk: c.store, Engine: c.engine, Peers: c.env.Network,
		Clock: c.clock, Leads: c.env.Quorum.IsLeader, Propose: c.env.Quorum.Propose, CatchUp: c.env.CatchUp,
		DiskFull: func(node vtop.NodeName) bool { return c.Verdict(node).Health.NoSpace },
		Started:  c.started, Log: c.log.Named("backup"),
	}, c.mux)
	c.restores = restore.Start(restore.Config{Config: c.backups.Config, Yield: c.backups.Yield, Alive: c.Alive,
		StoreAt: c.backups.StoreAt, Sites: c.sites, Log: c.log.Named("restore")}, c.mux)
	c.tiers.Start(c.backups, c.log.Named("tiering"))
}

// Backups returns the node's part in backups.
func (c *Core) Backups(inside.Key) *backup.Service { return c.backups }

// Restores returns the node's part in restores.
func (c *Core) Restores(inside.Key) *restore.Service { return c.restores }

// Tiering returns the node's part in tiering.
func (c *Core) Tiering(inside.Key) *tiering.Service { return &c.tiers }
