package controller

import (
	"maps"
	"slices"
	"sync"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/slowdisk"
	"github.com/vtop-log/vtop/cluster/liveness"
	"github.com/vtop-log/vtop/fsm"
)

// worklist holds the ranges that one of the controller's checks must look at. If the check finds nothing to do for a
// range, that stays true until the range or the condition of a node changes. So the range leaves the list until then.
// The list has at most one entry per range (I13). The zero value lists all ranges.
type worklist struct {
	// conditions are those of the previous check. Only the goroutine of place uses them.
	conditions []condition

	mu     sync.Mutex
	ranges map[vtop.Range]struct{} // nil means all ranges
}

// condition is everything about a node that decides whether a range needs attention. A check that depends on another
// property of a verdict must add it here.
type condition struct {
	node                       *fsm.Node
	incarnation                vtop.Incarnation
	alive, hasRoom, down, gone bool
	slow, demoted, avoided     bool
}

// view is the input of one check.
type view struct {
	self     vtop.NodeName
	state    *fsm.State
	verdicts map[vtop.NodeName]liveness.Verdict
	disks    map[vtop.NodeName]slowdisk.Verdict
	// ranges may need attention. They are in the order of State.Ranges.
	ranges []*fsm.Range
	// complete is true if all ranges are listed, because the condition of a node may have changed.
	complete bool
}

// alive reports whether the registered incarnation of a node is alive.
func (v view) alive(name vtop.NodeName) bool {
	n, ok := v.state.Node(name)
	return ok && v.verdicts[name].Alive && v.verdicts[name].Incarnation == n.Incarnation
}

// fit reports whether a node is active and alive.
func (v view) fit(name vtop.NodeName) bool {
	n, ok := v.state.Node(name)
	return ok && n.State == fsm.NodeActive && v.alive(name)
}

// hasRoom reports whether a node is fit, and its disk accepts writes.
func (v view) hasRoom(name vtop.NodeName) bool { return v.fit(name) && v.verdicts[name].HasRoom }

func (v view) draining(name vtop.NodeName) bool {
	n, ok := v.state.Node(name)
	return ok && n.State == fsm.NodeDraining
}

func (w *worklist) add(ranges ...vtop.Range) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ranges == nil {
		return
	}
	for _, r := range ranges {
		w.ranges[r] = struct{}{}
	}
}

func (w *worklist) addAll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ranges = nil
}

// nodeView returns a view without ranges.
func (c *Controller) nodeView() view {
	v := view{state: c.cfg.Machine.State(), verdicts: map[vtop.NodeName]liveness.Verdict{},
		disks: map[vtop.NodeName]slowdisk.Verdict{}, self: c.cfg.Self}
	for n := range v.state.Nodes() {
		verdict := c.cfg.Tracker.Verdict(n.Name)
		verdict.SilentFor = c.silenceOf(n, verdict)
		v.verdicts[n.Name], v.disks[n.Name] = verdict, c.disks.Verdict(n.Name)
	}
	return v
}

// take empties a worklist. The caller must add the ranges again that still need attention.
func (c *Controller) take(w *worklist) view {
	w.mu.Lock()
	listed := w.ranges
	w.ranges = map[vtop.Range]struct{}{}
	w.mu.Unlock()
	v := c.nodeView() // after taking the list, so that the state includes every change that was listed
	var conditions []condition
	for n := range v.state.Nodes() {
		verdict := v.verdicts[n.Name]
		conditions = append(conditions, condition{node: n, incarnation: verdict.Incarnation, alive: verdict.Alive,
			hasRoom: verdict.HasRoom, down: v.isDown(n.Name), gone: verdict.SilentFor >= c.goneAfter(n),
			slow: v.disks[n.Name].Slow, demoted: v.disks[n.Name].Demoted, avoided: v.disks[n.Name].Avoided()})
	}
	if listed == nil || !slices.Equal(conditions, w.conditions) {
		w.conditions, v.ranges, v.complete = conditions, slices.Collect(v.state.Ranges()), true
		return v
	}
	for _, id := range slices.SortedFunc(maps.Keys(listed), vtop.Range.Compare) {
		if r, ok := v.state.Range(id); ok {
			v.ranges = append(v.ranges, r)
		}
	}
	return v
}
