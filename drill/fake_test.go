package drill

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/transport/adminapi"
)

// fakeAdmin imitates a cluster of three nodes. kfake stores the records, and the leases are simulated.
type fakeAdmin struct {
	t     *testing.T
	kafka *kfake.Cluster

	mu           sync.Mutex
	topics       map[string]int
	epochs       []int32
	holders      []string
	incarnations map[string]uint64
	// down maps each node with a fault to the number of Nodes calls until it is back.
	down   map[string]int
	absent int
	most   int // nodes with a fault at the same time
	calls  []string

	allow   bool
	unsafe  bool
	twoHold bool
	verdict string
	onDrill func()
	// old lists the nodes that know only the faults of release 0.5.
	old []string
	// problems are those of the status.
	problems []adminapi.Problem
}

var fakeNames = []string{"n1", "n2", "n3"}

func newFake(t *testing.T) *fakeAdmin {
	t.Helper()
	k, err := kfake.NewCluster(kfake.ClusterID("7f0c"), kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(k.Close)
	return &fakeAdmin{
		t: t, kafka: k, topics: map[string]int{}, incarnations: map[string]uint64{"n1": 1, "n2": 1, "n3": 1},
		down:   map[string]int{},
		absent: 3, allow: true,
		verdict: adminapi.ScrubOK,
	}
}

// config returns a drill of one second that injects as many faults as it can.
func (f *fakeAdmin) config(kind string) Config {
	cfg := Config{Kind: kind, Duration: time.Second, Interval: 100 * time.Millisecond, Patience: time.Minute,
		Pause: 10 * time.Millisecond, Ranges: 2, PerSecond: 1000, Bootstrap: f.kafka.ListenAddrs()}
	if err := cfg.Check(); err != nil {
		f.t.Fatal(err)
	}
	return cfg
}

func (f *fakeAdmin) call(name string) { f.calls = append(f.calls, name) }

func (f *fakeAdmin) count(name string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.countLocked(name)
}

func (f *fakeAdmin) countLocked(name string) (n int) {
	for _, c := range f.calls {
		if c == name {
			n++
		}
	}
	return n
}

func (f *fakeAdmin) Status(context.Context) (*adminapi.Status, error) {
	return &adminapi.Status{ClusterID: "7f0c", Ready: true, Node: "n1", Problems: f.problems}, nil
}

// Nodes also counts down to the return of the nodes that are down.
func (f *fakeAdmin) Nodes(context.Context) ([]adminapi.Node, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	var out []adminapi.Node
	for _, name := range fakeNames {
		if f.down[name] > 0 {
			if f.down[name]--; f.down[name] == 0 {
				f.incarnations[name]++
			}
		}
		up := f.down[name] == 0
		out = append(out, adminapi.Node{Name: name, State: "active", Alive: up, AllowsDrills: up && f.allow,
			Incarnation: f.incarnations[name], AdminAddr: name, RaftRole: map[string]string{"n3": "leader"}[name]})
	}
	return out, nil
}

func (f *fakeAdmin) CreateTopic(_ context.Context, req adminapi.CreateTopicRequest) (*adminapi.TopicDetail, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.call("create")
	f.topics[req.Name] = req.Ranges
	kreq := kmsg.NewPtrCreateTopicsRequest()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = req.Name, int32(req.Ranges), 1
	kreq.Topics = append(kreq.Topics, topic)
	cl, err := (&runner{seeds: f.kafka.ListenAddrs()}).client()
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	if _, err := kreq.RequestWith(context.Background(), cl); err != nil {
		return nil, err
	}
	for n := range req.Ranges {
		f.epochs, f.holders = append(f.epochs, 1), append(f.holders, fakeNames[n%3])
	}
	return &adminapi.TopicDetail{Topic: adminapi.Topic{Name: req.Name, Ranges: req.Ranges, Replicas: req.Replicas}}, nil
}

func (f *fakeAdmin) DeleteTopic(_ context.Context, name string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.call("delete")
	delete(f.topics, name)
	return nil
}

func (f *fakeAdmin) Leases(_ context.Context, topic string) ([]adminapi.Lease, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, ok := f.topics[topic]; topic != "" && !ok {
		return nil, adminapi.Errorf(adminapi.CodeNotFound, "there is no topic %q", topic)
	}
	var out []adminapi.Lease
	for n := range f.epochs {
		l := adminapi.Lease{Range: int32(n), Holder: f.holders[n], Epoch: f.epochs[n], State: "serving"}
		for i, name := range fakeNames {
			r := adminapi.Replica{Node: name, Role: "voter", State: "following", ReplicaID: uint64(i + 1)}
			if name == l.Holder {
				r.State = "leading"
			}
			if f.down[name] > 0 {
				r.State = "offline"
			}
			l.Replicas = append(l.Replicas, r)
		}
		if f.down[l.Holder] > 0 {
			l.State = "unavailable"
		}
		out = append(out, l)
	}
	return out, nil
}

func (f *fakeAdmin) Lease(ctx context.Context, topic string, n int32) (*adminapi.LeaseDetail, error) {
	all, err := f.Leases(ctx, topic)
	if err != nil {
		return nil, err
	}
	d := &adminapi.LeaseDetail{Lease: all[n],
		Changes: []adminapi.LeaseChange{{Epoch: all[n].Epoch, Holder: all[n].Holder}}}
	if f.twoHold {
		d.Changes[0].Holder = "n9"
	}
	return d, nil
}

func (f *fakeAdmin) TransferLease(_ context.Context, _ string, n int32, to string) (*adminapi.LeaseDetail, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.call("transfer")
	f.epochs[n]++
	f.holders[n] = to
	return &adminapi.LeaseDetail{}, nil
}

func (f *fakeAdmin) SafeToStop(_ context.Context, node string) (*adminapi.SafeToStop, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.call("safe")
	s := &adminapi.SafeToStop{Node: node, Safe: !f.unsafe}
	if f.unsafe {
		s.Reasons = []adminapi.Reason{{Subject: "orders/0", Message: "n3 is behind"}}
	}
	return s, nil
}

func (f *fakeAdmin) Drill(_ context.Context, node adminapi.Node,
	req adminapi.DrillRequest) (*adminapi.DrillResult, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if slices.Contains(f.old, node.Name) {
		return nil, adminapi.Errorf(adminapi.CodeInvalid, "fault %q: want kill, pause, restart or wipe", req.Fault)
	}
	f.call(req.Fault)
	if f.countLocked("safe") == 0 {
		f.t.Errorf("%s got a fault without a safe-to-stop check", node.Name)
	}
	f.down[node.Name] = f.absent
	down := 0
	for _, left := range f.down {
		if left > 0 {
			down++
		}
	}
	f.most = max(f.most, down)
	if f.onDrill != nil {
		f.onDrill()
	}
	return &adminapi.DrillResult{Node: node.Name, InMS: 50}, nil
}

func (f *fakeAdmin) SubmitRepairs(context.Context, adminapi.RepairRequest) ([]adminapi.Repair, error) {
	return nil, errors.New("unexpected call")
}
func (f *fakeAdmin) Repair(context.Context, uint64) (*adminapi.Repair, error) {
	return nil, errors.New("unexpected call")
}
func (f *fakeAdmin) CancelRepair(context.Context, uint64) (*adminapi.Repair, error) {
	return nil, errors.New("unexpected call")
}

func (f *fakeAdmin) Seal(context.Context, string, int32, adminapi.SealRequest) (*adminapi.SealResult, error) {
	return &adminapi.SealResult{}, nil
}

func (f *fakeAdmin) Scrub(_ context.Context, _ adminapi.ScrubRequest,
	found func(adminapi.ScrubVerdict) error) (*adminapi.ScrubSummary, error) {
	var err error
	for _, node := range fakeNames {
		v := adminapi.ScrubVerdict{Range: "t/0", Node: node, Verdict: adminapi.ScrubOK}
		if node == "n3" {
			v.Verdict, v.Reason = f.verdict, "root differs"
		}
		err = errors.Join(err, found(v))
	}
	return &adminapi.ScrubSummary{}, err
}
