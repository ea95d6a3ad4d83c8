//go:build cluster

package cluster

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Every change of users, ACLs or the ACL mode names a node that hangs, before and after it counts as dead.
func TestAccess_NamesTheNodeThatHasNotConfirmed(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3,
		Flags: append([]string{"--kafka-sasl-mechanisms", "SCRAM-SHA-512", "--kafka-allow-anonymous"}, steady...)})
	s, err := c.Nodes[0].Status()
	if err != nil {
		t.Fatal(err)
	}
	asked := c.Node(s.RaftLeader)
	hanging := c.Nodes[(asked.Index+1)%3]
	password := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(password, []byte("correct horse battery"), 0o600); err != nil {
		t.Fatal(err)
	}
	const rule = " --allow-principal User:alice --operation Read --topic orders"
	c.Eventually(60*time.Second, "a change without a warning", func() error {
		if out, errOut, code := asked.Ctl("acl", "dry-run", "--yes", "-o", "json"); code != 0 ||
			strings.Contains(out+errOut, "confirmed") {
			return fmt.Errorf("exit %d: %s%s", code, out, errOut)
		}
		return nil
	})
	hanging.Pause()
	defer hanging.Resume()
	for _, command := range []string{
		"user create alice --password-file " + password, "user password alice --password-file " + password,
		"acl add" + rule, "acl enforce --yes", "acl remove --yes" + rule, "acl dry-run --yes", "user delete alice",
	} {
		out, errOut, code := asked.Ctl(strings.Fields(command + " -o json")...)
		var got struct{ Unconfirmed adminapi.Unconfirmed }
		if err := json.Unmarshal([]byte(out), &got); err != nil || code != 0 ||
			!slices.Contains(got.Unconfirmed.Nodes, hanging.Name) ||
			!strings.Contains(errOut, hanging.Name) || !strings.Contains(errOut, "not confirmed it") {
			t.Errorf("%s: exit %d, want 0 and the name %s in both outputs:\n%s%s", command, code, hanging.Name, out, errOut)
		}
	}
}
