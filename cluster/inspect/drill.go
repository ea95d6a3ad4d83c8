package inspect

import (
	"context"
	"time"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Drills injects a fault into its own process when a drill asks. The daemon has one if it was started with
// --allow-drills.
type Drills interface {
	// ReturnsBy names the mechanism that restarts the process after it exits.
	ReturnsBy() string
	// Inject schedules the fault and returns. The fault happens after the response has had time to be sent. act is
	// the node's part of the fault. It starts a slow disk or a cut, which end by themselves. For a wipe, it deletes the
	// replica, and is called just before the process exits. A rejected request returns an *adminapi.Error.
	Inject(req adminapi.DrillRequest, act func() error) (*adminapi.DrillResult, error)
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
			"node %s was started without --allow-drills: it does not inject the fault %s", n.Self(), req.Fault).
			WithHint("start it with --allow-drills (as vtopd dev does), or run a drill that works without it: " +
				"leader-transfer or repair")
	}
	act, err := actOf(n, req)
	if err != nil {
		return nil, err
	}
	a.log.Warn("a drill injects a fault into this process", "fault", req.Fault, "returns_by", a.drills.ReturnsBy())
	out, err := a.drills.Inject(req, act)
	if err != nil {
		return nil, err
	}
	out.Node, out.Fault, out.Incarnation, out.ReturnsBy = req.Node, req.Fault, uint64(n.Identity().Incarnation),
		a.drills.ReturnsBy()
	return out, nil
}

// actOf checks that the node can do its part of a fault, and returns that part.
func actOf(n *cluster.Node, req adminapi.DrillRequest) (act func() error, err error) {
	start, length := func() {}, time.Duration(req.PauseMS)*time.Millisecond
	switch req.Fault {
	case adminapi.DrillWipe:
		return wipeOf(n, req)
	case adminapi.DrillSlowDisk:
		start, err = n.SlowDisk(time.Duration(req.SyncDelayMS)*time.Millisecond, length)
	case adminapi.DrillCutOff:
		start, err = n.CutOff(length)
	}
	if err != nil {
		return nil, adminapi.Errorf(adminapi.CodeNotAllowed, "%v", err)
	}
	return func() error {
		start()
		return nil
	}, nil
}

func wipeOf(n *cluster.Node, req adminapi.DrillRequest) (func() error, error) {
	_, r, err := lookup.RangeNamed(n.State(), adminapi.RangeRequest{Topic: req.Topic, Range: req.Range})
	if err != nil {
		return nil, err
	}
	if _, ok := r.On(n.Self()); !ok || !n.HasReplica(r.ID) {
		return nil, adminapi.Errorf(adminapi.CodeNotFound, "node %s has no replica of %s/%d", n.Self(), req.Topic, req.Range)
	}
	return func() error { return n.WipeReplica(r.ID) }, nil
}
