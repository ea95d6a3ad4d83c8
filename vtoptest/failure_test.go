package vtoptest

import (
	"errors"
	"net"
	"testing"
)

// Where vtopd exits, as after a failed sync of raft.db, a node only stops.
func TestNode_StopsByItselfAfterAFailure(t *testing.T) {
	c := Start(t, Config{Nodes: 1})
	n, cause := c.Nodes()[0], errors.New("the disk has failed")
	p := n.current.Load()
	p.Cluster.Meta().Fail(cause)
	<-p.ended
	if conn, err := net.Dial("tcp", c.Brokers()[0]); err == nil {
		_ = conn.Close()
		t.Error("the node still accepts clients")
	}
	if n.Restart(t); !errors.Is(n.failure, cause) {
		t.Errorf("the end of the test would report %v, want %v", n.failure, cause)
	}
	n.failure = nil
	c.CreateTopic(t, "orders", 1)
}
