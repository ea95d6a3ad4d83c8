package main

import (
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/internal/base/configfile"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/limits"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
)

// storeConfig says how the node uses buckets.
type storeConfig struct {
	credentials, encryption, kmsKey string
	identity                        bool
}

// bindStoreFlags binds the settings of backups.
func bindStoreFlags(f *pflag.FlagSet, c *config) {
	f.Var(input.TextFlag(&c.backup.URL), "store",
		"where to keep backups: a directory that all nodes share, or s3://BUCKET/PREFIX?endpoint=URL&region=REGION")
	f.Var(input.PathFlag(&c.store.credentials), "store-credentials",
		"file with aws_access_key_id and aws_secret_access_key (default: the variables of those names, in capitals)")
	f.BoolVar(&c.store.identity, "store-identity", false,
		"get the bucket's keys from the role of this pod, task or instance: IRSA, Pod Identity, ECS or EC2")
	f.Var(input.TextFlag(&c.store.encryption), "store-encryption",
		"encryption to request for new objects: AES256, aws:kms or aws:kms:dsse (default: that of the bucket)")
	f.Var(input.TextFlag(&c.store.kmsKey), "store-kms-key",
		"ARN of the key for aws:kms (default: the one that AWS manages)")
	f.Var(input.DurationFlag(&c.backup.Interval), "backup-interval", "time between two backups")
	f.Var(input.DurationFlag(&c.backup.Keep), "backup-keep",
		"how long to keep backups, including the records of deleted topics; the last complete one never expires")
	f.Var(input.PathFlag(&c.backupKeyFile), "backup-key-file",
		"file with 32 bytes in base64 that encrypt users' password hashes; without it, backups omit them")
}

// checkStore validates the settings of backups, and loads their secrets. It does not contact the store.
func (c *config) checkStore(refuse refuser) {
	b := &c.backup
	if _, err := c.storeOptions(); err != nil {
		refuse("%w", err)
	} else if b.URL != "" {
		if err := c.openStore(); err != nil {
			refuse("--store: %w", err)
		}
	}
	credentials := c.store.credentials
	if strings.HasPrefix(b.URL, "s3:") && !c.store.identity {
		credentials = objstore.CredentialsFile(credentials, os.Getenv)
	}
	if err := configfile.CheckPrivate(credentials, "the store's credentials"); err != nil {
		refuse("--store-credentials: %w", err)
	}
	if b.Interval < time.Second {
		refuse("--backup-interval %s: want 1s or more", b.Interval)
	}
	if b.Keep < b.Interval || b.Keep > limits.BackupKeep {
		refuse("--backup-keep %s: want at least --backup-interval %s, and at most %d days", b.Keep, b.Interval,
			limits.BackupKeep/(24*time.Hour))
	}
	if c.backupKeyFile != "" && !c.withoutSecrets {
		var err error
		if b.Key, err = archive.ReadKey(c.backupKeyFile); err != nil {
			refuse("--backup-key-file: %w", err)
		}
		checkPrivateKey(refuse, "--backup-key-file", c.backupKeyFile)
	}
}

func (c *config) openStore() error {
	at, err := objstore.Parse(c.backup.URL)
	if err != nil || c.withoutSecrets {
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
	opt, err := c.storeOptions()
	if err != nil {
		return nil, err
	}
	return objstore.Open(at, opt)
}

func (c *config) storeOptions() (opt objstore.Options, err error) {
	if opt, err = objstore.Access(c.store.credentials, c.store.identity, os.Getenv); err != nil {
		return opt, err
	}
	opt.NodeReserve = uint64(c.DiskReserve)
	if opt.Encryption, err = objstore.ParseEncryption(c.store.encryption, c.store.kmsKey); err != nil {
		return opt, fmt.Errorf("--store-encryption: %w", err)
	}
	return opt, nil
}
