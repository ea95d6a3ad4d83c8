package inspect

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/inspect/internal/planner"
	"github.com/vtop-log/vtop/cluster/inspect/internal/survey"
	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/transport/peerpb"
)

func uuid(n uint64) (u vtop.UUID) {
	binary.BigEndian.PutUint64(u[:], 0x76746f70)
	binary.BigEndian.PutUint64(u[8:], n)
	return u
}

// world is a cluster of n1 to n4, seen from n1. The topic "lines" has one range on n1, n2 and n3. n1 leads it
// in epoch 1 with 100 records, 80 of them sealed. Proposals are applied immediately.
type world struct {
	t     *testing.T
	state *fsm.State
	// down are the nodes that do not respond. silent is the time since the Raft leader, n1, got their last
	// heartbeat.
	down   map[vtop.NodeName]bool
	silent time.Duration
	// ends are the log ends of the replicas of lines/0. A value below 100 is behind the floor.
	ends map[vtop.NodeName]int64
	// lostFiles is a node that still has the files of its lost replica.
	lostFiles vtop.NodeName
	// prefixErrors are the answers of nodes that cannot measure a prefix, although they may have files.
	prefixErrors map[vtop.NodeName]error
	// problems and flows are the problems and replication states that the nodes report.
	problems map[vtop.NodeName][]adminapi.Problem
	flows    map[vtop.NodeName]string
	noRaft   bool
	sealErr  error
	// meanwhile runs once, right before the next SetTargets is applied.
	meanwhile func()
}

var (
	lines      = vtop.Range{Topic: uuid(1)}
	linesRange = adminapi.RangeRequest{Topic: "lines"}
)

func onNode(name string) adminapi.NodeRequest { return adminapi.NodeRequest{Node: name} }

func newWorld(t *testing.T) *world {
	t.Helper()
	w := &world{
		t: t, state: fsm.NewState(), down: map[vtop.NodeName]bool{}, silent: time.Hour,
		ends:     map[vtop.NodeName]int64{"n1": 100, "n2": 100, "n3": 100},
		problems: map[vtop.NodeName][]adminapi.Problem{}, flows: map[vtop.NodeName]string{},
	}
	w.apply(&fsm.BootstrapCluster{ID: uuid(1), Level: fsm.LevelFirst})
	for i, name := range []vtop.NodeName{"n1", "n2", "n3", "n4"} {
		w.apply(&fsm.RegisterNode{Name: name, Identity: fsm.Identity{
			Storage: uuid(uint64(100 + i)), RaftID: "raft-" + string(name), Incarnation: 1, BootNonce: uuid(uint64(200 + i)),
			Addresses: fsm.Addresses{Peer: string(name) + ":9640", Admin: string(name) + ":9642"}, MaxLevel: fsm.LevelFirst,
			Rack: "rack-" + string(name),
		}})
	}
	w.apply(&fsm.CreateTopic{ID: uuid(1), Name: "lines", Ranges: [][]vtop.NodeName{{"n1", "n2", "n3"}}})
	w.apply(&fsm.GrantLeases{Items: []fsm.Grant{{Range: lines, Holder: "n1", Incarnation: 1}}})
	w.apply(&fsm.StartEpochs{Items: []fsm.EpochStart{{Range: lines, Epoch: 1}}})
	w.apply(&fsm.RegisterSegment{Range: lines, Epoch: 1, Config: 1, Base: 0, End: 80, Bytes: 8000, Root: [32]byte{1},
		SealedAt: 1})
	w.apply(&fsm.ReportFloors{Items: []fsm.FloorReport{{Range: lines, Epoch: 1, Config: 1, Floor: 100, QuorumPosition: 100,
		LogEnd: 100}}})
	return w
}

func (w *world) apply(cmd fsm.Command) fsm.Outcome {
	w.t.Helper()
	out, err := w.propose(cmd)
	if err == nil {
		for _, item := range out.Items {
			err = errors.Join(err, item.Err())
		}
	}
	if err != nil {
		w.t.Fatalf("%s: %v", fsm.OpOf(cmd), err)
	}
	return out
}

func (w *world) propose(cmd fsm.Command) (fsm.Outcome, error) {
	if err := fsm.Check(cmd); err != nil {
		return fsm.Outcome{}, err
	}
	next, outs := w.state.Apply(w.state.Index()+1, cmd)
	if err := next.Check(); err != nil {
		w.t.Fatal(err)
	}
	w.state = next
	return outs[0], outs[0].Err()
}

func (w *world) rng() *fsm.Range {
	r, ok := w.state.Range(lines)
	if !ok {
		w.t.Fatal("no range")
	}
	return r
}

func (w *world) replica(node vtop.NodeName) vtop.ReplicaID {
	for _, rep := range w.rng().Replicas {
		if rep.Node == node && rep.Lost == "" {
			return rep.ID
		}
	}
	return 0
}

