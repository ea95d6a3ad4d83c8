package inspect

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/replica"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// local returns the state that only this node knows.
func (a *Admin) local(ctx context.Context, req adminapi.LocalRequest) (*adminapi.Local, error) {
	uptime := time.Since(a.began).Milliseconds()
	n, err := a.attached()
	if err != nil {
		return &adminapi.Local{UptimeMS: uptime, Reason: err.Error(), FullDisk: a.noRoomToStart.Load(),
			Passwords: a.passwords}, nil
	}
	self, kafkaProbes := n.Identity(), a.startKafkaProbes(ctx, n, req)
	_, knowsLeader := n.Meta().LeaderName()
	out := &adminapi.Local{
		Node: string(self.Name), StorageID: self.Storage.String(), Generation: self.Generation, UptimeMS: uptime,
		RaftServerID:      self.ServerID,
		RaftLeader:        n.Meta().IsLeader(),
		RaftLeaderContact: knowsLeader && n.Meta().HasLeaderContact(),
		GossipFaults:      lookup.Convert(n.Meta().GossipFaults(), localGossipFault),
		Stuck:             adminapi.GroupRanges(n.Stuck()),
		MovesDrainedVotes: true,
		VolatileDirs:      a.volatile,
		Passwords:         a.passwords,
		Join:              n.JoinAddresses(),
		BootstrapExpect:   n.BootstrapExpect(),
	}
	if err := n.Ready(); err != nil {
		out.Reason = err.Error()
	}
	if a.drills != nil {
		out.Drills = &adminapi.LocalDrills{ReturnsBy: a.drills.ReturnsBy()}
	}
	if d, full := n.FullDisk(); full {
		out.FullDisk = &adminapi.LocalFullDisk{Path: d.Path, FreeBytes: d.Free, NeededBytes: d.Reserve,
			RaftBytes: d.RaftReserve}
		out.LargestTopics = largestTopics(n.State(), n.Replicas())
	}
	state := n.State()
	for node := range state.Nodes() {
		out.Verdicts = append(out.Verdicts, verdictOf(n, node.Name))
	}
	if out.RaftLeader {
		h := n.Healing()
		out.Healing = &adminapi.LocalHealing{Limit: h.Limit, Stuck: adminapi.GroupRanges(h.Stuck),
			Balancing: localBalancing(h.Balancing)}
		if found := a.differing.Load(); found != nil {
			out.ClusterProblems = *found
		}
	}
	describeRanges(out, n, state, req)
	out.Problems = a.localProblems(n, state)
	if req.Readers {
		out.Forecasts, out.Rebalances = a.forecasts(0), longRebalances(n)
	}
	if req.SetAside {
		out.SetAside = summarizeSetAside(n)
	}
	if req.Queue != "" {
		out.Unfinished = n.Shares().Unfinished(ctx, req.Queue)
	}
	if req.Producers {
		out.Producers = a.localProducers()
	}
	out.KafkaProbes = kafkaProbes()
	return out, nil
}

func verdictOf(n *cluster.Node, name vtop.NodeName) adminapi.LocalVerdict {
	v := n.Verdict(name)
	return adminapi.LocalVerdict{
		Node: string(name), Alive: v.Alive, Reason: v.Reason, SilentMS: v.SilentFor.Milliseconds(),
		DiskStalledMS: v.Health.DiskStalled.Milliseconds(), DiskFailing: v.Health.DiskFailing, NoSpace: v.Health.NoSpace,
		FreeBytes: freeBytes(v.Health.FreeBytes), Incarnation: uint64(v.Incarnation), Disk: diskOf(n, name),
	}
}

func diskOf(n *cluster.Node, name vtop.NodeName) adminapi.LocalDisk {
	v := n.DiskVerdict(name)
	if !v.Long && !v.Slow && !v.Demoted {
		return adminapi.LocalDisk{}
	}
	return adminapi.LocalDisk{SyncUS: v.Sync.Microseconds(), OthersUS: v.Others.Microseconds(), Long: v.Long, Slow: v.Slow,
		Demoted: v.Demoted, ReturnsMS: v.Returns.Milliseconds(), FollowsLoad: v.FollowsLoad}
}

// freeBytes converts 0 to unknown, because 0 means that the node did not measure or report its free space. A
// disk counts as full long before it has 0 bytes free.
func freeBytes(n uint64) int64 {
	if n == 0 {
		return adminapi.Unknown
	}
	return int64(n)
}

// describeRanges adds the replicas that a request selects.
func describeRanges(out *adminapi.Local, n *cluster.Node, state *fsm.State, req adminapi.LocalRequest) {
	leases := map[vtop.Range]adminapi.LocalLease{}
	topics, timeLeft := strings.Split(req.Topics, ","), n.TimeLeft()
	only := strings.Split(req.Only, ",")
	out.Bounds = map[string][]adminapi.LocalBounds{}
	for t := range state.StoredTopics() {
		selected := req.Topics == adminapi.AllTopics || slices.Contains(topics, t.Name)
		detailed := selected && !req.Bounds
		for r := range state.RangesOfTopic(t.ID) {
			if !detailed && (!selected && !req.Leases || r.Lease.Holder != n.Self()) {
				continue
			}
			if req.Only != "" && !slices.Contains(only, t.Name+"/"+strconv.Itoa(int(r.ID.Index))) {
				continue
			}
			if local, ok := localRange(n, r, timeLeft); ok && detailed {
				out.Ranges = append(out.Ranges, local)
			} else if ok {
				leases[r.ID] = summarize(r, &local)
				if selected {
					out.Bounds[local.TopicID] = append(out.Bounds[local.TopicID],
						adminapi.LocalBounds{int64(local.Range), local.LogStart, local.HighWatermark})
				}
			}
		}
	}
	out.Leases = adminapi.GroupRanges(leases)
}

