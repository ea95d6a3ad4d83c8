package kafka_test

import (
	"testing"
	"time"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/internal/node"
	"github.com/vtop-log/vtop/kafka"
	"github.com/vtop-log/vtop/transport/transporttest"
)

func init() {
	kafka.StartNode = func(t *testing.T, dir string, patience time.Duration) (*cluster.Node, string, func() error) {
		c := node.Config{Kafka: kafka.DefaultConfig(), KafkaAddr: transporttest.FreeAddr(t), Logs: node.Logs{Level: "error"}}
		c.Config = cluster.Config{Name: "n1", DataDir: dir, PeerBind: transporttest.FreeAddr(t),
			GossipBind: transporttest.FreeAddr(t), BootstrapExpect: 1, DiskReserve: 1 << 20, DiskStallLimit: patience,
			Groups: group.DefaultLimits()}
		c.Groups.InitialDelay, c.Throwaway = 0, true
		n, err := node.Start(t.Context(), c, t.Output())
		if err != nil {
			t.Fatal(err)
		}
		return n.Cluster, c.KafkaAddr, n.Stop
	}
}
