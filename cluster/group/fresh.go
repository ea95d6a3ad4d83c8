package group

import (
	"context"

	"github.com/vtop-log/vtop/fsm"
)

// Reading reads the offsets of groups for one request. It is not safe for concurrent use.
type Reading struct {
	c     *Coordinator
	fresh bool
}

// Read returns a new Reading.
func (c *Coordinator) Read() *Reading { return &Reading{c: c} }

// Offsets returns an applied state with every offset of the group that any coordinator acknowledged before the Reading
// was created. The first call asks the metadata quorum. member and epoch identify the member of a consumer group that
// reads the offsets, if the request has them. Errors: ErrNotCoordinator and ErrLoading if this node can't answer for
// the group, ErrNotAvailable if there is no quorum, ErrUnknownMember, ErrStaleMemberEpoch.
func (r *Reading) Offsets(ctx context.Context, id string, member *string, epoch int32) (*fsm.State, error) {
	if err := checkID(id); err != nil {
		return nil, err
	}
	slot := fsm.GroupSlot(id)
	if _, err := r.c.slots.Await(ctx, slot); err != nil {
		return nil, err
	}
	if !r.fresh {
		if err := r.c.slots.CatchUp(ctx); err != nil {
			return nil, err
		}
		r.fresh = true
	}
	if _, err := r.c.slots.Serves(slot); err != nil { // check again with the newest state
		return nil, err
	}
	st := r.c.cfg.Machine.State()
	stored, ok := st.Group(id)
	if member == nil || epoch < 0 || !ok || stored.Kind != fsm.GroupConsumer {
		return st, nil
	}
	return st, r.c.checkFetch(ctx, id, member, epoch)
}

func (c *Coordinator) checkFetch(ctx context.Context, id string, member *string, epoch int32) error {
	g, _, err := c.enter(ctx, id, false)
	if err != nil {
		return err
	}
	defer g.mu.Unlock()
	if g.consumer == nil {
		return nil
	}
	return g.consumer.checkFetch(member, epoch)
}
