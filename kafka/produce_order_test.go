package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop/batch"
)

// The topic appears between two batches that are in flight together.
func TestProduce_NoBatchOvertakesOneThatMissedTheTopic(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	conn, unknown := dial(t, c.nodes[0]), kerr.UnknownTopicOrPartition.Code
	send := func(sequence int32, want int16) {
		t.Helper()
		req := produceRequest(9, -1, "t", 0, oneBatch("x", &batch.Producer{ID: 7, Sequence: sequence}))
		if got := produced(conn.ask(t, req)).ErrorCode; got != want {
			t.Fatalf("sequence %d: code %d, want %d", sequence, got, want)
		}
	}
	send(206, unknown)
	c.topic("t", 1)
	send(207, unknown)
	send(208, unknown)
	for sequence := range int32(4) {
		send(206+sequence, 0)
	}
}
