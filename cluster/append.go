package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/transport"
)

// forwardFunc sends a batch to the node that leads a range. The handler of that peer call passes it to parseForwarded
// and appendAsLeader. The handler also decides to which ranges other nodes may append.
type forwardFunc func(ctx context.Context, leader vtop.NodeName, r vtop.Range, b batch.Batch) error

// appendThroughLeader appends a valid batch to a range, whichever node leads it, and waits until a majority has it on
// disk. It makes one attempt. After an error the batch may have been appended, so only an idempotent producer can
// retry without duplicates.
func (n *Node) appendThroughLeader(ctx context.Context, r vtop.Range, b batch.Batch, forward forwardFunc) error {
	rg, ok := n.State().Range(r)
	switch {
	case !ok:
		return fmt.Errorf("%w: %s", vtop.ErrUnknownRange, r)
	case rg.Lease.Holder == "":
		return fmt.Errorf("%w: range %s has no leader", vtop.ErrNotReady, r)
	case rg.Lease.Holder == n.cfg.Name:
		return n.appendAsLeader(ctx, r, b)
	}
	return forward(ctx, rg.Lease.Holder, r, b)
}

// parseForwarded returns the batch that another node has sent, if it is exactly one valid batch.
func parseForwarded(raw []byte) (batch.Batch, error) {
	b, rest, err := batch.Parse(raw, transport.MaxControl)
	if err != nil {
		return nil, err
	}
	if len(rest) > 0 {
		return nil, fmt.Errorf("%w: %d bytes follow the batch, want none", transport.ErrInvalid, len(rest))
	}
	return b, b.Check()
}

// appendAsLeader appends a valid batch to a range that this node leads, and waits until a majority has it on disk.
func (n *Node) appendAsLeader(ctx context.Context, r vtop.Range, b batch.Batch) error {
	done := make(chan error, 1)
	n.engine.Append(ctx, r, vtop.AnyEpoch, b, -1, func(result vtop.AppendResult) { done <- result.Err })
	select {
	case err := <-done:
		if errors.Is(err, vtop.ErrOutOfOrderSequence) { // a leader that was replaced lacks the latest batches
			return cmp.Or(n.engine.Confirm(ctx, []vtop.Range{r})[0], err)
		}
		return err
	case <-ctx.Done():
		return fmt.Errorf("%w: append to %s: %w", vtop.ErrTimeout, r, context.Cause(ctx))
	}
}
