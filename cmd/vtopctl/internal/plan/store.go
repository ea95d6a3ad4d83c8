package plan

import (
	"errors"
	"fmt"
	"os"
	"path"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
)

// hiddenDirs are the directories that ProtectHome= and PrivateTmp= hide from the service.
var hiddenDirs = []string{"/home", "/root", "/run/user", "/tmp", "/var/tmp"}

func isBucket(store string) bool { return store != "" && !path.IsAbs(store) }

func within(dir, parent string) bool {
	return strings.HasPrefix(dir+"/", strings.TrimSuffix(parent, "/")+"/")
}

// parseStore returns the store as the nodes' settings have it. A directory is a path on the nodes, not on this machine.
func parseStore(text string) (string, error) {
	at, err := objstore.Parse(text)
	if err != nil {
		return "", fmt.Errorf("--store: %w", err)
	}
	switch store := at.String(); {
	case strings.ContainsFunc(store, unicode.IsControl) || !utf8.ValidString(store):
		return "", errors.New("--store has a control character, or is not UTF-8: type it again")
	case isBucket(store):
		return store, nil
	case !path.IsAbs(strings.TrimPrefix(input.Clean(text), "file://")):
		return "", fmt.Errorf("--store %q is a relative path: want the directory's absolute path on the nodes, such as "+
			"/mnt/backups, or s3://BUCKET/PREFIX", text)
	case within(store, dataDir) || within(dataDir, store):
		return "", fmt.Errorf("--store %q overlaps the data directory %s, so a lost disk would take its backups along: "+
			"want a bucket, or a directory that all nodes share, such as /mnt/backups", text, dataDir)
	default:
		return store, nil
	}
}

// checkAccess checks that the nodes have one way to get the keys of a bucket, and none without a bucket.
func (s settings) checkAccess(credentials bool) error {
	switch {
	case credentials && s.StoreIdentity:
		return errors.New("--store-identity and --store-credentials exclude each other: remove one")
	case isBucket(s.Store) && !credentials && !s.StoreIdentity:
		return errors.New("the nodes need keys for the bucket: add --store-credentials FILE or --store-identity")
	case !isBucket(s.Store) && (credentials || s.StoreIdentity):
		return errors.New("--store-credentials and --store-identity are for a bucket: add --store s3://BUCKET/PREFIX, " +
			"or remove them")
	}
	return nil
}

// storeWarnings names what will keep the cluster from having backups.
func (s settings) storeWarnings() []string {
	if s.Store == "" {
		return []string{"the plan has no store, so the cluster takes no backups"}
	}
	for _, dir := range hiddenDirs {
		if within(s.Store, dir) {
			return []string{fmt.Sprintf("systemd hides %s from the service, so backups to %s will fail there; use a "+
				"directory such as /mnt/backups", dir, s.Store)}
		}
	}
	return nil
}

func readBackupKey(file string) ([]byte, error) {
	return readSecret(file, func() error {
		_, err := archive.ReadKey(file)
		return err
	})
}

// readCredentials checks the file as a node will, which has none of this process's variables.
func readCredentials(file string) ([]byte, error) {
	return readSecret(file, func() error {
		_, err := objstore.CredentialsFrom(file, func(string) string { return "" })()
		return err
	})
}

// readSecret returns the text of a file that passes check. It refuses a pipe, which check would empty.
func readSecret(file string, check func() error) ([]byte, error) {
	if info, err := os.Stat(file); err != nil { // the name is not shown, because it may be the secret itself
		return nil, fmt.Errorf("%w; want the name of a file", errors.Unwrap(err))
	} else if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s: want a regular file", file)
	}
	if err := check(); err != nil {
		return nil, err
	}
	return input.ReadText(file)
}
