package protocol

import "math/rand/v2"

// driver takes random steps in a world. Single random steps rarely achieve anything, so now and then the driver
// runs a sequence that is common in a cluster, such as a promotion or the replication to one follower. The
// sequences consist of ordinary actions, so a trace can be replayed without the driver.
type driver struct {
	w     *world
	rng   *rand.Rand
	acts  []action
	trace []action
	bad   violation
}

// try takes the first possible action that want accepts, and reports whether there was one.
func (d *driver) try(want func(a *action) bool) bool {
	if d.bad != "" {
		return false
	}
	d.acts = d.w.actions(d.acts[:0])
	for i := range d.acts {
		if want(&d.acts[i]) {
			d.take(d.acts[i])
			return d.bad == ""
		}
	}
	return false
}

func (d *driver) take(a action) {
	d.trace = append(d.trace, a)
	d.bad = d.w.step(a)
}

func (d *driver) catchUp(n int) {
	last := len(d.w.hist) - 1
	d.try(func(a *action) bool { return a.kind == actApply && a.n == n && a.k == last })
}

// promote grants the range to n, and n asks a random majority for promises.
func (d *driver) promote(n int) {
	if !d.try(func(a *action) bool { return a.kind == actGrant && a.n == n }) {
		return
	}
	d.catchUp(n)
	for _, j := range d.rng.Perm(d.w.lim.nodes) {
		if d.w.nodes[n].asked == 0 || d.w.choice(n).Step != StepWait {
			break
		}
		d.catchUp(j)
		rep := d.w.nodes[j].rep
		d.try(func(a *action) bool { return a.kind == actDeliver && a.n == j && a.msg.kind == msgAsk })
		d.try(func(a *action) bool {
			return a.kind == actDeliver && a.n == n && a.msg.kind == msgAnswer && a.msg.rep == rep
		})
	}
	for d.try(func(a *action) bool { return a.kind == actFetch && a.n == n }) {
	}
	d.try(func(a *action) bool { return a.kind == actStart && a.n == n })
	if d.rng.IntN(8) == 0 {
		return
	}
	d.try(func(a *action) bool { return a.kind == actCommit && a.msg.kind == msgStart })
	d.catchUp(n)
}

// replicate sends node n the rest of the log of the leader that it knows, and returns its acknowledgement.
func (d *driver) replicate(n int) {
	if d.rng.IntN(4) > 0 {
		d.catchUp(n)
	}
	for d.try(func(a *action) bool { return a.kind == actDeliver && a.n == n && a.msg.kind == msgAppend }) {
	}
	end := len(d.w.nodes[n].log)
	d.try(func(a *action) bool { return a.kind == actSync && a.n == n && a.k == end })
	rep := d.w.nodes[n].rep
	for d.try(func(a *action) bool { return a.kind == actDeliver && a.msg.kind == msgAck && a.msg.rep == rep }) {
	}
}

// settle delivers the reports to the metadata, and the metadata to the leaders.
func (d *driver) settle() {
	for d.try(func(a *action) bool { return a.kind == actCommit && a.msg.kind == msgReport }) {
	}
	for i := range d.w.lim.nodes {
		if d.w.nodes[i].lead != nil {
			d.catchUp(i)
		}
	}
}

// write appends a record on a leader, and sometimes syncs it.
func (d *driver) write() {
	if d.try(func(a *action) bool { return a.kind == actProduce }) && d.rng.IntN(3) > 0 {
		n := d.trace[len(d.trace)-1].n
		end := len(d.w.nodes[n].log)
		d.try(func(a *action) bool { return a.kind == actSync && a.n == n && a.k == end })
	}
}

// change proposes a change of voters, and sometimes delivers it to the metadata.
func (d *driver) change() {
	d.try(func(a *action) bool { return a.kind == actChange && d.rng.IntN(2) == 0 })
	if d.rng.IntN(2) == 0 {
		d.try(func(a *action) bool { return a.kind == actCommit && a.msg.kind == msgChange })
	}
	if d.rng.IntN(2) == 0 {
		d.settle()
	}
}

