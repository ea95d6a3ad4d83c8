package inspect

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/diagnosis"
	"github.com/vtop-log/vtop/cluster/inspect/internal/survey"
	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// shownTopics is the number of topics that are named for a full disk.
const shownTopics = 3

// SetNoRoomToStart is SetStatus for a disk that is too full to open the data directory.
func (a *Admin) SetNoRoomToStart(why, dir string, free, needed uint64) {
	a.status.Store(&why)
	a.noRoomToStart.Store(&adminapi.LocalFullDisk{Path: dir, FreeBytes: free, NeededBytes: needed})
}

// largestTopics returns the topics that use the most space in the replicas of one node.
func largestTopics(state *fsm.State, replicas []storage.ReplicaInfo) (out []adminapi.LocalTopicSize) {
	sizes := map[vtop.TopicID]int64{}
	for _, info := range replicas {
		sizes[info.Range.Topic] += max(info.Bytes, 0)
	}
	for id, bytes := range sizes {
		if t, ok := state.Topic(id); ok && bytes > 0 {
			out = append(out, adminapi.LocalTopicSize{Topic: t.Name, Bytes: bytes})
		}
	}
	slices.SortFunc(out, func(a, b adminapi.LocalTopicSize) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), strings.Compare(a.Topic, b.Topic))
	})
	return out[:min(len(out), shownTopics)]
}

// startingNode knows the Raft voters even before Raft runs, which needs an answer from a majority of them.
type startingNode struct{ *cluster.Node }

func (n startingNode) RaftServers() []meta.RaftServer {
	if servers := n.Node.RaftServers(); len(servers) > 0 {
		return servers
	}
	return n.Meta().StoredVoters()
}

// fullVoters reports the full disks of this node and of the Raft voters. It is for a node that is not ready, which may
// be waiting for them.
func (a *Admin) fullVoters(ctx context.Context, n startingNode) (out []adminapi.Problem) {
	locals, _ := callNodes(ctx, a, append(survey.RaftVoters(n), n.Self()), askTimeout, adminapi.GetLocal, a.local,
		adminapi.LocalRequest{})
	for _, name := range slices.Sorted(maps.Keys(locals)) {
		if l := locals[name]; l.FullDisk != nil && (l.Node == "" || l.Node == string(name)) {
			out = append(out, diagnosis.FullDiskProblem(string(name), l))
		}
	}
	return out
}
