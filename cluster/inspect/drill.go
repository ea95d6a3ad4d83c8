package inspect

import (
	"context"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Drills injects a fault into its own process when a drill asks. The daemon has one if it was started with
// --allow-drills.
type Drills interface {
	// ReturnsBy names the mechanism that restarts the process after it exits.
	ReturnsBy() string
	// Inject schedules the fault and returns. The fault happens after the response has had time to be sent. wipe
	// deletes the replica that a wipe drill names, and is called just before the process exits. A rejected request
	// returns an *adminapi.Error.
	Inject(req adminapi.DrillRequest, wipe func() error) (*adminapi.DrillResult, error)
}

// AllowDrills lets drills inject faults into the process. Call it before the admin port opens.
func (a *Admin) AllowDrills(d Drills) { a.drills = d }

func (a *Admin) runDrill(_ context.Context, n *cluster.Node, req adminapi.DrillRequest) (*adminapi.DrillResult, error) {
	if req.Node != string(n.Self()) {
		return nil, adminapi.Errorf(adminapi.CodeInvalid,
			"node %s received a request for %s: the admin address is in use by the wrong node", n.Self(), req.Node)
	}
	if a.drills == nil {
		return nil, adminapi.Errorf(adminapi.CodeNotAllowed,
			"node %s was started without --allow-drills: it does not %s itself", n.Self(), req.Fault).
			WithHint("start it with --allow-drills (as vtopd dev does), or run a drill that works without it: " +
				"leader-transfer or repair")
	}
	wipe := func() error { return nil }
	if req.Fault == adminapi.DrillWipe {
		_, r, err := lookup.RangeNamed(n.State(), adminapi.RangeRequest{Topic: req.Topic, Range: req.Range})
		if err != nil {
			return nil, err
		}
		if _, ok := r.On(n.Self()); !ok || !n.HasReplica(r.ID) {
			return nil, adminapi.Errorf(adminapi.CodeNotFound, "node %s has no replica of %s/%d", n.Self(), req.Topic, req.Range)
		}
		wipe = func() error { return n.WipeReplica(r.ID) }
	}
	a.log.Warn("a drill injects a fault into this process", "fault", req.Fault, "returns_by", a.drills.ReturnsBy())
	out, err := a.drills.Inject(req, wipe)
	if err != nil {
		return nil, err
	}
	out.Node, out.Fault, out.Incarnation, out.ReturnsBy = req.Node, req.Fault, uint64(n.Identity().Incarnation),
		a.drills.ReturnsBy()
	return out, nil
}
