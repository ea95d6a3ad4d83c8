package node

import (
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/vtop-log/vtop/internal/base/configfile"
	"github.com/vtop-log/vtop/internal/base/limits"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
)

// StoreSettings says how the node uses buckets.
type StoreSettings struct {
	Credentials, Encryption, KMSKey string
	Identity                        bool
}

// checkStore validates the settings of backups, and loads their secrets. It does not contact the store.
func (c *Config) checkStore(refuse refuser) {
	b := &c.Backup
	if _, err := c.storeOptions(); err != nil {
		refuse("%w", err)
	} else if b.URL != "" {
		if err := c.OpenStore(); err != nil {
			refuse("--store: %w", err)
		}
	}
	credentials := c.Store.Credentials
	if strings.HasPrefix(b.URL, "s3:") && !c.Store.Identity {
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
	if c.BackupKeyFile != "" && !c.WithoutSecrets {
		key, err := archive.ReadKey(c.BackupKeyFile)
		if err != nil {
			refuse("--backup-key-file: %w", err)
		}
		b.Key, b.KeyID = key.AEAD, key.ID
		checkPrivateKey(refuse, "--backup-key-file", c.BackupKeyFile)
	}
}

func (c *Config) OpenStore() error {
	at, err := objstore.Parse(c.Backup.URL)
	if err != nil || c.WithoutSecrets {
		return err
	}
	c.Backup.URL = at.String()
	c.Backup.Store, err = c.storeAt(c.Backup.URL)
	return err
}

// storeAt opens a store with the node's credentials. A restore can name another one than --store.
func (c *Config) storeAt(url string) (objstore.Store, error) {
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

func (c *Config) storeOptions() (opt objstore.Options, err error) {
	if opt, err = objstore.Access(c.Store.Credentials, c.Store.Identity, os.Getenv); err != nil {
		return opt, err
	}
	opt.NodeReserve = uint64(c.DiskReserve)
	if opt.Encryption, err = objstore.ParseEncryption(c.Store.Encryption, c.Store.KMSKey); err != nil {
		return opt, fmt.Errorf("--store-encryption: %w", err)
	}
	return opt, nil
}