// summarize keeps what the status needs of a holder's replica. reportedRanges reverses it.
func summarize(r *fsm.Range, l *adminapi.LocalRange) adminapi.LocalLease {
	out := adminapi.LocalLease{Role: l.Role, Epoch: l.Epoch, TimeLeftMS: l.TimeLeftMS, Damaged: len(l.Holes) > 0}
	for _, f := range l.Followers {
		switch rep, _ := r.Replica(vtop.ReplicaID(f.ReplicaID)); {
		case !rep.CanVote() || f.State == "following":
		case f.Reason == "":
			out.Connecting += string(rep.Node) + "\n"
		default:
			out.NotFollowing += string(rep.Node) + "\n"
		}
	}
	return out
}

// localRange describes this node's current replica of a range. A leader also describes its followers.
func localRange(n *cluster.Node, r *fsm.Range, timeLeft time.Duration) (adminapi.LocalRange, bool) {
	own, ok := r.On(n.Self())
	if !ok {
		return adminapi.LocalRange{}, false
	}
	d, err := n.Engine().Describe(r.ID)
	if err != nil {
		return adminapi.LocalRange{}, false
	}
	out := adminapi.LocalRange{
		TopicID: r.ID.Topic.String(), Range: r.ID.Index, ReplicaID: uint64(own.ID), Role: d.Role.String(),
		Epoch: int32(d.Epoch), Reason: d.Why,
		HighWatermark: int64(d.HighWatermark), LogEnd: int64(d.LogEnd), DurableEnd: adminapi.Unknown,
		LogStart:   int64(d.LogStart),
		TimeLeftMS: adminapi.Unknown,
	}
	if d.Damaged != "" {
		segments, _ := n.Segments(r.ID) // a replica that was just deleted has none
		for _, s := range segments {
			if s.Hole != "" {
				out.Holes = append(out.Holes, adminapi.LocalHole{Base: int64(s.Base), End: int64(s.End)})
			}
		}
	}
	if d.Role == replica.RoleLeading {
		out.TimeLeftMS = max(0, timeLeft.Milliseconds())
	}
	for _, rep := range d.Replicas {
		if rep.ID == own.ID {
			out.DurableEnd = int64(rep.Durable)
			continue
		}
		if d.Role == replica.RoleLeading {
			out.Followers = append(out.Followers, adminapi.LocalReplica{
				ReplicaID: uint64(rep.ID), State: rep.State, LogEnd: int64(rep.LogEnd), DurableEnd: int64(rep.Durable),
				Reason: rep.Why,
			})
		}
	}
	return out, true
}

func (a *Admin) listSegments(ctx context.Context, n *cluster.Node,
	req adminapi.SegmentsRequest) ([]adminapi.Segment, error) {
	_, r, err := lookup.RangeNamed(n.State(), req.RangeRequest)
	if err != nil {
		return nil, err
	}
	node := cmp.Or(vtop.NodeName(req.Node), r.Lease.Holder)
	if node == "" {
		return nil, adminapi.Errorf(adminapi.CodeUnavailable, "%s/%d currently has no leader", req.Topic, req.Range).
			WithHint("choose a replica with --node NODE")
	}
	if _, err := lookup.NodeNamed(n.State(), string(node)); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	return callNode(ctx, a, node, adminapi.ListLocalSegments, whenReady(a, localSegments), req.RangeRequest)
}

func localSegments(_ context.Context, n *cluster.Node, req adminapi.RangeRequest) ([]adminapi.Segment, error) {
	_, r, err := lookup.RangeNamed(n.State(), req)
	if err != nil {
		return nil, err
	}
	segments, err := n.Segments(r.ID)
	if errors.Is(err, vtop.ErrUnknownRange) {
		return nil, adminapi.Errorf(adminapi.CodeNotFound, "node %s has no replica of %s/%d", n.Self(), req.Topic, req.Range).
			WithHint("vtopctl lease show %s/%d lists its replicas", req.Topic, req.Range)
	}
	if err != nil {
		return nil, err
	}
	out := tieredSegments(n.State(), r)
	for _, s := range aboveTier(r, segments) {
		seg := adminapi.Segment{
			Node: string(n.Self()), Base: int64(s.Base), End: int64(s.End), SizeBytes: s.Bytes, State: s.State.String(),
			File: s.FileName(), Reason: s.Hole,
		}
		if s.Hole != "" {
			seg.State = "damaged"
		}
		if s.State == storage.SegmentSealed {
			seg.Root = hex.EncodeToString(s.Root[:])
		}
		if c, ok := n.State().Segment(r.ID, s.Base); ok && c.Generation == s.Generation {
			seg.Catalogued, seg.SealEpoch = true, int32(c.Epoch)
			seg.SealedAt = time.UnixMilli(c.SealedAt).UTC()
		}
		out = append(out, seg)
	}
	return out, nil
}
