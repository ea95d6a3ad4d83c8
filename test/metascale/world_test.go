package metascale

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/controller"
	"github.com/vtop-log/vtop/cluster/liveness"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
)

// size describes a cluster. Every range has three replicas.
type size struct{ nodes, ranges, perTopic int }

func (s size) String() string {
	return fmt.Sprintf("nodes=%d/ranges=%d/per-topic=%d", s.nodes, s.ranges, s.perTopic)
}

// world is the state machine and the controller of the Raft leader. It commits every command immediately.
type world struct {
	size
	tb      testing.TB
	rng     *rand.Rand
	machine *fsm.Machine
	tracker *liveness.Tracker
	control *controller.Controller
	// granted has the controller's grants that the nodes have not started yet.
	granted chan []fsm.Grant

	mu sync.Mutex
	// logBytes is the size of all commands so far.
	logBytes int
}

func nodeName(i int) vtop.NodeName { return vtop.NodeName(fmt.Sprintf("node-%03d", i+1)) }

// newWorld returns a cluster in which every range has a leader.
func newWorld(tb testing.TB, s size) *world {
	w := &world{size: s, tb: tb, rng: rand.New(rand.NewPCG(1, 1)), machine: fsm.New(fsm.Options{}),
		granted: make(chan []fsm.Grant, 1000)}
	w.must(&fsm.BootstrapCluster{ID: w.uuid(), Level: fsm.LevelMax, At: time.Now().UnixMilli()})
	sites := make([]placement.Site, s.nodes)
	for i := range sites {
		name := nodeName(i)
		sites[i] = placement.Site{Name: name, Rack: fmt.Sprint("rack-", i%3)}
		w.must(&fsm.RegisterNode{Name: name, Identity: fsm.Identity{Storage: w.uuid(), RaftID: w.uuid().String(),
			Incarnation: 1, BootNonce: w.uuid(), Rack: sites[i].Rack, MaxLevel: fsm.LevelMax}})
	}
	for left := s.ranges; left > 0; left -= s.perTopic {
		w.createTopic(sites, min(left, s.perTopic))
	}
	w.startController()
	w.startEpochs(s.ranges)
	return w
}

func (w *world) uuid() (u vtop.UUID) {
	binary.BigEndian.PutUint64(u[:], w.rng.Uint64())
	binary.BigEndian.PutUint64(u[8:], w.rng.Uint64())
	return u
}

// createTopic places a topic, and adds its replicas to the sites.
func (w *world) createTopic(sites []placement.Site, ranges int) {
	places, err := placement.Assign(sites, ranges, 3)
	if err != nil {
		w.tb.Fatal(err)
	}
	id := w.uuid()
	w.must(&fsm.CreateTopic{ID: id, Name: id.String(), Ranges: places, Factor: 3, At: time.Now().UnixMilli()})
	replicas, first := map[vtop.NodeName]int{}, map[vtop.NodeName]int{}
	for _, nodes := range places {
		first[nodes[0]]++
		for _, node := range nodes {
			replicas[node]++
		}
	}
	for i, site := range sites {
		sites[i].Replicas += replicas[site.Name]
		sites[i].First += first[site.Name]
	}
}

// startController starts a controller without timeouts or balancing, so that a slow machine changes no decision.
func (w *world) startController() {
	const never = 24 * time.Hour
	start := time.Now()
	clock := func() time.Duration { return time.Since(start) }
	healthy := liveness.Health{Incarnation: 1}
	w.tracker = liveness.NewTracker(liveness.Limits{Silence: never}, clock)
	for i := range w.nodes {
		w.tracker.Beat(nodeName(i), 1, healthy)
	}
	w.control = controller.Start(controller.Config{
		Self: nodeName(0), Machine: w.machine, Quorum: w, Tracker: w.tracker,
		Receiver: liveness.NewReceiver(liveness.ReceiverConfig{Tracker: w.tracker, Log: hclog.NewNullLogger(),
			Address: func(vtop.NodeName) (string, bool) { return "", false }}),
		SelfHealth: func() liveness.Health { return healthy }, LogEnds: w.logEnds, Extend: func(time.Duration) {},
		Interval: 200 * time.Millisecond, LogEndTimeout: never, PromotionDeadline: never, BalanceEvery: never,
		HomeAfter: never, HealAfter: never, Clock: clock, Log: hclog.NewNullLogger(),
	})
	w.tb.Cleanup(w.control.Close)
}