// lose marks the replica of a node lost.
func (w *world) lose(node vtop.NodeName) {
	n, _ := w.state.Node(node)
	w.apply(&fsm.MarkReplicasLost{
		Node: node, Storage: n.Storage, Incarnation: n.Incarnation, Reason: "its directory is gone",
		Items: []fsm.LostReplica{{Range: lines, ReplicaID: w.replica(node)}},
	})
}

// survey returns the survey that an Admin on n1 would collect.
func (w *world) survey() *planner.Planner {
	p := planner.New(w, survey.New(w))
	for n := range w.state.Nodes() {
		if w.down[n.Name] || n.State == fsm.NodeGone {
			continue
		}
		p.Locals[n.Name] = &adminapi.Local{Node: string(n.Name), Problems: w.problems[n.Name]}
		p.Ranges[n.Name] = map[vtop.Range]*adminapi.LocalRange{}
		if id := w.replica(n.Name); id != 0 {
			p.Ranges[n.Name][lines] = &adminapi.LocalRange{
				ReplicaID: uint64(id), Role: "following", Epoch: int32(w.rng().Lease.Epoch), LogEnd: w.ends[n.Name],
				DurableEnd: w.ends[n.Name], TimeLeftMS: -1,
			}
		}
	}
	if leader := p.Ranges[w.rng().Lease.Holder][lines]; leader != nil {
		leader.Role, leader.TimeLeftMS = "leading", 5000
		for _, rep := range w.rng().Replicas {
			if rep.Node == w.rng().Lease.Holder {
				continue
			}
			state := w.flows[rep.Node]
			if state == "" {
				state = "following"
			}
			reason := ""
			if state != "following" && state != "asked to follow" {
				reason = "the last attempt failed"
			}
			leader.Followers = append(leader.Followers,
				adminapi.LocalReplica{ReplicaID: uint64(rep.ID), State: state, DurableEnd: w.ends[rep.Node], Reason: reason})
		}
	}
	if !w.noRaft && p.Locals["n1"] != nil {
		p.RaftLeader = p.Locals["n1"]
		for n := range w.state.Nodes() {
			v := adminapi.LocalVerdict{Node: string(n.Name), Alive: !w.down[n.Name]}
			if !v.Alive {
				v.Reason, v.SilentMS = "silent for 1h", w.silent.Milliseconds()
			}
			p.RaftLeader.Verdicts = append(p.RaftLeader.Verdicts, v)
		}
	}
	return p
}

// The following methods implement operable.

func (w *world) Self() vtop.NodeName { return "n1" }

func (w *world) State() *fsm.State { return w.state }

func (w *world) RaftLeader() (vtop.NodeName, bool) {
	return "n1", !w.noRaft
}

func (w *world) HealAfter() time.Duration { return 10 * time.Minute }

func (w *world) LeaseTime() time.Duration { return 10 * time.Second }

func (w *world) RaftServers() (out []meta.RaftServer) {
	for n := range w.state.Nodes() {
		out = append(out, meta.RaftServer{Name: n.Name, Voter: n.Name != "n4"})
	}
	return out
}

func (w *world) Propose(_ context.Context, cmd fsm.Command) (fsm.Outcome, error) {
	return w.propose(cmd)
}

func (w *world) SetTargets(_ context.Context, targets []fsm.RangeTarget) ([]fsm.Item, error) {
	if first := w.meanwhile; first != nil {
		w.meanwhile = nil
		first()
	}
	out, err := w.propose(&fsm.SetTargets{Items: targets, At: 1})
	return out.Items, err
}

func (w *world) LogEnd(_ context.Context, node vtop.NodeName, _ vtop.Range,
	id vtop.ReplicaID) (vtop.Offset, vtop.Epoch, error) {
	if w.down[node] || w.replica(node) != id && node != w.lostFiles {
		return 0, 0, errors.New("no answer")
	}
	return vtop.Offset(w.ends[node]), 1, nil
}

func (w *world) SealTail(_ context.Context, _ vtop.Range,
	epoch vtop.Epoch) (vtop.NodeName, vtop.Epoch, *peerpb.SealTailResponse, error) {
	if w.sealErr != nil {
		return "", 0, nil, w.sealErr
	}
	return "n1", max(epoch, 1), &peerpb.SealTailResponse{SealedEnd: 100, RecordsSealed: 20,
		Snapshot: &peerpb.Snapshot{Segments: []*peerpb.SealedSegment{{}, {}}}}, nil
}

func codeOf(err error) adminapi.Code {
	var e *adminapi.Error
	if !errors.As(err, &e) {
		return ""
	}
	return e.Code
}

// wantRefusal expects an API error with one of the codes, a message and a hint.
func wantRefusal(t *testing.T, err error, codes ...adminapi.Code) {
	t.Helper()
	var e *adminapi.Error
	if !errors.As(err, &e) || !slices.Contains(codes, e.Code) || e.Hint == "" || e.Message == "" {
		t.Fatalf("got %#v, want a refusal of %v with a hint", err, codes)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
