package node

import (
	"cmp"
	"slices"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/kafka"
)

// checkFirstStart validates the settings with which empty nodes become a cluster.
func (c *Config) checkFirstStart(refuse refuser) {
	if c.BootstrapExpect < 0 {
		refuse("--bootstrap-expect %d: want the number of initial nodes, or 0 to never bootstrap", c.BootstrapExpect)
	}
	if c.DNSCacheTime < 0 {
		refuse("--dns-cache-time %s: want 0s or more", c.DNSCacheTime)
	}
	if c.BootstrapExpect > 1 && len(c.Join) == 0 {
		refuse("--bootstrap-expect %d needs --join with the peer addresses of the initial nodes", c.BootstrapExpect)
	}
	if _, err := acl.ParseMode(c.NewACLMode); c.NewACLMode != "" && err != nil {
		refuse("--initial-acl-mode: %w", err)
	}
}

// bootstrapSettings returns the settings with which empty nodes form a cluster by themselves. They count only for a
// cluster to throw away.
func (c *Config) bootstrapSettings() (expect int, permit string) {
	if !c.Throwaway {
		return 0, ""
	}
	return c.BootstrapExpect, c.BootstrapPermit
}

// initialACLMode returns the mode of a new cluster with these listeners.
func (c *Config) initialACLMode(listeners []*Listener) acl.Mode {
	if mode, err := acl.ParseMode(c.NewACLMode); err == nil {
		return mode
	}
	if slices.ContainsFunc(listeners, func(l *Listener) bool {
		return len(l.Logins.Mechanisms) > 0 || cmp.Or(l.KafkaClientAuth, kafka.ClientAuthNone) != kafka.ClientAuthNone
	}) {
		return acl.Enforce
	}
	return acl.Off
}
