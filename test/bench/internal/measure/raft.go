package measure

import (
	"testing"

	"github.com/vtop-log/vtop/test/harness"
)

// RaftBytes returns how much a node has written to Raft's log since its start.
func RaftBytes(t testing.TB, n *harness.Node) float64 {
	bytes, err := n.Metric(`vtop_raft{name="log_bytes_stored"}`)
	if err != nil {
		t.Fatal(err)
	}
	return bytes
}
