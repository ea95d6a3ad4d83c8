// Package forward appends the records that a node writes itself, whichever node leads their range.
package forward

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
)

// Func sends a batch to the node that leads a range. The handler of that peer call passes it to Parse
// and AsLeader. The handler also decides to which ranges other nodes may append.
type Func func(ctx context.Context, leader vtop.NodeName, r vtop.Range, b batch.Batch) error

// Appender has what the appends need from their node.
type Appender struct {
	Self   vtop.NodeName
	State  func() *fsm.State
	Engine Engine
}

// Engine has the methods of replica.Engine that write to a log.
type Engine interface {
	Append(ctx context.Context, r vtop.Range, e vtop.Epoch, b batch.Batch, acks int16, done func(vtop.AppendResult))
	Confirm(context.Context, []vtop.Range) []error
}

// ThroughLeader appends a valid batch to a range, whichever node leads it, and waits until a majority has it on
// disk. It makes one attempt. After an error the batch may have been appended, so only an idempotent producer can
// retry without duplicates.
func (a Appender) ThroughLeader(ctx context.Context, r vtop.Range, b batch.Batch, forward Func) error {
	rg, ok := a.State().Range(r)
	switch {
	case !ok:
		return fmt.Errorf("%w: %s", vtop.ErrUnknownRange, r)
	case rg.Lease.Holder == "":
		return fmt.Errorf("%w: range %s has no leader", vtop.ErrNotReady, r)
	case rg.Lease.Holder == a.Self:
		return a.AsLeader(ctx, r, b)
	}
	return forward(ctx, rg.Lease.Holder, r, b)
}

// Parse returns the batch that another node has sent, if it is exactly one valid batch.
func Parse(raw []byte) (batch.Batch, error) {
	b, rest, err := batch.Parse(raw, transport.MaxControl)
	if err != nil {
		return nil, err
	}
	if len(rest) > 0 {
		return nil, fmt.Errorf("%w: %d bytes follow the batch, want none", transport.ErrInvalid, len(rest))
	}
	return b, b.Check()
}

// AsLeader appends a valid batch to a range that this node leads, and waits until a majority has it on disk.
func (a Appender) AsLeader(ctx context.Context, r vtop.Range, b batch.Batch) error {
	done := make(chan error, 1)
	a.Engine.Append(ctx, r, vtop.AnyEpoch, b, -1, func(result vtop.AppendResult) { done <- result.Err })
	select {
	case err := <-done:
		if errors.Is(err, vtop.ErrOutOfOrderSequence) { // a leader that was replaced lacks the latest batches
			return cmp.Or(a.Engine.Confirm(ctx, []vtop.Range{r})[0], err)
		}
		return err
	case <-ctx.Done():
		return fmt.Errorf("%w: append to %s: %w", vtop.ErrTimeout, r, context.Cause(ctx))
	}
}
