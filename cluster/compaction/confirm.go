package compaction

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/wait"
)

const (
	// askTime limits one request to a follower, and askPause is the shortest pause between two.
	askTime, askPause = 3 * answerTime, 50 * time.Millisecond
	// maxAskFailures is the number of failed requests after which a round no longer counts on a follower.
	maxAskFailures = 6
)

// answer is the result of one request to a follower: ready if err is nil.
type answer struct {
	from fsm.Replica
	err  error
}

// confirm asks the followers to store the outputs of a round, and returns the replicas that have them. It fails unless
// they are a majority of the voters. Once it has a majority, it waits up to Config.Patience for the followers that are
// still working, so that a slow one does not fall further behind with each round.
func (p *pass) confirm(index uint64, rg *fsm.Range, cmd *fsm.CompactSegments) ([]vtop.ReplicaID, error) {
	encoded, err := fsm.Encode(cmd)
	if err != nil || len(cmd.Round.Steps) == 0 {
		return nil, err
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(p.ctx)
	defer cancel()
	t := tally{rg: rg, ready: []vtop.ReplicaID{p.log.ReplicaID()}, failures: map[vtop.ReplicaID]int{},
		reasons: map[vtop.ReplicaID]string{}}
	answers := make(chan answer, len(rg.Replicas)*maxAskFailures) // no sender blocks
	for _, rep := range rg.Replicas {
		if rep.Lost == "" && rep.Node != p.c.cfg.Self {
			t.failures[rep.ID] = 0
			req := &peerpb.PrepareCompactionRequest{Command: encoded, ReplicaId: uint64(rep.ID), Index: index}
			wg.Go(func() { p.askFollower(ctx, rep, req, answers) })
		}
	}
	err = t.collect(ctx, answers, p.c.cfg.Patience)
	return t.ready, err
}

// askFollower repeats the request until the follower is ready or has failed too often.
func (p *pass) askFollower(ctx context.Context, rep fsm.Replica, req *peerpb.PrepareCompactionRequest,
	answers chan<- answer) {
	for failures := 0; failures < maxAskFailures; {
		call, cancel := context.WithTimeout(ctx, askTime)
		resp, err := transport.PrepareCompaction.Call(call, p.c.cfg.Peers, rep.Node, req)
		cancel()
		switch {
		case err != nil:
			failures++
			answers <- answer{rep, err}
		case resp.GetReady():
			answers <- answer{rep, nil}
			return
		}
		if wait.Sleep(ctx, wait.Pause(failures, askPause, answerTime)) != nil {
			return
		}
	}
}

// tally counts the answers to one round.
type tally struct {
	rg    *fsm.Range
	ready []vtop.ReplicaID
	// failures has an entry for each follower that may still become ready.
	failures map[vtop.ReplicaID]int
	reasons  map[vtop.ReplicaID]string
}

func (t *tally) collect(ctx context.Context, answers <-chan answer, patience time.Duration) error {
	var enough <-chan time.Time
	for {
		switch majority := isMajority(t.rg, t.ready); {
		case majority && !t.anyWorking():
			return nil
		case majority && enough == nil:
			enough = time.After(patience)
		case !t.majorityPossible():
			return fmt.Errorf("no majority of the voters has stored the compacted segments%s",
				strings.Join(slices.Sorted(maps.Values(t.reasons)), ""))
		}
		select {
		case a := <-answers:
			t.add(a)
		case <-enough:
			return nil
		case <-ctx.Done():
			return errObsolete
		}
	}
}

// anyWorking reports whether a follower is not ready yet, and has not failed a request.
func (t *tally) anyWorking() bool { return slices.Contains(slices.Collect(maps.Values(t.failures)), 0) }

// majorityPossible reports whether the ready replicas and those that may still become ready are a majority.
func (t *tally) majorityPossible() bool {
	return isMajority(t.rg, slices.AppendSeq(slices.Clone(t.ready), maps.Keys(t.failures)))
}

func (t *tally) add(a answer) {
	id := a.from.ID
	if a.err == nil {
		t.ready = append(t.ready, id)
		delete(t.failures, id)
		delete(t.reasons, id)
		return
	}
	t.reasons[id] = fmt.Sprintf("; node %q: %v", a.from.Node, a.err)
	if t.failures[id]++; t.failures[id] == maxAskFailures {
		delete(t.failures, id)
	}
}

// isMajority reports whether the replicas include a majority of the range's voters. Lost voters do not count (I10).
func isMajority(rg *fsm.Range, replicas []vtop.ReplicaID) bool {
	count := 0
	for _, id := range replicas {
		if rep, ok := rg.Replica(id); ok && rep.CanVote() {
			count++
		}
	}
	return count > len(rg.Voters())/2
}
