package sim

import (
	"bytes"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/test/simnet"
)

// feed applies the log to a process, by single commands or by a snapshot, while the process can reach the leader.
func (g *ledger) feed(p *process) {
	for next := p.machine.Applied() + 1; ; {
		g.mu.Lock()
		have, grown := uint64(len(g.cmds)), g.grown
		g.mu.Unlock()
		if next > have {
			select {
			case <-grown:
			case <-p.ctx.Done():
				return
			}
			continue
		}
		if v := g.viewOf(p); v.leader == "" || !g.world.net.Connected(p.name(), string(v.leader)) {
			if simnet.Sleep(p.ctx, electionLook) != nil {
				return
			}
			continue
		}
		if simnet.Sleep(p.ctx, g.world.net.Delay("raft", p.name())/2+p.host.lagging()) != nil || p.host.thaw(p.ctx) != nil {
			return
		}
		delay := p.disk.logWrite()
		if delay == 0 || g.leads(p) { // a leader has written the entries before it committed them
			next = g.apply(p, next)
			continue
		}
		if simnet.Sleep(p.ctx, delay) != nil {
			return
		}
		for next <= have { // one write stores all entries that had arrived
			next = g.apply(p, next)
		}
	}
}

// apply applies the next entries to a process.
func (g *ledger) apply(p *process, next uint64) uint64 {
	g.mu.Lock()
	have := uint64(len(g.cmds))
	behind := have + 1 - next
	snapshot := behind > 20 && g.rng.IntN(3) == 0
	n := min(behind, uint64(1+g.rng.IntN(4)))
	cmds := append([]fsm.Command(nil), g.cmds[next-1:next-1+n]...)
	state := g.states[have-1]
	g.mu.Unlock()
	if snapshot {
		g.world.trace.note("%s: gets a snapshot at %d", p.name(), have)
		p.machine.Replace(reload(state))
		return have + 1
	}
	p.machine.ApplyCommands(next, cmds...)
	return next + n
}

// reload returns s after a round trip through a snapshot.
func reload(s *fsm.State) *fsm.State {
	var buf bytes.Buffer
	if err := s.Save(&buf); err != nil {
		panic(err)
	}
	out, err := fsm.Load(&buf)
	if err != nil {
		panic(err)
	}
	return out
}

// at returns the state after the command at index.
func (g *ledger) at(index uint64) *fsm.State {
	g.mu.Lock()
	defer g.mu.Unlock()
	if index == 0 || index > uint64(len(g.states)) {
		return fsm.NewState()
	}
	return g.states[index-1]
}