// burst runs one of the sequences.
func (d *driver) burst() {
	n := d.rng.IntN(d.w.lim.nodes)
	switch x := d.rng.IntN(16); {
	case x < 3:
		d.promote(n)
	case x < 8:
		d.replicate(n)
	case x < 11:
		d.write()
	case x < 13:
		d.settle()
	default:
		if d.w.lim.changes > 0 {
			d.change()
		}
	}
}

// scene prepares the world in which a walk starts.
type scene func(d *driver)

func sceneEmpty(*driver) {}

// sceneLed: n0 leads epoch 1 and every voter has acknowledged its start.
func sceneLed(d *driver) {
	if d.w.lim.spares > 0 {
		defer d.learn()
	}
	for d.w.nodes[0].lead == nil && d.w.last().view.Lease.Epoch < d.w.lim.epochs {
		d.promote(0)
	}
	for i := range d.w.lim.nodes {
		d.catchUp(i)
		d.replicate(i)
	}
}

// learn adds a learner on the last node, and lets it catch up.
func (d *driver) learn() {
	last := d.w.lim.nodes - 1
	d.try(func(a *action) bool { return a.kind == actLearner && a.n == last })
	d.catchUp(0)
	d.catchUp(last)
	d.replicate(last)
}

// sceneGrown: as sceneLed, with a learner on the last node that has caught up, and with all reports delivered.
func sceneGrown(d *driver) {
	sceneLed(d)
	d.settle()
}

// sceneRivals: n0 leads epoch 1 and has written a record. A majority without n0 has promised epoch 2 to the last
// node.
func sceneRivals(d *driver) {
	sceneLed(d)
	d.write()
	last := d.w.lim.nodes - 1
	d.try(func(a *action) bool { return a.kind == actGrant && a.n == last })
	for i := last; i > 0; i-- {
		d.catchUp(i)
	}
	for i := 1; i <= last; i++ {
		d.try(func(a *action) bool { return a.kind == actDeliver && a.n == i && a.msg.kind == msgAsk })
	}
}

// sceneRefused: as sceneGrown, but no position was reported. So the proposed change of voters was refused.
func sceneRefused(d *driver) {
	sceneLed(d)
	d.try(func(a *action) bool { return a.kind == actChange && a.change.Kind == AddVoter })
	d.try(func(a *action) bool { return a.kind == actCommit && a.msg.kind == msgChange })
	d.try(func(a *action) bool { return a.kind == actDeliver && a.msg.kind == msgRefused })
}

// sceneHalf: as sceneLed, and one record is committed by the smallest possible majority.
func sceneHalf(d *driver) {
	sceneLed(d)
	d.write()
	for i := range d.w.lim.voters/2 + 1 {
		d.replicate(i)
	}
}

// sceneUnknown: as sceneHalf, and then n1 leads. It does not know that the record is committed.
func sceneUnknown(d *driver) {
	sceneHalf(d)
	d.promote(1)
}

// sceneAgain: n0 leads epoch 1 and then epoch 2, each time with the same majority.
func sceneAgain(d *driver) {
	sceneLed(d)
	d.promote(0)
}

// sceneOvertaken: epoch 1 of n0 has started. n0 learns this only together with the grant of epoch 2 to the last
// node. n0 promises epoch 2, and epoch 2 starts.
func sceneOvertaken(d *driver) {
	last := d.w.lim.nodes - 1
	for _, step := range []struct{ holder, voter int }{{0, 1}, {last, 0}} {
		d.try(func(a *action) bool { return a.kind == actGrant && a.n == step.holder })
		d.catchUp(step.holder)
		d.catchUp(step.voter)
		d.try(func(a *action) bool { return a.kind == actDeliver && a.n == step.voter && a.msg.kind == msgAsk })
		d.try(func(a *action) bool { return a.kind == actDeliver && a.n == step.holder && a.msg.kind == msgAnswer })
		d.try(func(a *action) bool { return a.kind == actStart && a.n == step.holder })
		d.try(func(a *action) bool { return a.kind == actCommit && a.msg.kind == msgStart })
	}
	d.catchUp(last)
}
