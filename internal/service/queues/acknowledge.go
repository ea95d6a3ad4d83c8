package queues

import (
	"context"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/admit"
	"github.com/vtop-log/vtop/internal/base/share"
)

// Acks are the acknowledgements of a request for one range. They have passed share.CheckAcks.
type Acks struct {
	Range vtop.Range
	List  []share.Ack
	// Err is the result. Stored says that this node has applied a command that it has proposed for the request.
	Err    error
	Stored bool
}

// Acknowledge applies those acknowledgements that have no error yet, and waits until they are in the replicated state.
//
// Under overload they wait for their turn, but are not refused: their records would be delivered again. pause then says
// for how long the member should get no further ones.
//
// Errors: share.ErrInvalid and share.ErrNotLocked, after which nothing has changed in that range; ErrNotBegun;
// vtop.ErrNotLeader, vtop.ErrNotReady, vtop.ErrClosed and vtop.ErrTimeout, after which the records may return.
func (r *Request) Acknowledge(ctx context.Context, all []Acks) (pause time.Duration) {
	cost := 0
	for i := range all {
		cost += rangeCost + len(all[i].List)
	}
	// A member may close its connection without waiting for the response. Without an end of ctx, there is no error.
	ticket, _ := r.service.cfg.Gate.Enter(context.WithoutCancel(ctx),
		admit.Request{Way: admit.Acknowledgements, Subject: r.session.group, Cost: cost, Finishes: true})
	defer ticket.Done()
	waits := make([]saving, len(all))
	for i := range all {
		if a := &all[i]; a.Err == nil {
			waits[i], a.Err = r.apply(a)
		}
	}
	r.service.noteWaiting(r.session.holder)
	ctx, cancel := context.WithTimeout(ctx, proposeTime)
	defer cancel()
	for i, w := range waits {
		if w.change > 0 {
			all[i].Err = w.awaitSaved(ctx, w.change)
			all[i].Stored = all[i].Err == nil
		}
	}
	return ticket.Pause
}

// apply returns the change to wait for. Its number is 0 if nothing has changed.
func (r *Request) apply(a *Acks) (saving, error) {
	q, start, err := r.service.queueOf(queueKey{r.session.group, a.Range})
	if err != nil {
		return saving{}, err
	}
	w, list := saving{queue: q}, a.List
	if r.closes {
		list = share.Closing(list, r.handsBack)
	}
	err = q.use(func(rules *share.Queue) error {
		rules.Trim(start)
		before, _ := rules.Changes()
		now := time.Now()
		err := rules.Acknowledge(r.session.holder, list, now, r.Settings)
		if after, _ := rules.Changes(); after > before {
			w.change = after
		}
		if r.handsBack { // the records are available without a change to save
			q.wakeFetchesLocked()
		}
		q.wakeByLocked(now.Add(r.Settings.LockTime))
		return err
	})
	return w, err
}
