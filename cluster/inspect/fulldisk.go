package inspect

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	fullDiskHint = "delete topics (vtopctl topic delete) or other files, or add space; writes then resume " +
		"without a restart. Lowering a topic's retention.bytes also frees space, but can delete all its records"
	startHint = "enlarge that file system, or delete other files from it, but none in the data directory. The node " +
		"then starts by itself. Topics can be deleted once a majority of the nodes has started"
	// shownTopics is the number of topics that are named for a full disk.
	shownTopics = 3
)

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

// fullDiskProblem describes a response that has a FullDisk.
func fullDiskProblem(node string, l *adminapi.Local) adminapi.Problem {
	out, d := adminapi.Problem{Kind: kindFullDisk, Subject: node, Node: node, Hint: fullDiskHint}, l.FullDisk
	if l.Node == "" {
		out.Message, out.Hint = l.Reason, startHint
		return out
	}
	missing := "more space" // the reserve is free, but buffered records or the Raft log do not fit
	if d.FreeBytes < d.NeededBytes {
		missing = humanize.IBytes(d.NeededBytes-d.FreeBytes) + " more"
	}
	out.Message = fmt.Sprintf("%s needs %s (%s free, %s reserve). Until then the node accepts no records; reads continue",
		d.Path, missing, humanize.IBytes(d.FreeBytes), humanize.IBytes(d.NeededBytes))
	if d.RaftBytes > 0 {
		out.Message += fmt.Sprintf(", and %s are set aside for deleting topics and moving leases",
			humanize.IBytes(uint64(d.RaftBytes)))
	}
	if len(l.LargestTopics) > 0 {
		out.Message += ". Largest topics there: " + strings.Join(convert(l.LargestTopics,
			func(t adminapi.LocalTopicSize) string {
				return fmt.Sprintf("%s (%s)", t.Topic, humanize.IBytes(uint64(t.Bytes)))
			}), ", ")
	}
	return out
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
	locals, _ := callNodes(ctx, a, append(raftVoters(n), n.Self()), askTimeout, adminapi.GetLocal, a.local,
		adminapi.LocalRequest{})
	for _, name := range slices.Sorted(maps.Keys(locals)) {
		if l := locals[name]; l.FullDisk != nil && (l.Node == "" || l.Node == string(name)) {
			out = append(out, fullDiskProblem(string(name), l))
		}
	}
	return out
}

// fullDisk returns the response of a node if its disk is full, and otherwise nil.
func (p *picture) fullDisk(name vtop.NodeName) *adminapi.Local {
	if l := p.locals[name]; l != nil && l.FullDisk != nil {
		return l
	}
	return p.unstarted[name]
}

// noSpace reports whether the free space of a node is below its reserve, or too small to start.
func (p *picture) noSpace(name vtop.NodeName) bool {
	l := p.fullDisk(name)
	return l != nil && (l.Node == "" || l.FullDisk.FreeBytes < l.FullDisk.NeededBytes)
}

// fullAmong narrows a shortfall to the nodes that have no space.
func (p *picture) fullAmong(s shortfall) shortfall {
	full := slices.DeleteFunc(slices.Clone(s.from), func(name vtop.NodeName) bool { return !p.noSpace(name) })
	return shortfall{min(s.count, len(full)), full}
}

// freeSpace returns the action for a shortfall of full nodes. A deleted topic frees nothing on a node that cannot
// start.
func (p *picture) freeSpace(s shortfall) string {
	started := slices.DeleteFunc(slices.Clone(s.from), func(name vtop.NodeName) bool { return p.unstarted[name] != nil })
	if len(started) < s.count {
		return "free disk space on " + s.String()
	}
	return "delete topics, or add space on " + s.String()
}
