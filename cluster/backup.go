package cluster

import "github.com/vtop-log/vtop/cluster/internal/backup"

// BackupSettings say where and how often the cluster is backed up.
type BackupSettings = backup.Settings

// MaxBackupKeep is the highest value of BackupSettings.Keep.
const MaxBackupKeep = backup.MaxKeep

func (c *Core) startBackups() {
	c.backups = backup.Start(backup.Config{
		Settings: c.cfg.Backup, Self: c.cfg.Name, Machine: c.machine, Disk: c.store, Engine: c.engine, Peers: c.env.Network,
		Clock: c.clock, Leads: c.env.Quorum.IsLeader, Propose: c.env.Quorum.Propose, CatchUp: c.env.CatchUp,
		Started: c.started, Log: c.log.Named("backup"),
	}, c.mux)
}

// Backups returns the node's part in backups.
func (c *Core) Backups() *backup.Service { return c.backups }
