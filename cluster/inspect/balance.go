package inspect

import (
	"context"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/controller"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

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
	out := &adminapi.BalanceStatus{Nodes: []adminapi.BalanceNode{}, Moves: []adminapi.BalanceMove{},
		Repairs: []adminapi.Repair{}}
	if b := p.state.Balance(); b.Paused {
		out.Paused, out.Why, out.Since = true, b.Why, time.UnixMilli(b.At).UTC()
	}
	for j := range p.state.Repairs() {
		if j.Active() && j.Origin == fsm.OriginBalance {
			out.Repairs = append(out.Repairs, describeRepair(j, p.alive))
		}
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
	return out
}
