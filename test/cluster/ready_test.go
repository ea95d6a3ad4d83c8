//go:build cluster

package cluster

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/test/harness"
)

// A script waits for /readyz and then uses the node. franz-go does not retry a refused request about ACLs.
func TestBootstrap_ReadyNodeServesWithACLs(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady})
	c.MustCtl("acl", "dry-run", "--yes")
	for _, n := range c.Nodes {
		describeACLsOnce(t, n)
	}
	for range 2 {
		for _, n := range c.Nodes {
			n.Stop(time.Minute)
			n.Start()
			n.WaitReady()
			describeACLsOnce(t, n)
		}
	}
}

func describeACLsOnce(t *testing.T, n *harness.Node) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(n.Kafka))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	resp, err := req.RequestWith(t.Context(), client.SeedBrokers()[0])
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		t.Errorf("%s is ready, but DescribeAcls failed: %v", n.Name, err)
	}
}
