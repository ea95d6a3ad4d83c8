//go:build cluster

package backup

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/vtop-log/vtop/test/harness"
)

// damageLeader starts a cluster whose topic has the records "a" in a sealed segment and "b" after it, from offset 1.
// Before they are uploaded, it changes the last byte of one of that segment's files on the leader.
func damageLeader(t *testing.T, suffix string) (*harness.Cluster, store, *harness.Node) {
	dir := t.TempDir()
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: []string{"--store", dir}})
	ctl(c, 0, "backup", "now")
	createTopic(c, "orders", 1)
	for _, value := range []string{"trimmed", "a"} {
		produce(c, "orders", value)
		ctl(c, 0, "seal", "orders/0")
	}
	produce(c, "orders", "b")
	ctl(c, 0, "topic", "trim", "orders", "--before", "1")
	leader, _ := c.Holder("orders", 0)
	replica := c.RangeDir("orders", 0, leader)
	c.Eventually(limit, "the first segment is deleted", func() error {
		return unless(len(harness.SealedFiles(replica)) == 1, "it exists")
	})
	path := filepath.Join(replica, fmt.Sprintf("%020d%s", 1, suffix))
	data := must(os.ReadFile(path))
	data[len(data)-1]++
	must(0, os.WriteFile(path, data, 0o600))
	return c, openStore(t, dir, 0), leader
}

func TestDamage_IsRepairedBeforeTheUpload(t *testing.T) {
	for _, suffix := range []string{".log", ".manifest"} {
		t.Run(suffix, func(t *testing.T) {
			c, s, _ := damageLeader(t, suffix)
			ctl(c, 0, "backup", "now")
			ctl(c, 0, "backup", "verify", "--deep")
			s.wantValues("orders", "a b")
		})
	}
}

func TestDamage_TheFirstProducerStateNeedsAnotherLeader(t *testing.T) {
	c, s, leader := damageLeader(t, ".producers")
	contains(t, ctl(c, 1, "backup", "now"), "orders/0", "producer state at offset 1", "vtopctl lease transfer")
	ctl(c, 0, "lease", "transfer", "orders/0", "--to", c.Nodes[(leader.Index+1)%3].Name)
	ctl(c, 0, "backup", "now")
	s.wantValues("orders", "a b")
}
