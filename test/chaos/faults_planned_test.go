//go:build cluster

package chaos

import (
	"syscall"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

// killInPlannedMove stops a holder with SIGTERM, and kills a node while the leases move: first the holder itself, then
// a possible successor, and then the Raft leader.
func killInPlannedMove(b *injection) error {
	defer b.claimAll()()
	b.inject("killed during a planned move:")
	for _, as := range []role{holder, follower, raftLeader} {
		index := b.rng.Int32N(exactRanges)
		var stopping, victim *harness.Node
		if err := harness.Within(waitLimit, func() (err error) {
			if stopping, err = b.find(holder, index); err == nil {
				victim, err = b.find(as, index)
			}
			return err
		}); err != nil {
			return err
		}
		b.did += " " + victim.Name + " while " + stopping.Name + " stops;"
		if err := b.killDuringStop(stopping, victim); err != nil {
			return err
		}
	}
	return nil
}

func (b *injection) killDuringStop(stopping, victim *harness.Node) error {
	stopping.Signal(syscall.SIGTERM)
	b.hold(2*time.Millisecond, 40*time.Millisecond)
	victim.Kill()
	victim.Start()
	if stopping != victim {
		stopping.WaitEnd(waitLimit) // with 1, if the kill has cost it the Raft majority
		if err := b.start(stopping); err != nil {
			return err
		}
	}
	return b.ready(victim)
}
