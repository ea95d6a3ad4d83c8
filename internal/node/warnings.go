package node

import (
	"fmt"
	"slices"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/auth"
	"github.com/vtop-log/vtop/internal/base/configfile"
	"github.com/vtop-log/vtop/internal/base/volatile"
	"github.com/vtop-log/vtop/kafka"
)

// warnIfShared logs the directories with records or credentials that all users of the machine can access.
func warnIfShared(log hclog.Logger, dirs ...string) {
	for _, dir := range dirs {
		if mode, open := configfile.OpenToOthers(dir); open {
			log.Warn("all users of this machine can access a data directory", "dir", dir, "mode",
				fmt.Sprintf("%04o", mode), "hint", "run 'chmod o-rwx "+dir+"'")
		}
	}
}

// warnIfVolatile logs the node's directories that are in memory, and returns them. Without Throwaway, they are Hazards.
func warnIfVolatile(log hclog.Logger, c Config) []volatile.Dir {
	dirs := c.volatileDirs()
	for _, d := range dirs {
		log.Warn("a directory is in memory: "+volatile.Loss(d.Setting), "setting", d.Setting, "dir", d.Path,
			"file_system", d.FileSystem, "hint", volatile.Remedy(d.Setting))
	}
	return dirs
}

// warnIfOpen logs the ways in which the Kafka port at addr is open to clients on other machines.
func warnIfOpen(log hclog.Logger, addr string, cfg kafka.Config) {
	if Loopback(addr) {
		return
	}
	if cfg.AdmitsAnonymous() {
		log.Warn("the Kafka port serves clients without authentication", "addr", addr, "hint",
			"set --kafka-sasl-mechanisms or --kafka-client-auth require, without --kafka-allow-anonymous")
	}
	if logins := cfg.Logins; logins.SecretsWithoutTLS && (cfg.TLS == nil || logins.AllowPlaintext) &&
		slices.ContainsFunc(logins.Mechanisms, auth.Mechanism.SendsSecret) {
		log.Warn("the Kafka port accepts passwords or tokens without TLS", "addr", addr, "hint",
			"use TLS, and remove --kafka-sasl-plain-without-tls")
	}
}

// CheckFiles finishes the checks of a start without opening a port or writing a file. It logs the warnings of a start.
func (c *Config) CheckFiles(log hclog.Logger) error {
	_, listeners, err := c.loadFiles()
	if err != nil {
		return err
	}
	for _, l := range listeners {
		if err := l.checkKafkaCertificate(); err != nil {
			return fmt.Errorf("%w: %w", ErrUsage, l.explain(err))
		}
		warnIfOpen(log, l.KafkaAddr, l.Kafka)
	}
	warnIfVolatile(log, *c)
	c.warnIfNoBackupKey(log, listeners)
	return nil
}
