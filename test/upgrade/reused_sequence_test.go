//go:build cluster

package upgrade

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/release"
)

// This build stores a batch that reuses a sequence number, and needs no feature level for that. So each release must
// follow such a log, seal it with the same root, continue it as the leader, and open it after a kill.
func TestReusedSequence_InEveryRelease(t *testing.T) {
	for _, r := range release.Rolling() {
		t.Run(r.String(), func(t *testing.T) {
			c := harness.Start(t, harness.Options{Nodes: 3, Bin: r.Binaries(t)})
			createTopic(c, "orders", "--ranges", "1")
			n1, n2 := c.Nodes[0], c.Nodes[1]
			killAndLead(c, n1, "")

			wantStoredAt(c, n1, 0, "a", 0)
			wantStoredAt(c, n1, 1, "b", 1)
			wantStoredAt(c, n1, 1, "c", 2)
			sealAndScrub(c)
			wantStoredAt(c, n1, 2, "d", 3)
			wantStoredAt(c, n1, 2, "e", 4) // stays in the tail

			c.LeadAt("orders", 0, n2)
			wantStoredAt(c, n2, 3, "f", 5)
			killAndLead(c, n1, r.Binaries(t))
			wantStoredAt(c, n1, 3, "f", 5) // a retry
			wantStoredAt(c, n1, 4, "g", 6)
			sealAndScrub(c)

			n1.Bin = "" // for a vtopctl that has topic consume
			var got string
			c.Eventually(patience, "the records", func() error {
				stdout, stderr, code := n1.Ctl("topic", "consume", "orders", "--from", "0", "-o", "raw")
				got = stdout
				return succeeds(stdout, stderr, code)
			})
			if want := "a\nb\nc\nd\ne\nf\ng\n"; got != want {
				t.Errorf("got the records %q, want %q", got, want)
			}
		})
	}
}

// killAndLead starts a node again with the binaries in a directory, and makes it the leader of orders/0.
func killAndLead(c *harness.Cluster, n *harness.Node, bin string) {
	c.T.Helper()
	n.Kill()
	n.Bin = bin
	n.Start()
	n.WaitReady()
	c.WaitInSync("orders", patience)
	c.LeadAt("orders", 0, n)
}

// wantStoredAt sends a value as an idempotent producer until it is acknowledged, and checks its offset.
func wantStoredAt(c *harness.Cluster, leader *harness.Node, sequence int32, value string, want int64) {
	c.T.Helper()
	req, raw := harness.ProduceRequest("orders", 0, -1, 0), harness.DialRaw(c.T, leader.Kafka)
	req.Topics[0].Partitions[0].Records = batch.Build(batch.Spec{Producer: &batch.Producer{ID: 7, Sequence: sequence},
		Records: []batch.Record{{Timestamp: 1_700_000_000_000, Value: []byte(value)}}})
	c.Eventually(patience, "the acknowledgement of "+value, func() error {
		resp, err := raw.Ask(req, patience)
		if err != nil {
			return err
		}
		code, offset, err := harness.Produced(resp)
		if err == nil && code == 0 && offset != want {
			c.T.Fatalf("%s was acknowledged at offset %d, want %d", value, offset, want)
		}
		return errors.Join(err, kerr.ErrorForCode(code))
	})
}

// sealAndScrub seals orders/0, and checks that all replicas have the same bytes and the catalogue's roots.
func sealAndScrub(c *harness.Cluster) {
	c.T.Helper()
	c.Eventually(patience, "a seal", func() error { return succeeds(c.Nodes[0].Ctl("seal", "orders/0")) })
	c.Eventually(patience, "a scrub of all replicas", func() error {
		stdout, stderr, code := c.Nodes[0].Ctl("scrub", "orders")
		if code == 3 {
			c.T.Fatalf("a replica is damaged:\n%s%s", stdout, stderr)
		}
		return succeeds(stdout, stderr, code)
	})
	if err := c.CompareReplicas(c.WaitCaughtUp("orders", patience)); err != nil {
		c.T.Error(err)
	}
}
