package main

import (
	"os"
	"time"

	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/input"
	"github.com/vtop-log/vtop/internal/limits"
	"github.com/vtop-log/vtop/internal/objstore"
)

// bindStoreFlags binds the settings of backups.
func bindStoreFlags(f *pflag.FlagSet, c *config) {
	f.Var(input.TextFlag(&c.backup.URL), "store",
		"where to keep backups: a directory that all nodes share, or s3://BUCKET/PREFIX?endpoint=URL&region=REGION")
	f.Var(input.PathFlag(&c.storeCredentials), "store-credentials",
		"file with aws_access_key_id and aws_secret_access_key (default: the variables of those names, in capitals)")
	f.Var(input.DurationFlag(&c.backup.Interval), "backup-interval", "time between two backups")
	f.Var(input.DurationFlag(&c.backup.Keep), "backup-keep",
		"how long to keep backups, including the records of deleted topics; the last complete one never expires")
	f.Var(input.PathFlag(&c.backupKeyFile), "backup-key-file",
		"file with 32 bytes in base64 that encrypt users' password hashes; without it, backups omit them")
}

// checkStore validates the settings of backups, and loads their secrets. It does not contact the store.
func (c *config) checkStore(refuse refuser) {
	b := &c.backup
	if b.URL != "" {
		if err := c.openStore(); err != nil {
			refuse("--store: %w", err)
		}
	}
	if err := checkPrivate(c.storeCredentials, "the store's credentials"); err != nil {
		refuse("--store-credentials: %w", err)
	}
	if b.Interval < time.Second {
		refuse("--backup-interval %s: want 1s or more", b.Interval)
	}
	if b.Keep < b.Interval || b.Keep > limits.BackupKeep {
		refuse("--backup-keep %s: want at least --backup-interval %s, and at most %d days", b.Keep, b.Interval,
			limits.BackupKeep/(24*time.Hour))
	}
	if c.backupKeyFile != "" {
		var err error
		if b.Key, err = archive.ReadKey(c.backupKeyFile); err != nil {
			refuse("--backup-key-file: %w", err)
		}
		checkPrivateKey(refuse, "--backup-key-file", c.backupKeyFile)
	}
}

func (c *config) openStore() error {
	at, err := objstore.Parse(c.backup.URL)
	if err != nil {
		return err
	}
	c.backup.URL = at.String()
	c.backup.Store, err = c.storeAt(c.backup.URL)
	return err
}

// storeAt opens a store with the node's credentials. A restore can name another one than --store.
func (c *config) storeAt(url string) (objstore.Store, error) {
	at, err := objstore.Parse(url)
	if err != nil {
		return nil, err
	}
	return objstore.Open(at, objstore.Options{
		Credentials: objstore.CredentialsFrom(c.storeCredentials, os.Getenv), NodeReserve: uint64(c.DiskReserve),
	})
}