func (w *world) logEnds(_ context.Context, _ vtop.NodeName, asks []controller.Ask) ([]controller.LogEnd, error) {
	ends, state := make([]controller.LogEnd, len(asks)), w.machine.State()
	for i, ask := range asks {
		r, _ := state.Range(ask.Range)
		ends[i] = controller.LogEnd{Range: r.ID, End: r.AckedBy(ask.Replica), LastEpoch: r.LastEpoch,
			Promised: r.LastEpoch}
	}
	return ends, nil
}

// IsLeader, Term, VerifyLeader and Propose implement controller.Quorum.
func (w *world) IsLeader() bool                     { return true }
func (w *world) Term() uint64                       { return 1 }
func (w *world) VerifyLeader(context.Context) error { return nil }

func (w *world) Propose(ctx context.Context, cmd fsm.Command) (fsm.Outcome, error) {
	out := w.apply(w.encode(cmd))
	if grants, ok := cmd.(*fsm.GrantLeases); ok {
		select {
		case w.granted <- grants.Items:
		case <-ctx.Done():
		}
	}
	return out, nil
}

func (w *world) encode(cmd fsm.Command) []byte {
	data, err := fsm.Encode(cmd)
	if err != nil {
		panic(err) // not Fatal, because the controller's goroutine also gets here
	}
	return data
}

// apply applies an entry as Raft does. Any refusal is an error.
func (w *world) apply(data []byte) fsm.Outcome {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.logBytes += len(data)
	out := w.machine.Apply(&raft.Log{Index: w.machine.Applied() + 1, Data: data}).(fsm.Outcome)
	if out.Refusal != nil {
		w.tb.Error(out.Refusal)
	}
	for _, item := range out.Items {
		if item.Refusal != nil {
			w.tb.Error(item.Refusal)
			break
		}
	}
	return out
}

func (w *world) must(cmd fsm.Command) {
	if w.apply(w.encode(cmd)); w.tb.Failed() {
		w.tb.FailNow()
	}
}

func (w *world) logSize() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.logBytes
}

// startEpochs waits for n grants. Each new holder starts its epochs of one GrantLeases with one command.
func (w *world) startEpochs(n int) {
	for n > 0 {
		select {
		case grants := <-w.granted:
			starts, state := map[vtop.NodeName][]fsm.EpochStart{}, w.machine.State()
			for _, g := range grants {
				r, _ := state.Range(g.Range)
				starts[g.Holder] = append(starts[g.Holder], fsm.EpochStart{Range: r.ID, Epoch: r.Lease.Epoch, Start: r.Floor})
			}
			for _, items := range starts {
				w.must(&fsm.StartEpochs{Items: items, At: time.Now().UnixMilli()})
			}
			n -= len(grants)
		case <-time.After(2 * time.Minute):
			w.tb.Fatalf("%d leases were not granted", n)
		}
	}
}

// busySecond returns each node's floors after a second in which every range got up to 2,000 records. The ranges start
// at unrelated offsets below 100 million. The share inFlight of them is reported in the middle of a write: the leader
// has up to 50 uncommitted records, and one follower lacks up to 50 committed ones.
func (w *world) busySecond(inFlight float64) map[vtop.NodeName][]fsm.FloorReport {
	reports := map[vtop.NodeName][]fsm.FloorReport{}
	for r := range w.machine.State().Ranges() {
		floor := r.LogEnd + 1 + vtop.Offset(w.rng.IntN(2000))
		if r.LogEnd == 0 {
			floor += 50 + vtop.Offset(w.rng.IntN(100_000_000))
		}
		report := fsm.FloorReport{Range: r.ID, Epoch: r.Lease.Epoch, Config: r.ConfigVersion, Floor: floor,
			QuorumPosition: floor, LogEnd: floor}
		for _, replica := range r.Replicas {
			report.Acked = append(report.Acked, fsm.ReplicaEnd{ID: replica.ID, End: floor})
		}
		if w.rng.Float64() < inFlight {
			report.LogEnd += 1 + vtop.Offset(w.rng.IntN(50))
			report.Acked[1+w.rng.IntN(2)].End -= 1 + vtop.Offset(w.rng.IntN(50))
		}
		reports[r.Lease.Holder] = append(reports[r.Lease.Holder], report)
	}
	return reports
}
