package repair

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/fsm"
)

// A job without progress is reported rarely, however often its messages change. Progress is reported every second,
// without delay.
func TestReporter_BacksOffWithoutProgress(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var reported atomic.Int64
		var last atomic.Pointer[fsm.RepairProgress]
		r := &Runner{log: hclog.NewNullLogger()}
		r.ctx, r.cancel = context.WithCancelCause(t.Context())
		r.cfg.Propose = func(_ context.Context, cmd fsm.Command) (fsm.Outcome, error) {
			reported.Add(1)
			u := cmd.(*fsm.UpdateRepairs).Items[0]
			last.Store(&u.Progress)
			return fsm.Outcome{Items: []fsm.Item{{Repair: u.ID}}}, nil
		}
		report := newReporter(r)
		r.wg.Go(report.run)
		defer r.wg.Wait()
		defer r.cancel(errClosed)

		job := &fsm.RepairJob{ID: 1, Step: fsm.RepairCatchingUp, StepVersion: 1, RepairProgress: fsm.NewRepairProgress()}
		p := job.RepairProgress
		time.Sleep(reportPause / 2) // between two reports
		say := func(seconds int, change func(i int)) (n int64) {
			before := reported.Load()
			for i := range seconds {
				change(i)
				report.record(job, p)
				time.Sleep(time.Second)
			}
			return reported.Load() - before
		}
		idleReports := func(i int) {
			p.Waiting, p.LastError = fmt.Sprintf("for %d", i%3), fmt.Sprintf("at %d", i%2)
			p.Floor++ // clients keep writing
		}
		if n := say(1200, idleReports); n < 20 || n > 30 {
			t.Errorf("%d reports in 20 minutes without progress, want one per minute", n)
		}
		if n := say(10, func(i int) { idleReports(i); p.LogEnd++ }); n < 9 {
			t.Errorf("%d reports in 10 s with progress", n)
		}
		// Case: the job stalls. Its first message is reported immediately.
		if say(2, func(int) { p.Waiting = "new" }); last.Load().Waiting != "new" {
			t.Errorf("reported %q", last.Load().Waiting)
		}
	})
}
