package inspect

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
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
	return compareStates(ctx, lookup.Members(n.State()),
		func(ctx context.Context, name vtop.NodeName, index uint64) (*adminapi.StateHash, error) {
			return callNode(ctx, a, name, adminapi.HashState, a.hashState,
				adminapi.StateHashRequest{Index: index, WaitMS: stateWait.Milliseconds()})
		}), nil
}

// compareStates repeats the query until all responding nodes are at the same index, for at most stateRounds
// rounds. A node that does not respond gets an unknown index and a reason, and is not asked again.
func compareStates(ctx context.Context, names []vtop.NodeName,
	ask func(ctx context.Context, name vtop.NodeName, index uint64) (*adminapi.StateHash, error)) *adminapi.StateHashes {
	ctx, cancel := context.WithTimeout(ctx, stateLimit)
	defer cancel()
	answers := map[vtop.NodeName]adminapi.StateHash{}
	index, ahead := int64(0), int64(stateAhead)
	for range stateRounds {
		hashes, errs := askAll(ctx, names, stateWait+stateAsk,
			func(ctx context.Context, name vtop.NodeName) (*adminapi.StateHash, error) {
				return ask(ctx, name, uint64(index))
			})
		for name, err := range errs {
			answers[name] = adminapi.StateHash{Node: string(name), Index: adminapi.Unknown, Reason: err.Error()}
		}
		var indexes []int64
		for name, hash := range hashes {
			answers[name], indexes = *hash, append(indexes, hash.Index)
		}
		if len(indexes) == 0 || slices.Min(indexes) == slices.Max(indexes) || ctx.Err() != nil {
			break
		}
		names, index = slices.Collect(maps.Keys(hashes)), slices.Max(indexes)+ahead
		ahead *= stateGrowth
	}
	return findDifferences(slices.SortedFunc(maps.Values(answers), func(a, b adminapi.StateHash) int {
		return cmp.Compare(a.Node, b.Node)
	}))
}

// findDifferences takes the most common index, and compares the nodes at that index with the most common hash.
func findDifferences(answers []adminapi.StateHash) *adminapi.StateHashes {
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
			a.Verdict, a.Reason = adminapi.StateDiffers, fmt.Sprintf("it runs version %s, and its metadata differs from "+
				"that of %s, which runs %s: do not finalize the upgrade", a.Version, common.Node, common.Version)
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

const (
	// stateEvery is the minimum interval between two comparisons of the nodes' metadata.
	stateEvery = time.Minute
	// stateShare limits the cost of the comparisons to 1/stateShare of one CPU.
	stateShare = 500
)

// WatchStates compares the metadata of all nodes in the background while this node is the Raft leader, until ctx ends.
// Status on any node reports what differs.
func (a *Admin) WatchStates(ctx context.Context) {
	for wait.Sleep(ctx, max(stateEvery, stateShare*time.Duration(a.hashTook.Load()))) == nil {
		if n, err := a.ready(); err != nil || !n.Meta().IsLeader() {
			a.differing.Store(nil)
		} else if h, err := a.compareStates(ctx, n, adminapi.None{}); err == nil && h.Verdict != adminapi.StateUnknown {
			found := differences(h)
			for _, p := range found {
				a.log.Error("the metadata of the nodes differs", "subject", p.Subject, "reason", p.Message)
			}
			a.differing.Store(&found)
		}
	}
}

// differences reports the nodes whose metadata differs from the majority's. Without a majority it reports all
// nodes.
func differences(h *adminapi.StateHashes) []adminapi.Problem {
	if h.Verdict != adminapi.StateDiffers {
		return nil
	}
	var same, differ []string
	for _, n := range h.Nodes {
		switch n.Verdict {
		case adminapi.StateSame:
			same = append(same, n.Node)
		case adminapi.StateDiffers:
			differ = append(differ, n.Node)
		}
	}
	p := adminapi.Problem{
		Kind: kind.MetadataDiffers, Subject: strings.Join(differ, ", "),
		Message: fmt.Sprintf("its metadata differs from that of %s at index %d", strings.Join(same, ", "), h.Index),
		Hint: "stop vtopd there, move raft/ in its data directory away, and start it again: it gets the metadata from " +
			"the other nodes, and its records stay. If disks were restored from copies, run 'vtopd mark-restored' there " +
			"instead, because its records may differ too",
	}
	if 2*len(same) <= len(h.Nodes) {
		p.Subject = "metadata"
		p.Message = fmt.Sprintf("no majority of the nodes has the same metadata at index %d: %s and %s differ", h.Index,
			strings.Join(same, ", "), strings.Join(differ, ", "))
		p.Hint = "keep the data directories of all nodes, and compare the output of vtopctl --endpoint NODE topic list"
	}
	return []adminapi.Problem{p}
}
