package kafka

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
)

// AlterPartitionReassignments: v0-1
//
//   - The brokers become the partition's target: the nodes that should hold it, with the preferred leader first. The
//     number of replicas may change, unless a v1 request forbids that (INVALID_REPLICATION_FACTOR).
//   - A new target replaces the previous one. A copy to a node that is in both targets continues.
//   - Null cancels the reassignment, or gets NO_REASSIGNMENT_IN_PROGRESS. Replicas that are already complete stay.
//   - The response is sent when the target is in the metadata. Metadata, ListPartitionReassignments and vtopctl
//     repair list show the progress.
//   - A target that the state machine rejects gets INVALID_REPLICA_ASSIGNMENT with the reason, and changes nothing.

func runAlterPartitionReassignments(c *call, req *kmsg.AlterPartitionAssignmentsRequest,
	resp *kmsg.AlterPartitionAssignmentsResponse) {
	resp.AllowReplicationFactorChange = req.AllowReplicationFactorChange
	refused := c.frame.authorizeCluster()
	resp.ErrorCode, resp.ErrorMessage = c.adminAnswer(refused)
	ctx, cancel := c.within(req.TimeoutMillis)
	defer cancel()
	fixed := req.Version >= 1 && !req.AllowReplicationFactorChange
	b := &reassignBatch{call: c, state: c.node.State(), seen: map[vtop.Range]bool{}}
	for i := range req.Topics {
		t := &req.Topics[i]
		for j := range t.Partitions {
			if refused != nil {
				b.errs = append(b.errs, refused)
			} else {
				b.add(t.Topic, &t.Partitions[j], fixed)
			}
		}
	}
	b.propose(ctx)
	at := 0
	for i := range req.Topics {
		rt := kmsg.NewAlterPartitionAssignmentsResponseTopic()
		rt.Topic = req.Topics[i].Topic
		for j := range req.Topics[i].Partitions {
			rp := kmsg.NewAlterPartitionAssignmentsResponseTopicPartition()
			rp.Partition = req.Topics[i].Partitions[j].Partition
			rp.ErrorCode, rp.ErrorMessage = c.adminAnswer(b.errs[at])
			at++
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
}

// reassignBatch collects the targets of one request, to propose them together.
type reassignBatch struct {
	call  *call
	state *fsm.State
	seen  map[vtop.Range]bool
	errs  []error // one for each partition of the request
	// targets are the targets to set. indexes has the position of each in the request.
	targets []fsm.RangeTarget
	indexes []int
}

func (b *reassignBatch) add(topic string, p *kmsg.AlterPartitionAssignmentsRequestTopicPartition, fixed bool) {
	target, err := b.plan(topic, p, fixed)
	if err == nil && b.seen[target.Range] {
		err = refuse(kerr.InvalidRequest, "the request names this partition more than once")
	}
	if err == nil {
		b.seen[target.Range] = true
		b.targets, b.indexes = append(b.targets, target), append(b.indexes, len(b.errs))
	}
	b.errs = append(b.errs, err)
}

func (b *reassignBatch) plan(topic string, p *kmsg.AlterPartitionAssignmentsRequestTopicPartition,
	fixed bool) (t fsm.RangeTarget, err error) {
	rg, err := rangeNamed(b.state, topic, p.Partition)
	if err != nil {
		return t, err
	}
	t = fsm.RangeTarget{Range: rg.ID,
		Transfer: fsm.Transfer{Origin: fsm.OriginOperator,
			Reason: fmt.Sprintf("reassigned by a client of %s", b.call.node.Self())}}
	if p.Replicas == nil {
		if adding, removing := movesOf(rg); len(adding)+len(removing) == 0 {
			return t, refuse(kerr.NoReassignmentInProgress, "the partition is not being reassigned")
		}
		t.Nodes = stayingNodes(b.state, rg)
	} else if t.Nodes, err = targetNodes(b.state, p.Replicas); err != nil {
		return t, err
	}
	if want := len(rg.Target); fixed && p.Replicas != nil && len(t.Nodes) != want {
		return t, refusef(kerr.InvalidReplicationFactor,
			"got %s, expected %d: allow the replication factor to change", phrase.Counted(len(t.Nodes), "replica"), want)
	}
	if t.Factor = int32(len(t.Nodes)); t.Factor < rg.Factor {
		return t, b.call.frame.protectAuditTopic(acl.Alter, acl.Topic, topic)
	}
	return t, nil
}

// propose sets the collected targets and records the result of each.
func (b *reassignBatch) propose(ctx context.Context) {
	if len(b.targets) == 0 {
		return
	}
	items, err := b.call.node.SetTargets(ctx, b.targets)
	for k, i := range b.indexes {
		if k >= len(items) {
			b.errs[i] = err
		} else if refused := items[k].Err(); refused != nil {
			b.errs[i] = reassignError(refused)
		}
		target := b.targets[k]
		topic, _ := b.state.Topic(target.Range.Topic)
		b.call.frame.changed(acl.Topic, topic.Name,
			fmt.Sprintf("move %s to %v", b.state.RangeName(target.Range), target.Nodes), b.errs[i])
	}
}

// reassignError maps a refusal by the state machine to INVALID_REPLICA_ASSIGNMENT, unless it has a better code.
func reassignError(err error) error {
	var r *fsm.Refusal
	if !errors.As(err, &r) {
		return err
	}
	switch r.Code {
	case fsm.CodeUnknownRange, fsm.CodeStaleConfig, fsm.CodeLimit, fsm.CodeLevel:
		return err
	}
	return refuse(kerr.InvalidReplicaAssignment, err.Error())
}
