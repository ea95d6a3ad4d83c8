package inspect

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	// stateEvery is the minimum interval between two comparisons of the nodes' metadata.
	stateEvery = time.Minute
	// stateShare limits the cost of the comparisons to 1/stateShare of one CPU.
	stateShare = 500
)

// WatchStates compares the metadata of all nodes in the background while this node is the Raft leader, until ctx ends.
// Status on any node reports what differs.
func (a *Admin) WatchStates(ctx context.Context) {
	timer := time.NewTimer(stateEvery)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		if n, err := a.ready(); err != nil || !n.IsRaftLeader() {
			a.differing.Store(nil)
		} else if h, err := a.compareStates(ctx, n, adminapi.None{}); err == nil && h.Verdict != adminapi.StateUnknown {
			found := differences(h)
			for _, p := range found {
				a.log.Error("the metadata of the nodes differs", "subject", p.Subject, "reason", p.Message)
			}
			a.differing.Store(&found)
		}
		timer.Reset(max(stateEvery, stateShare*time.Duration(a.hashTook.Load())))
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
		Kind: kindMetadataDiffers, Subject: strings.Join(differ, ", "),
		Message: fmt.Sprintf("its metadata differs from that of %s at index %d", strings.Join(same, ", "), h.Index),
		Hint: "stop vtopd there, move raft/ in its data directory away, and start it again: it gets the metadata from " +
			"the other nodes, and its records stay",
	}
	if 2*len(same) <= len(h.Nodes) {
		p.Subject = "metadata"
		p.Message = fmt.Sprintf("no majority of the nodes has the same metadata at index %d: %s and %s differ", h.Index,
			strings.Join(same, ", "), strings.Join(differ, ", "))
		p.Hint = "keep the data directories of all nodes, and compare the output of vtopctl --endpoint NODE topic list"
	}
	return []adminapi.Problem{p}
}
