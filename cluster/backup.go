package cluster

import (
	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/backup"
	"github.com/vtop-log/vtop/cluster/internal/restore"
	"github.com/vtop-log/vtop/cluster/internal/tiering"
)

// BackupSettings say where and how often the cluster is backed up.
type BackupSettings = backup.Settings

// MaxBackupKeep is the highest value of BackupSettings.Keep.
const MaxBackupKeep = backup.MaxKeep

func (c *Core) startBackups() {
	c.backups = backup.Start(backup.Config{
		Settings: c.cfg.Backup, Self: c.cfg.Name, Machine: c.machine, Disk: c.store, Engine: c.engine, Peers: c.env.Network,
		Clock: c.clock, Leads: c.env.Quorum.IsLeader, Propose: c.env.Quorum.Propose, CatchUp: c.env.CatchUp,
		DiskFull: func(node vtop.NodeName) bool { return c.Verdict(node).Health.NoSpace },
		Started:  c.started, Log: c.log.Named("backup"),
	}, c.mux)
	c.restores = restore.Start(restore.Config{Config: c.backups.Config, Yield: c.backups.Yield, Alive: c.Alive,
		StoreAt: c.backups.StoreAt, Sites: c.sites, Log: c.log.Named("restore")}, c.mux)
	c.tiers.Start(c.backups, c.log.Named("tiering"))
}

// Backups returns the node's part in backups.
func (c *Core) Backups() *backup.Service { return c.backups }

// Restores returns the node's part in restores.
func (c *Core) Restores() *restore.Service { return c.restores }

// Tiering returns the node's part in tiering.
func (c *Core) Tiering() *tiering.Service { return &c.tiers }
