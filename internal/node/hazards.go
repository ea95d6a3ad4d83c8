package node

import (
	"fmt"
	"path/filepath"

	"github.com/vtop-log/vtop/internal/base/volatile"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/kafka"
)

// Hazards returns an error for each setting that is valid, but would expose or lose data without the operator having
// said so. vtopd does not start with one. Tools for a stopped node ignore them.
func (c *Config) Hazards() (errs []error) {
	listeners, _ := c.Listeners() // Validate reports the error
	for _, l := range listeners {
		if !l.mayBeOpen() && !l.requiresLogin() {
			errs = append(errs, OpenListener(l.KafkaAddr, l.number, len(listeners)))
		}
	}
	if err := c.CheckStorePlace(); err != nil {
		errs = append(errs, err)
	}
	if !c.Throwaway && !c.WithoutSecrets {
		for _, dir := range c.volatileDirs() {
			errs = append(errs, InMemory(dir))
		}
	}
	return errs
}

func (l *Listener) mayBeOpen() bool { return Loopback(l.KafkaAddr) || l.Kafka.Logins.AllowAnonymous }

// requiresLogin is false for --kafka-client-auth request alone, which serves clients without a certificate.
func (l *Listener) requiresLogin() bool {
	return len(l.Logins.Mechanisms) > 0 || l.KafkaClientAuth == kafka.ClientAuthRequire
}

// OpenListener is the hazard of one of count Kafka listeners. With several, the remedy must not open the others.
func OpenListener(addr string, number, count int) error {
	name, anonymous := "--kafka-addr "+addr, "--kafka-allow-anonymous"
	if count > 1 {
		name = fmt.Sprintf("listener %d of --kafka-addr, %s,", number, addr)
		anonymous = fmt.Sprintf("--kafka-listener-settings %d:kafka-allow-anonymous=true", number)
	}
	return fmt.Errorf("%s is not loopback and requires no login, so anybody who can connect is served: require logins "+
		"with --kafka-sasl-mechanisms or --kafka-client-auth require, or keep the port open with %s", name, anonymous)
}

// InMemory is the hazard of a directory that a reboot empties.
func InMemory(d volatile.Dir) error {
	remedy := volatile.Remedy(d.Setting)
	if d.Setting != volatile.Store {
		remedy = "use a directory on a disk. If the node runs, " + remedy
	}
	return fmt.Errorf("%s %s is in memory (%s), so %s: %s. If nobody needs the data, set --throwaway, or "+
		"VTOP_THROWAWAY=true, which older releases accept too", d.Setting, d.Path, d.FileSystem, volatile.Loss(d.Setting),
		remedy)
}

// CheckStorePlace refuses a store that overlaps a directory of the node, because both would be lost together.
func (c *Config) CheckStorePlace() error {
	store := c.storeDir()
	for _, own := range [][2]string{{volatile.DataDir, c.DataDir}, {volatile.JournalDir, c.JournalDir}} {
		setting, dir := own[0], own[1]
		if store == "" || dir == "" {
			continue
		}
		switch volatile.Compare(store, dir) {
		case volatile.Inside:
			return fmt.Errorf("--store %s is inside %s %s, so the backups would be lost with the node's data: use a "+
				"bucket, or a shared directory on another volume, and move the store's files there", store, setting, dir)
		case volatile.Around:
			return fmt.Errorf("--store %s contains %s %s, so the node's data and its backups would be lost together: use "+
				"a bucket, or a shared directory on another volume, and move the store's files there", store, setting, dir)
		}
	}
	return nil
}

// storeDir returns the absolute path of the store, or "" if it is not a directory.
func (c *Config) storeDir() string {
	if at, err := objstore.Parse(c.Backup.URL); err == nil && filepath.IsAbs(at.String()) {
		return at.String()
	}
	return ""
}

func (c *Config) volatileDirs() []volatile.Dir {
	return volatile.Find(c.DataDir, c.JournalDir, c.storeDir())
}
