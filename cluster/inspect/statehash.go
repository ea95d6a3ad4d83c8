package inspect

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// The nodes first hash their current state, which is enough in an idle cluster. After that they are asked for a
// future index. It is further ahead in each round, because no node may have passed it when the request arrives.
const (
	stateRounds = 5
	stateAhead  = 16
	stateGrowth = 4
	// stateWait is how long a node waits for that index. stateAsk is how long it may then take to respond.
	stateWait = 2 * time.Second
	stateAsk  = 10 * time.Second
	// stateLimit limits the entire comparison.
	stateLimit = 40 * time.Second
)

// hashState takes as long as encoding the state once, and needs no extra memory. Only one hash runs at a time.
// It does not block commands from being applied.
func (a *Admin) hashState(ctx context.Context, req adminapi.StateHashRequest) (*adminapi.StateHash, error) {
	n, err := a.attached()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(req.WaitMS)*time.Millisecond)
	defer cancel()
	state, err := n.StateAt(ctx, req.Index)
	if err != nil {
		state = n.State()
	}
	a.hashing.Lock()
	defer a.hashing.Unlock()
	began := time.Now()
	hash := state.Hash()
	a.hashTook.Store(int64(time.Since(began)))
	return &adminapi.StateHash{
		Node: string(n.Self()), Index: int64(state.Index()), Hash: hex.EncodeToString(hash[:]), Version: n.Version(),
		Verdict: adminapi.StateUnknown,
	}, nil
}

func (a *Admin) compareStates(ctx context.Context, n *cluster.Node, _ adminapi.None) (*adminapi.StateHashes, error) {
	return compareStates(ctx, members(n.State()),
		func(ctx context.Context, name vtop.NodeName, index uint64) (*adminapi.StateHash, error) {
			return callNode(ctx, a, name, adminapi.HashState, a.hashState,
				adminapi.StateHashRequest{Index: index, WaitMS: stateWait.Milliseconds()})
		}), nil
}

type stateAsker func(ctx context.Context, name vtop.NodeName, index uint64) (*adminapi.StateHash, error)

// compareStates repeats the query until all responding nodes are at the same index, for at most stateRounds
// rounds.
func compareStates(ctx context.Context, names []vtop.NodeName, ask stateAsker) *adminapi.StateHashes {
	ctx, cancel := context.WithTimeout(ctx, stateLimit)
	defer cancel()
	answers := make([]adminapi.StateHash, len(names))
	for i, name := range slices.Sorted(slices.Values(names)) {
		answers[i].Node = string(name)
	}
	askStates(ctx, answers, 0, ask)
	ahead := int64(stateAhead)
	for round := 1; round < stateRounds && ctx.Err() == nil && !atOneIndex(answers); round++ {
		var newest int64
		for _, a := range answers {
			newest = max(newest, a.Index)
		}
		askStates(ctx, answers, uint64(newest+ahead), ask)
		ahead *= stateGrowth
	}
	return judgeStates(answers)
}

// askStates queries the nodes concurrently, except those that failed in an earlier round. A node that does not
// respond gets an unknown index and a reason.
func askStates(ctx context.Context, answers []adminapi.StateHash, index uint64, ask stateAsker) {
	ctx, cancel := context.WithTimeout(ctx, stateWait+stateAsk)
	defer cancel()
	var wg sync.WaitGroup
	for i := range answers {
		if answers[i].Index == adminapi.Unknown {
			continue
		}
		wg.Go(func() {
			name := answers[i].Node
			hash, err := ask(ctx, vtop.NodeName(name), index)
			if err != nil {
				answers[i] = adminapi.StateHash{Node: name, Index: adminapi.Unknown, Reason: err.Error()}
				return
			}
			answers[i] = *hash
		})
	}
	wg.Wait()
}

func atOneIndex(answers []adminapi.StateHash) bool {
	at := int64(adminapi.Unknown)
	for _, a := range answers {
		switch {
		case a.Index == adminapi.Unknown || a.Index == at:
		case at == adminapi.Unknown:
			at = a.Index
		default:
			return false
		}
	}
	return true
}

// judgeStates takes the most common index, and compares the nodes at that index with the most common hash.
// Different versions may encode the same state differently, so a difference between them proves nothing.
func judgeStates(answers []adminapi.StateHash) *adminapi.StateHashes {
	out := &adminapi.StateHashes{Index: adminapi.Unknown, Verdict: adminapi.StateSame, Nodes: answers}
	if at := most(answers, func(a adminapi.StateHash) any { return a.Index }); at != nil {
		out.Index = at.Index
	}
	common := most(slices.DeleteFunc(slices.Clone(answers),
		func(a adminapi.StateHash) bool { return a.Index != out.Index }),
		func(a adminapi.StateHash) any { return a.Hash })
	for i := range answers {
		a := &answers[i]
		a.Verdict = adminapi.StateUnknown
		switch {
		case a.Index == adminapi.Unknown: // Reason is already set
		case a.Index != out.Index:
			a.Reason = fmt.Sprintf("it is at index %d, not at %d: is it catching up?", a.Index, out.Index)
		case a.Hash == common.Hash:
			a.Verdict = adminapi.StateSame
		case a.Version != common.Version:
			a.Reason = fmt.Sprintf("it runs version %s and %s runs %s: their hashes may not be comparable", a.Version,
				common.Node, common.Version)
		default:
			a.Verdict, a.Reason = adminapi.StateDiffers, fmt.Sprintf(
				"its metadata differs from that of %s at this index", common.Node)
		}
		if a.Verdict == adminapi.StateDiffers || a.Verdict == adminapi.StateUnknown && out.Verdict == adminapi.StateSame {
			out.Verdict = a.Verdict
		}
	}
	return out
}

// most returns the first answer with the most common value, or nil if no node responded.
func most(answers []adminapi.StateHash, of func(adminapi.StateHash) any) (first *adminapi.StateHash) {
	count, firsts, best := map[any]int{}, map[any]*adminapi.StateHash{}, 0
	for i := range answers {
		if answers[i].Index == adminapi.Unknown {
			continue
		}
		k := of(answers[i])
		if firsts[k] == nil {
			firsts[k] = &answers[i]
		}
		if count[k]++; count[k] > best {
			first, best = firsts[k], count[k]
		}
	}
	return first
}
