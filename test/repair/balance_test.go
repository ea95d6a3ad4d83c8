//go:build cluster

package repair

import (
	"fmt"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// A new node automatically gets its share of the replicas and leases. No record is lost, and balancing then stops.
func TestBalance_NodeThatJoinsGetsItsShare(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: base, Balance: true})
	createTopic(t, c, "ledger", 8, 3, smallSegments...)
	acks := fill(t, c, 8, 24*mib, 4096, 1)
	joined := c.AddNode()
	joined.Start()
	joined.WaitReady()
	status := func() (s adminapi.BalanceStatus) {
		joined.CtlJSON(&s, "balance", "status")
		return s
	}
	c.Eventually(5*time.Minute, "equal shares for four nodes", func() error {
		s := status()
		if len(s.Nodes) != 4 || len(s.Moves)+len(s.Repairs) > 0 {
			return fmt.Errorf("%+v", s)
		}
		for _, n := range s.Nodes {
			if n.Replicas < 4 || n.Replicas > 8 || n.First != 2 {
				return fmt.Errorf("%+v", s.Nodes)
			}
		}
		return nil
	})
	leases := c.WaitCaughtUp("ledger", 2*time.Minute)
	if err := c.CompareReplicas(leases); err != nil {
		t.Error(err)
	}
	c.VerifyLedger("ledger", acks)
	if s := status(); len(s.Moves)+len(s.Repairs) > 0 {
		t.Errorf("replicas move again: %+v", s)
	}
}
