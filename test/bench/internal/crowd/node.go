package crowd

import (
	"context"
	"io"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/liveness"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/wait"
)

// beatInterval is that of vtopd.
const beatInterval = 200 * time.Millisecond

// Node is one simulated node.
type Node struct {
	Name vtop.NodeName
	// Kill closes the node's port and all its connections.
	Kill context.CancelFunc

	crowd  *Crowd
	ctx    context.Context
	self   transport.Self
	boot   vtop.UUID
	mux    *transport.Mux
	client *transport.Client
	log    follower
	leases leases
}

// newNode returns a node that has not joined yet. If it applies, its log goes to the shared state machine.
func (c *Crowd) newNode(name vtop.NodeName, applies bool) *Node {
	n := &Node{Name: name, crowd: c, boot: vtop.NewUUID(), log: follower{applies: applies},
		leases: leases{granted: wait.NewSignal()},
		self:   transport.Self{Name: name, Storage: vtop.NewUUID(), Incarnation: 1, ServerID: string(name) + "/1"}}
	n.ctx, n.Kill = context.WithCancel(c.t.Context())
	return n
}

func (n *Node) must(err error) {
	if err != nil {
		n.crowd.t.Fatalf("simulated node %s: %v", n.Name, err)
	}
}

// join registers the node, and starts its work.
func (n *Node) join() {
	c := n.crowd
	opt := transport.Options{Self: func() transport.Self { return n.self }, Log: hclog.NewNullLogger()}
	var err error
	n.client, err = transport.NewClient(opt)
	n.must(err)
	cluster, err := transport.Identify.CallAt(n.ctx, n.client, c.leader, &peerpb.IdentifyRequest{})
	n.must(err)
	n.self.Cluster, n.self.Generation = vtop.ClusterID(cluster.GetClusterId()), cluster.GetGeneration()
	n.mux, err = transport.Listen("127.0.0.1:0", opt)
	n.must(err)
	c.running.Go(func() {
		<-n.ctx.Done()
		closeAll(n.mux, n.client)
	})
	transport.Identify.Handle(n.mux, n.identify)
	transport.LogEnds.Handle(n.mux, n.logEnds)
	n.mux.HandleStream(transport.Heartbeat, liveness.NewReceiver(liveness.ReceiverConfig{
		Tracker: liveness.NewTracker(liveness.Limits{Silence: time.Hour}, clock), Evidence: func(vtop.NodeName) {},
		Address: func(vtop.NodeName) (string, bool) { return "", false }, Log: opt.Log}).Serve)
	c.running.Go(n.follow)
	resp, err := transport.Join.CallAt(n.ctx, n.client, c.leader, &peerpb.JoinRequest{Node: n.info()})
	if n.must(err); resp.GetOutcome() != peerpb.JoinOutcome_JOIN_OUTCOME_ACCEPTED {
		c.t.Fatalf("simulated node %s was refused: %s", n.Name, resp.GetMessage())
	}
	c.running.Go(n.beat)
	c.running.Go(n.startEpochs)
	c.running.Go(n.reportFloors)
}

func closeAll(all ...io.Closer) {
	for _, c := range all {
		_ = c.Close() // the node is being killed
	}
}

var began = time.Now()

func clock() time.Duration { return time.Since(began) }

func (n *Node) info() *peerpb.NodeInfo {
	addr := n.mux.Addr().String()
	return &peerpb.NodeInfo{Name: string(n.Name), StorageId: n.self.Storage[:], ServerId: n.self.ServerID,
		Incarnation: 1, BootNonce: n.boot[:], Addresses: &peerpb.Addresses{Peer: addr, Kafka: addr},
		FeatureLevel: uint32(fsm.LevelMax), Version: "simulated"}
}

func (n *Node) identify(context.Context, transport.Caller, *peerpb.IdentifyRequest) (*peerpb.IdentifyResponse, error) {
	return &peerpb.IdentifyResponse{Node: n.info(), ClusterId: n.self.Cluster[:], Generation: n.self.Generation,
		CaughtUp: true, AppliedIndex: n.crowd.machine.Applied(), LastLogIndex: max(n.log.last.Load(), 1)}, nil
}

// logEnds answers that every replica ends at its floor.
func (n *Node) logEnds(_ context.Context, _ transport.Caller,
	req *peerpb.LogEndsRequest) (*peerpb.LogEndsResponse, error) {
	resp := &peerpb.LogEndsResponse{}
	for _, item := range req.GetItems() {
		id, err := transport.RangeFrom(item.GetRange())
		r, ok := n.crowd.State().Range(id)
		if err != nil || !ok {
			return nil, vtop.ErrUnknownRange
		}
		resp.Results = append(resp.Results, &peerpb.LogEndsResult{DurableEnd: int64(r.Floor),
			LastEpoch: int32(r.LastEpoch), Promised: int32(r.LastEpoch)})
	}
	return resp, nil
}

// beat sends heartbeats to the leader. The other voters are simulated, and need none.
func (n *Node) beat() {
	sender := liveness.StartSender(liveness.SenderConfig{
		Interval: beatInterval, Voters: func() []transport.Target { return []transport.Target{n.crowd.leader} },
		Dial: func(ctx context.Context, to transport.Target) (*transport.Stream, error) {
			return n.client.DialStream(ctx, to, transport.Heartbeat)
		},
		Beat: func() *peerpb.Beat {
			return &peerpb.Beat{DiskOk: true, FreeBytes: 1 << 40, AppliedIndex: n.crowd.machine.Applied()}
		},
		Extend: func(time.Duration) {}, Gone: func(vtop.NodeName) {}, Clock: clock, Log: hclog.NewNullLogger(),
	})
	<-n.ctx.Done()
	sender.Close()
}

// Propose sends a command to the leader, and waits until the shared state machine has applied it.
func (n *Node) Propose(cmd fsm.Command) (fsm.Outcome, error) {
	raw, err := fsm.Encode(cmd)
	if err != nil {
		return fsm.Outcome{}, err
	}
	resp, err := transport.Propose.CallAt(n.ctx, n.client, n.crowd.leader, &peerpb.ProposeRequest{Command: raw})
	if err != nil {
		return fsm.Outcome{}, err
	}
	out, err := fsm.DecodeResult(resp.GetOutcome())
	if err != nil {
		return out, err
	}
	return out, n.crowd.machine.WaitApplied(n.ctx, out.Index)
}
