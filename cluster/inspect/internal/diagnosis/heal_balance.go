package diagnosis

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/controller"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func (d Diagnosis) GetHeal(context.Context, adminapi.None) (*adminapi.HealStatus, error) {
	return d.Heal(), nil
}

func describePause(p fsm.Pause) adminapi.Pause {
	if !p.Paused {
		return adminapi.Pause{}
	}
	return adminapi.Pause{Paused: true, Why: p.Why, Since: time.UnixMilli(p.At).UTC()}
}

func (d Diagnosis) Heal() *adminapi.HealStatus {
	after := d.Node.HealAfter().Milliseconds()
	out := &adminapi.HealStatus{
		Pause: describePause(d.State.Heal()), AfterMS: after, Limit: adminapi.Unknown, Gone: []adminapi.GoneNode{},
		Repairs: d.ActiveRepairs(func(j *fsm.RepairJob) bool { return j.Origin == fsm.OriginHeal }),
	}
	out.Running = len(out.Repairs)
	stuck := map[string]adminapi.Reason{}
	for _, name := range slices.DeleteFunc(lookup.Members(d.State), d.Alive) {
		gone := adminapi.GoneNode{Node: string(name), GoneMS: adminapi.Unknown, LeftMS: after,
			Replicas: lookup.Count(d.State.RangesOf(name)), DiskFull: d.FullDisk(name) != nil}
		if v, ok := d.Verdict(name); ok {
			gone.GoneMS, gone.LeftMS = v.SilentMS, max(0, after-v.SilentMS)
		}
		out.Gone = append(out.Gone, gone)
		if gone.LeftMS == 0 {
			for _, reason := range d.whyUnmovable(name) {
				stuck[reason.Subject] = reason
			}
		}
	}
	// If the Raft leader reports why a range is stuck, that replaces the reason that was computed above.
	if d.RaftLeader != nil && d.RaftLeader.Healing != nil {
		out.Limit = d.RaftLeader.Healing.Limit
		for r, why := range d.RaftLeader.Healing.Stuck.ByRange() {
			name := d.State.RangeName(r)
			stuck[name] = adminapi.Reason{Subject: name, Message: why, Hint: stuck[name].Hint}
		}
	}
	out.Stuck = lookup.Convert(slices.Sorted(maps.Keys(stuck)), func(name string) adminapi.Reason { return stuck[name] })
	return out
}

// maxMoves limits the number of replica moves that are listed.
const maxMoves = 1000

func (d Diagnosis) GetBalance(context.Context, adminapi.None) (*adminapi.BalanceStatus, error) {
	return d.Balance(), nil
}

func (d Diagnosis) Balance() *adminapi.BalanceStatus {
	out := &adminapi.BalanceStatus{
		Pause: describePause(d.State.Balance()), Nodes: []adminapi.BalanceNode{}, Moves: []adminapi.BalanceMove{},
		Repairs: d.ActiveRepairs(func(j *fsm.RepairJob) bool { return j.Origin == fsm.OriginBalance }),
	}
	held := map[vtop.NodeName]*adminapi.BalanceNode{}
	for n := range d.State.Nodes() {
		held[n.Name] = &adminapi.BalanceNode{Node: string(n.Name)}
	}
	stopped := map[vtop.Range]bool{}
	for r := range d.State.Ranges() {
		if d.lacksRoom(r) {
			stopped[r.ID] = true
		}
		bytes := controller.SealedBytes(d.State, r.ID)
		for _, node := range r.Target {
			held[node].Bytes += bytes
			held[node].Replicas++
		}
		held[r.Target[0]].First++
	}
	var disks []placement.Disk
	for n := range d.State.Nodes() {
		if n.State == fsm.NodeActive && d.Alive(n.Name) {
			verdict, _ := d.Verdict(n.Name)
			disks = append(disks, placement.Disk{Name: n.Name, Rack: n.Rack, Full: verdict.NoSpace})
			out.Nodes = append(out.Nodes, *held[n.Name])
		}
	}
	out.StoppedRanges = len(stopped)
	for _, m := range controller.Moves(d.State, disks, maxMoves) {
		if stopped[m.Range] {
			continue // the Raft leader chooses other moves for it
		}
		move := adminapi.BalanceMove{Range: d.State.RangeName(m.Range), From: string(m.From), To: string(m.To),
			Bytes: m.Bytes, Target: lookup.NodeNames(m.Target)}
		out.Moves = append(out.Moves, move)
	}
	if len(out.Moves) > 0 && !out.Paused {
		out.Waiting = d.whyNoMove(out.Moves)
	}
	return out
}

// lacksRoom reports whether full disks, alone or with nodes that are down, leave a range's target without a majority.
func (d Diagnosis) lacksRoom(r *fsm.Range) bool {
	if !slices.ContainsFunc(r.Target, d.Full) {
		return false
	}
	room := slices.DeleteFunc(slices.Clone(r.Target), func(n vtop.NodeName) bool { return d.Full(n) || !d.Alive(n) })
	return len(room) <= len(r.Target)/2
}

// whyNoMove returns what the earliest of the planned moves waits for.
func (d Diagnosis) whyNoMove(moves []adminapi.BalanceMove) *adminapi.BalanceWait {
	if d.RaftLeader == nil || d.RaftLeader.Healing == nil || d.RaftLeader.Healing.Balancing == nil {
		return &adminapi.BalanceWait{Reason: "the Raft leader starts them, and has not said when", LeftMS: adminapi.Unknown}
	}
	b := d.RaftLeader.Healing.Balancing
	to := slices.MinFunc(moves, func(x, y adminapi.BalanceMove) int {
		return cmp.Compare(b.SettlingMS[x.To], b.SettlingMS[y.To])
	}).To
	switch left, settling := b.SettlingMS[to]; {
	case b.Blocked != "":
		return &adminapi.BalanceWait{Reason: b.Blocked, LeftMS: adminapi.Unknown}
	case settling && left >= b.NextMS:
		return &adminapi.BalanceWait{LeftMS: left, Reason: fmt.Sprintf(
			"%s gets replicas once the Raft leader has seen it healthy for %s", to,
			time.Duration(b.HomeAfterMS)*time.Millisecond)}
	case b.Retrying:
		return &adminapi.BalanceWait{Reason: "these ranges were moved or tried a short time ago", LeftMS: b.NextMS}
	}
	return &adminapi.BalanceWait{Reason: "moves start in rounds, a few at a time", LeftMS: b.NextMS}
}
