//go:build cluster

package backup

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

var takesPasswords = []string{"--kafka-sasl-mechanisms", "SCRAM-SHA-512", "--kafka-allow-anonymous"}

func restartWith(c *harness.Cluster, n *harness.Node, flags ...string) {
	n.Stop(time.Minute)
	n.Extra = flags
	n.Start()
	c.WaitReady()
}

func awaitPasswordProblem(c *harness.Cluster, want string) {
	c.Eventually(time.Minute, "the problem "+want, func() error {
		out, _, _ := c.Nodes[0].Ctl("status", "-o", "json")
		if strings.Contains(out, "backup_lacks_passwords") != (want != "") || !strings.Contains(out, want) {
			return fmt.Errorf("got %s", out)
		}
		return nil
	})
}

// Without a key, the first user is refused, and no command calls a backup complete. Its records still restore.
func TestPasswords_NeedAKeyOrASetting(t *testing.T) {
	dir := t.TempDir()
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: append([]string{"--store", dir}, takesPasswords...)})
	n, password := c.Nodes[0], privateFile(t, "a long password")
	ctl(c, 0, "acl", "disable", "--yes")
	createTopic(c, "orders", 1)
	produce(c, "orders", "a")
	contains(t, n.Log(), "has no backup key")
	contains(t, ctl(c, 3, "user", "create", "ann", "--password-file", password), "--backup-key-file",
		"--backup-without-passwords")
	restartWith(c, n, "--backup-without-passwords")
	ctl(c, 0, "user", "create", "ann", "--password-file", password)
	awaitPasswordProblem(c, "")

	restartWith(c, n)
	awaitPasswordProblem(c, "may not bring back 1 user")
	ctl(c, 0, "user", "create", "bob", "--password-file", password)
	for _, args := range [][]string{{"backup", "now"}, {"backup", "list"}, {"backup", "list", "--from", dir},
		{"store", "status"}} {
		contains(t, ctl(c, 0, args...), "no-passwords")
	}
	contains(t, ctl(c, 0, "status"), "a restore may lack the users")
	contains(t, ctl(c, 0, "backup", "verify"), "the passwords of the users are missing")
	contains(t, ctl(c, 0, "drill", "restore"), "the backup lacks 2 users")

	key := privateFile(t, storedKey)
	restartWith(c, n, "--backup-key-file", key)
	contains(t, ctl(c, 0, "backup", "list"), "no-passwords")
	awaitPasswordProblem(c, "")
	contains(t, ctl(c, 0, "status"), "a restore may lack the users")
	contains(t, ctl(c, 1, "drill", "restore", "--backup-key-file", key), "the passwords cannot be tested")
	ctl(c, 0, "acl", "enforce", "--yes")
	contains(t, ctl(c, 0, "backup", "now"), "complete")
	contains(t, ctl(c, 0, "backup", "list", "--from", dir), "no-passwords", "complete")
	contains(t, ctl(c, 0, "drill", "restore", "--backup-key-file", key), "The backup restores")
	ctl(c, 0, "acl", "disable", "--yes")
}

func TestPasswords_NodesNeedTheSameKey(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: append([]string{"--store", t.TempDir(), "--backup-key-file",
		privateFile(t, storedKey)}, takesPasswords...)})
	odd, create := c.Nodes[2], []string{"user", "create", "ann", "--password-file", privateFile(t, "a long password")}
	ctl(c, 0, "acl", "disable", "--yes")
	restartWith(c, odd, "--backup-key-file", privateFile(t, "A"+storedKey[1:]))
	contains(t, ctl(c, 3, create...), "different backup keys")
	restartWith(c, odd)
	ctl(c, 0, create...)
	restartWith(c, odd, "--backup-key-file=", "--backup-without-passwords")
	awaitPasswordProblem(c, "is missing on n3")
	contains(t, ctl(c, 0, "backup", "now"), "keys-differ")
	restartWith(c, odd)
}

// The store's link is changed while the node runs.
func TestStoreCheck_FindsAStoreInsideTheDataDirectory(t *testing.T) {
	link := filepath.Join(t.TempDir(), "store")
	must(0, os.Symlink(t.TempDir(), link))
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: []string{"--store", link}})
	ctl(c, 0, "store", "check")
	before, inside := must(os.Readlink(link)), filepath.Join(c.Nodes[0].Dir, "backups")
	must(0, os.Mkdir(inside, 0o700))
	point := func(to string) {
		must(0, os.Remove(link))
		must(0, os.Symlink(to, link))
	}
	point(inside)
	contains(t, ctl(c, 1, "store", "check"), "is inside --data-dir")
	point(before)
}
