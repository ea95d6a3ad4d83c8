package inspect

import (
	"context"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/verify"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// A voter that has just found a damaged tail refuses the question. It must not count as verified before the metadata
// has marked it lost, because a survey may still show it as healthy.
func TestVerifyVoters_WaitsForAVoterThatRefuses(t *testing.T) {
	const markedAfter = 3
	calls := 0
	asker := verify.NewAsker(func(context.Context, vtop.NodeName,
		*peerpb.LogEndsRequest) (*peerpb.LogEndsResponse, error) {
		calls++
		return &peerpb.LogEndsResponse{Results: []*peerpb.LogEndsResult{{Code: transport.CodeOf(vtop.ErrReplicaLost)}}}, nil
	})
	r := &fsm.Range{Replicas: []fsm.Replica{{Replica: vtop.Replica{ID: 1, Node: "a"}, Role: fsm.Voter}}}
	votes := func(vtop.Range) bool { return calls < markedAfter }
	if unfinished := verifyVoters(t.Context(), asker, "a", []*fsm.Range{r}, votes); len(unfinished) > 0 {
		t.Errorf("unfinished: %v, want none", unfinished)
	}
	if calls != markedAfter {
		t.Errorf("the voter was asked %d times, want %d", calls, markedAfter)
	}
}
