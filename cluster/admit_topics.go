package cluster

import (
	"context"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/admit"
)

// A new range costs the Raft group little, but each of its nodes a directory and several syncs. So clients that create
// ranges first pass a second gate, whose tickets last until this node's disk has caught up. Deletions need none, because
// only what was created can be deleted.

const (
	// directoryCost lets about 256 new ranges into the largest window. fewDirectories may be due without holding it.
	directoryCost, fewDirectories = 128, 64
	// longestCreation is shorter than a request may wait, so a lone client is slowed down, but never refused.
	longestCreation, creationCheck = 2 * time.Second, 10 * time.Millisecond
)

func newRanges(cmd fsm.Command) int {
	switch cmd := cmd.(type) {
	case *fsm.CreateTopic:
		return len(cmd.Ranges)
	case *fsm.CreateRanges:
		return len(cmd.Ranges)
	}
	return 0
}

// admitCreation waits for the turn of a client that creates ranges. The caller must call done after its proposal.
func (g *gates) admitCreation(ctx context.Context, ranges int) (done func(), err error) {
	ticket, err := g.creations.Enter(ctx, admit.Request{Way: admit.Admin, Cost: directoryCost * ranges})
	if err != nil {
		return nil, err
	}
	return func() { g.releaseWhenCreated(ticket, time.Now().Add(longestCreation)) }, nil
}

func (g *gates) releaseWhenCreated(ticket *admit.Ticket, latest time.Time) {
	time.AfterFunc(creationCheck, func() {
		if g.directoriesDue() > fewDirectories && time.Now().Before(latest) {
			g.releaseWhenCreated(ticket, latest)
		} else {
			ticket.Done()
		}
	})
}
