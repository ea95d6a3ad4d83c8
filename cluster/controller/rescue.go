package controller

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
)

const (
	// fullMemory is how long a disk that was full gets only the replicas that certainly fit.
	fullMemory = time.Hour
	// restartTime is how long a silent node still counts towards a majority with room.
	restartTime = 30 * time.Second
)

// fullSpell is the last period in which a node's disk was full.
type fullSpell struct {
	since, until time.Duration
	ended        bool
}

// noteFullDisks updates Controller.full.
func (h *targeter) noteFullDisks() {
	for name, spell := range h.c.full {
		spell.ended = spell.ended || !h.isFull(name)
		if h.c.full[name] = spell; spell.ended && h.now-spell.until > fullMemory {
			delete(h.c.full, name)
		}
	}
	for name := range h.verdicts {
		if !h.isFull(name) {
			continue
		}
		spell, known := h.c.full[name]
		if !known || spell.ended {
			spell = fullSpell{since: h.now}
		}
		spell.until = h.now
		h.c.full[name] = spell
	}
}

// isFull reports whether a node runs, but has no room for records.
func (v view) isFull(name vtop.NodeName) bool {
	return v.verdicts[name].Alive && !v.verdicts[name].HasRoom
}

// isDown reports whether a node has been silent for longer than a restart takes.
func (v view) isDown(name vtop.NodeName) bool { return v.verdicts[name].SilentFor >= restartTime }

// staysFull reports whether a disk has been full for so long that replicas should leave it.
func (h *targeter) staysFull(name vtop.NodeName) bool {
	return h.isFull(name) && h.now-h.c.full[name].since >= h.c.cfg.HomeAfter
}

// lacksRoom reports whether full disks, alone or with nodes that are down, leave the range's target without a majority
// that accepts records.
func (v view) lacksRoom(r *fsm.Range) bool {
	room := len(r.Target)
	for _, node := range r.Target {
		if v.isFull(node) || v.isDown(node) {
			room--
		}
	}
	return room <= len(r.Target)/2 && slices.ContainsFunc(r.Target, v.isFull)
}

// copied reports whether the destination of a job has become a voter.
func (v view) copied(job *fsm.RepairJob) bool {
	r, ok := v.state.Range(job.Range)
	if ok {
		_, ok = r.VoterOn(job.Destination)
	}
	return ok
}

// waitsForRoom reports whether a job can end only after another move, because full voters lack records of the voter
// that it replaces. Such a job copies nothing, and must not keep that move from starting.
func (v view) waitsForRoom(job *fsm.RepairJob) bool {
	r, ok := v.state.Range(job.Range)
	return ok && v.copied(job) && v.lacksRoom(r)
}

// rescue plans up to limit moves away from full disks, for ranges that take no writes because of them. Equal shares
// are not enough for that: other files may fill a disk, and balancing does not see the size of open segments.
//
// It moves one replica of a range at a time, and then pauses, because each move frees space and may make the next one
// unnecessary. The largest ranges go first. planned are the other changes of this round.
func (h *targeter) rescue(planned []aim, limit int) (aims []aim) {
	stopped := h.stoppedByFullDisks(planned)
	if len(stopped) == 0 || limit <= 0 || h.state.Balance().Paused {
		return nil
	}
	disks, held := h.disks(), map[vtop.NodeName]int{}
	for r := range h.state.Ranges() {
		for _, node := range r.Target {
			held[node]++
		}
	}
	for _, s := range stopped {
		if len(aims) == limit {
			break
		}
		for _, from := range h.donors(s.r, held) {
			to := h.refuge(s, from, disks, held)
			if to == nil {
				continue
			}
			to.Reserve(s.Holding)
			held[from]--
			held[to.Name]++
			target := slices.Clone(s.Target)
			target[slices.Index(target, from)] = to.Name
			aims = append(aims, aim{r: s.r, node: to.Name, target: target, origin: fsm.OriginBalance,
				reason: fmt.Sprintf("the disk of %s is full", from)})
			break
		}
	}
	return aims
}

// stoppedRange is a range that takes no writes because of full disks.
type stoppedRange struct {
	placement.Holding
	r *fsm.Range
}

// stoppedByFullDisks returns the ranges that need a move and may start one now, the largest first.
func (h *targeter) stoppedByFullDisks(planned []aim) (stopped []stoppedRange) {
	for _, r := range h.ranges {
		if !h.lacksRoom(r) {
			continue
		}
		h.c.targets.add(r.ID)
		pause := subject{r: r.ID}
		if !targetVotes(r) || slices.ContainsFunc(planned, func(a aim) bool { return a.r == r }) {
			h.c.again[pause] = again{due: h.now + h.c.cfg.BalanceEvery}
		} else if r.Started && h.now >= h.c.again[pause].due && h.noMajority(r) == "" {
			stopped = append(stopped, stoppedRange{holding(h.state, r), r})
		}
	}
	slices.SortStableFunc(stopped, func(a, b stoppedRange) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(unsealed(b.r), unsealed(a.r)))
	})
	return stopped
}

// donors returns the full nodes of a range, in the order in which they give up their replica. They take turns, so that
// each gets room. The leader is last, because it may have records that the other full nodes cannot store.
func (h *targeter) donors(r *fsm.Range, held map[vtop.NodeName]int) []vtop.NodeName {
	nodes := slices.DeleteFunc(slices.Clone(r.Target), func(n vtop.NodeName) bool { return !h.isFull(n) })
	if slices.ContainsFunc(nodes, func(n vtop.NodeName) bool { return !h.staysFull(n) }) {
		return nil
	}
	slices.SortStableFunc(nodes, func(a, b vtop.NodeName) int {
		switch r.Lease.Holder {
		case a:
			return 1
		case b:
			return -1
		}
		return cmp.Compare(held[b], held[a])
	})
	return nodes
}

// refuge returns the disk that takes the replica of node from, or nil. The range must not end up in fewer racks.
func (h *targeter) refuge(s stoppedRange, from vtop.NodeName, disks []placement.Disk,
	held map[vtop.NodeName]int) *placement.Disk {
	var sites []placement.Site
	for _, d := range disks {
		if d.Takes(s.Holding) && h.now >= h.c.again[subject{s.Range, d.Name}].due {
			sites = append(sites, placement.Site{Name: d.Name, Rack: d.Rack, Replicas: held[d.Name]})
		}
	}
	home, why := placement.Home(sites, h.racks, s.Target, from)
	shares := func(node vtop.NodeName) bool {
		return slices.ContainsFunc(s.Target, func(n vtop.NodeName) bool { return n != from && h.racks[n] == h.racks[node] })
	}
	if why != "" || shares(home) && !shares(from) {
		return nil
	}
	return &disks[slices.IndexFunc(disks, func(d placement.Disk) bool { return d.Name == home })]
}
