package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// ListPartitionReassignments: v0
//
//   - Lists the ranges whose replicas are moving, whether a client, an operator, a drain or automatic healing started
//     the move. A replica that is rebuilt on the same node is not a move.
//   - Null means all topics. As in Kafka, a requested range that is not moving is omitted.

func runListPartitionReassignments(c *call, req *kmsg.ListPartitionReassignmentsRequest,
	resp *kmsg.ListPartitionReassignmentsResponse) {
	if err := c.frame.authorizeCluster(); err != nil {
		resp.ErrorCode, resp.ErrorMessage = c.adminAnswer(err)
		return
	}
	v := viewOf(c.node)
	requested := map[vtop.Range]bool{}
	for i := range req.Topics {
		if t, ok := v.state.TopicByName(req.Topics[i].Topic); ok {
			for _, index := range req.Topics[i].Partitions {
				requested[vtop.Range{Topic: t.ID, Index: index}] = true
			}
		}
	}
	for t := range v.state.Topics() {
		rt := kmsg.NewListPartitionReassignmentsResponseTopic()
		rt.Topic = t.Name
		for rg := range v.state.RangesOfTopic(t.ID) {
			if req.Topics != nil && !requested[rg.ID] {
				continue
			}
			if rp, ok := v.reassigning(rg); ok {
				rt.Partitions = append(rt.Partitions, rp)
			}
		}
		if len(rt.Partitions) > 0 {
			resp.Topics = append(resp.Topics, rt)
		}
	}
}

// reassigning builds the response for one range. It returns false if no replica is moving.
func (v *view) reassigning(rg *fsm.Range) (kmsg.ListPartitionReassignmentsResponseTopicPartition, bool) {
	rp := kmsg.NewListPartitionReassignmentsResponseTopicPartition()
	adding, removing := movesOf(rg)
	rp.Partition = rg.ID.Index
	rp.AddingReplicas, rp.RemovingReplicas = v.brokerIDs(adding), v.brokerIDs(removing)
	rp.Replicas, _, _ = v.replicas(rg)
	rp.Replicas = append(rp.Replicas, rp.AddingReplicas...)
	return rp, len(adding)+len(removing) > 0
}

func (v *view) brokerIDs(nodes []vtop.NodeName) []int32 {
	out := make([]int32, 0, len(nodes))
	for _, name := range nodes {
		if n, ok := v.state.Node(name); ok {
			out = append(out, int32(n.Broker))
		}
	}
	return out
}
