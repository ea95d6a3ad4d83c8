package backup

import (
	"context"
	"errors"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/wait"
)

// The slices of an abandoned point are dead, so the next attempt would have to upload all of them again. Therefore an
// open point waits for a store that is unavailable.
const (
	// maxOutage ends that wait, because nothing is deleted while a point is open.
	maxOutage = 10 * time.Minute
	// After longOutage, neither compaction nor an operator waits for the point any more.
	longOutage = time.Minute
)

// outage is the last failure for which an attempt has waited.
type outage struct {
	cause error
	// answers is the index up to which the requests for a point have failed, or 0.
	answers uint64
}

// rideOut repeats a step of the open point while the store is unavailable.
func (a *attempt) rideOut(ctx context.Context, step func() error) error {
	var began time.Time
	for pause := (wait.Backoff{Min: time.Second, Max: 5 * time.Second}); ; {
		index := a.Machine.Applied()
		err := step()
		if began.IsZero() {
			began = time.Now()
		}
		if !errors.Is(err, objstore.ErrUnavailable) || time.Since(began) > maxOutage {
			return err
		}
		if time.Since(began) > longOutage {
			a.released.Store(true)
		} else {
			index = 0
		}
		if a.outage.Store(&outage{err, index}); pause.Sleep(ctx) != nil {
			return err
		}
	}
}

// reportOutage publishes a new failure. The command names no point, so the open one stays open.
func (a *attempt) reportOutage(ctx context.Context) {
	o := a.outage.Swap(nil)
	if o == nil {
		return
	}
	a.Log.Warn("a backup waits for the store", "error", o.cause)
	_ = a.Commit(ctx, &fsm.EndPoint{Abandon: true, Failed: max(o.answers, a.Machine.State().Backups().Failed),
		Failure: fsm.Clip("the point continues when the store is back: " + o.cause.Error())}) // or after the next failure
}
