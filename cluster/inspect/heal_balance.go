package inspect

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/controller"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func (p *picture) getHeal(context.Context, adminapi.None) (*adminapi.HealStatus, error) {
	return p.heal(), nil
}

func (p *picture) pauseHeal(ctx context.Context, req adminapi.PauseRequest) (*adminapi.HealStatus, error) {
	_, err := p.propose(ctx, &fsm.SetHeal{Paused: true, Why: req.Why, At: time.Now().UnixMilli()})
	return p.heal(), refusal(err)
}

func (p *picture) resumeHeal(ctx context.Context, _ adminapi.None) (*adminapi.HealStatus, error) {
	_, err := p.propose(ctx, &fsm.SetHeal{At: time.Now().UnixMilli()})
	return p.heal(), refusal(err)
}

func describePause(p fsm.Pause) adminapi.Pause {
	if !p.Paused {
		return adminapi.Pause{}
	}
	return adminapi.Pause{Paused: true, Why: p.Why, Since: time.UnixMilli(p.At).UTC()}
}

func (p *picture) heal() *adminapi.HealStatus {
	after := p.node.HealAfter().Milliseconds()
	out := &adminapi.HealStatus{
		Pause: describePause(p.state.Heal()), AfterMS: after, Limit: adminapi.Unknown, Gone: []adminapi.GoneNode{},
		Repairs: p.running(func(j *fsm.RepairJob) bool { return j.Origin == fsm.OriginHeal }),
	}
	out.Running = len(out.Repairs)
	stuck := map[string]adminapi.Reason{}
	for _, name := range slices.DeleteFunc(members(p.state), p.alive) {
		gone := adminapi.GoneNode{Node: string(name), GoneMS: adminapi.Unknown, LeftMS: after,
			Replicas: count(p.state.RangesOf(name)), DiskFull: p.fullDisk(name) != nil}
		if v, ok := p.verdict(name); ok {
			gone.GoneMS, gone.LeftMS = v.SilentMS, max(0, after-v.SilentMS)
		}
		out.Gone = append(out.Gone, gone)
		if gone.LeftMS == 0 {
			for _, reason := range p.whyUnmovable(name) {
				stuck[reason.Subject] = reason
			}
		}
	}
	// If the Raft leader reports why a range is stuck, that replaces the reason that was computed above.
	if p.raftLeader != nil && p.raftLeader.Healing != nil {
		out.Limit = p.raftLeader.Healing.Limit
		for r, why := range p.raftLeader.Healing.Stuck.ByRange() {
			name := p.state.RangeName(r)
			stuck[name] = adminapi.Reason{Subject: name, Message: why, Hint: stuck[name].Hint}
		}
	}
	out.Stuck = convert(slices.Sorted(maps.Keys(stuck)), func(name string) adminapi.Reason { return stuck[name] })
	return out
}

// maxMoves limits the number of replica moves that are listed.
const maxMoves = 1000

func (p *picture) getBalance(context.Context, adminapi.None) (*adminapi.BalanceStatus, error) {
	return p.balance(), nil
}

func (p *picture) pauseBalance(ctx context.Context, req adminapi.PauseRequest) (*adminapi.BalanceStatus, error) {
	_, err := p.propose(ctx, &fsm.SetBalance{Paused: true, Why: req.Why, At: time.Now().UnixMilli()})
	return p.balance(), refusal(err)
}

func (p *picture) resumeBalance(ctx context.Context, _ adminapi.None) (*adminapi.BalanceStatus, error) {
	_, err := p.propose(ctx, &fsm.SetBalance{At: time.Now().UnixMilli()})
	return p.balance(), refusal(err)
}

func (p *picture) balance() *adminapi.BalanceStatus {
	out := &adminapi.BalanceStatus{
		Pause: describePause(p.state.Balance()), Nodes: []adminapi.BalanceNode{}, Moves: []adminapi.BalanceMove{},
		Repairs: p.running(func(j *fsm.RepairJob) bool { return j.Origin == fsm.OriginBalance }),
	}
	held := map[vtop.NodeName]*adminapi.BalanceNode{}
	for n := range p.state.Nodes() {
		held[n.Name] = &adminapi.BalanceNode{Node: string(n.Name)}
	}
	for r := range p.state.Ranges() {
		bytes := controller.SealedBytes(p.state, r.ID)
		for _, node := range r.Target {
			held[node].Bytes += bytes
			held[node].Replicas++
		}
		held[r.Target[0]].First++
	}
	var disks []placement.Disk
	for n := range p.state.Nodes() {
		if n.State == fsm.NodeActive && p.alive(n.Name) {
			verdict, _ := p.verdict(n.Name)
			disks = append(disks, placement.Disk{Name: n.Name, Rack: n.Rack, Full: verdict.NoSpace})
			out.Nodes = append(out.Nodes, *held[n.Name])
		}
	}
	for _, m := range controller.Moves(p.state, disks, maxMoves) {
		move := adminapi.BalanceMove{Range: p.state.RangeName(m.Range), From: string(m.From), To: string(m.To),
			Bytes: m.Bytes, Target: nodeNames(m.Target)}
		out.Moves = append(out.Moves, move)
	}
	if len(out.Moves) > 0 && !out.Paused {
		out.Waiting = p.whyNoMove(out.Moves)
	}
	return out
}

func localBalancing(b controller.Balancing) *adminapi.LocalBalancing {
	out := &adminapi.LocalBalancing{Blocked: b.Blocked, NextMS: b.Next.Milliseconds(), Retrying: b.Retrying,
		HomeAfterMS: b.HomeAfter.Milliseconds(), SettlingMS: map[string]int64{}}
	for node, left := range b.Settling {
		out.SettlingMS[string(node)] = left.Milliseconds()
	}
	return out
}

// whyNoMove returns what the earliest of the planned moves waits for.
func (p *picture) whyNoMove(moves []adminapi.BalanceMove) *adminapi.BalanceWait {
	if p.raftLeader == nil || p.raftLeader.Healing == nil || p.raftLeader.Healing.Balancing == nil {
		return &adminapi.BalanceWait{Reason: "the Raft leader starts them, and has not said when", LeftMS: adminapi.Unknown}
	}
	b := p.raftLeader.Healing.Balancing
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
