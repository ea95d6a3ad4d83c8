package node

import (
	"slices"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/auth"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// passwords says what the settings mean for users with passwords.
func (c *Config) passwords(listeners []*Listener) adminapi.LocalPasswords {
	p := adminapi.LocalPasswords{Accepted: slices.ContainsFunc(listeners, (*Listener).takesPasswords)}
	if c.Backup.URL != "" {
		p.KeyID, p.Omitted = c.Backup.KeyID, c.Backup.Key == nil
		p.NeedsKey = p.Omitted && !c.BackupWithoutPasswords
	}
	return p
}

func (l *Listener) takesPasswords() bool {
	return slices.ContainsFunc(l.Logins.saslMechanisms(), func(m auth.Mechanism) bool { return m != auth.OAuthBearer })
}

// warnIfNoBackupKey only warns, because a node without the key still serves and backs up the records.
func (c *Config) warnIfNoBackupKey(log hclog.Logger, listeners []*Listener) {
	if p := c.passwords(listeners); p.Accepted && p.NeedsKey {
		log.Warn("backups will lack the passwords of users, because the node has no backup key", "hint", archive.KeyRemedy)
	}
}
