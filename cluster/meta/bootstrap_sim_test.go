package meta

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/loglimit"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// bootstrapSim simulates the bootstrap of clusters from one seed. Nodes take one step at a time. Calls are lost
// before or after their effect, the power fails at any disk operation, and disks are lost. Only Raft is not
// simulated: a node 'acts' in a cluster when it would start Raft.
type bootstrapSim struct {
	t        *testing.T
	rng      *rand.Rand
	nodes    []*simNode
	byAddr   map[string]*simNode
	join     []string
	expect   int
	faulty   bool
	trace    []string
	acted    map[string]map[string]bool // cluster → storage ids of founders that acted
	attempts map[string]*bootstrap
	// anyDisk: disks of nodes outside join may be lost, too, and every node may become a founder.
	anyDisk bool
	nested  bool
	// asks returns an operator's request for a node's next step, or nil.
	asks func(*simNode) *initRequest
}

type simNode struct {
	n       *bootstrapSim
	name    vtop.NodeName
	addr    string
	join    []string
	storage vtop.StorageID
	server  string
	fs      *vfs.CrashFS
	starts  vtop.Incarnation
	meta    *Meta
	cutAt   int // power is cut at this many changing operations from now; 0 for never
}

func newBootstrapSim(t *testing.T, seed uint64, names string, joiners int, expect int) *bootstrapSim {
	n := &bootstrapSim{
		t: t, rng: rand.New(rand.NewPCG(seed, 77)), byAddr: map[string]*simNode{}, expect: expect, faulty: true,
		acted: map[string]map[string]bool{}, attempts: map[string]*bootstrap{},
	}
	for i, name := range strings.Fields(names) {
		k := &simNode{n: n, name: vtop.NodeName(name), addr: fmt.Sprintf("10.0.0.%d:9640", i+1)}
		n.nodes, n.byAddr[k.addr] = append(n.nodes, k), k
		k.wipe()
	}
	for _, k := range n.nodes[len(n.nodes)-joiners:] {
		n.join = append(n.join, k.addr)
	}
	return n
}

func (n *bootstrapSim) uuid() (u vtop.UUID) {
	for i := range u {
		u[i] = byte(n.rng.Uint32())
	}
	return u
}

func (n *bootstrapSim) say(format string, args ...any) {
	n.trace = append(n.trace, fmt.Sprintf(format, args...))
}

func (n *bootstrapSim) fail(format string, args ...any) {
	n.t.Helper()
	n.t.Fatalf("%s\n%s", fmt.Sprintf(format, args...), strings.Join(n.trace, "\n"))
}

func (k *simNode) wipe() {
	k.meta = nil
	k.storage, k.fs = k.n.uuid(), vfs.NewCrashFS(k.n.rng.Uint64())
	k.server = fmt.Sprintf("%s/%08x", k.name, k.n.rng.Uint32())
	k.starts = 0
}

// start starts the process with the present contents of its disk.
func (k *simNode) start() {
	k.starts++
	k.cutAt = 0
	k.fs.SetHook(k.hook)
	who := NewWho(k.name, k.storage, k.starts)
	join := k.n.join
	if k.join != nil {
		join = k.join
	}
	m := newMeta(Config{
		Who: who, Boot: k.n.uuid(), FS: k.fs, Join: join, BootstrapExpect: k.n.expect,
		Addresses: fsm.Addresses{Peer: k.addr}, Peers: wire{k.n, k, transport.Self{Name: k.name, Storage: k.storage}},
		Machine: fsm.New(fsm.Options{}), Log: hclog.NewNullLogger(),
	})
	m.stores.Store(&raftdb.DB{ServerID: raft.ServerID(k.server)})
	m.ctx, m.cancel = context.WithCancelCause(context.Background())
	var err error
	if m.cluster, err = openClusterStore(k.fs, "/meta"); err != nil {
		k.n.fail("%s does not open: %v", k.name, err)
	}
	if m.addrs.known, err = openKnownPeers(k.fs, "/meta"); err != nil {
		k.n.fail("%s does not open its known peers: %v", k.name, err)
	}
	who.update(func(s *transport.Self) { s.ServerID = k.server })
	k.meta = m
	if k.n.faulty && k.n.rng.IntN(4) == 0 {
		k.cutAt = 1 + k.n.rng.IntN(12)
	}
}

func (k *simNode) hook(op vfs.Op) error {
	if !op.Kind.Changes() || k.cutAt == 0 {
		return nil
	}
	if k.cutAt--; k.cutAt == 0 {
		return vfs.ErrPowerCut
	}
	return nil
}

// crash stops the process. Data that was not synced may be lost.
func (k *simNode) crash() {
	k.meta = nil
	k.fs = k.fs.CrashClone(k.n.rng, vfs.AnyPolicy(k.n.rng))
}

// wire delivers the calls of one node within this process.
type wire struct {
	n    *bootstrapSim
	from *simNode
	self transport.Self
}

// call finds the called node. before means that the request is lost, and after that the answer is lost.
func (w wire) call(addr string) (k *simNode, after bool, err error) {
	w.n.between(w.from)
	k = w.n.byAddr[addr]
	if k == nil || k.meta == nil || w.from.meta == nil || w.n.faulty && w.n.rng.IntN(8) == 0 {
		return nil, false, transport.ErrUnreachable
	}
	mine, theirs := w.from.meta.cluster.get().Cluster, k.meta.cluster.get().Cluster
	if mine != "" && theirs != "" && mine != theirs {
		return nil, false, transport.ErrWrongCluster
	}
	return k, w.n.faulty && w.n.rng.IntN(8) == 0, nil
}

// between lets another node take a complete step during a call.
func (n *bootstrapSim) between(from *simNode) {
	if !n.faulty || n.nested || n.rng.IntN(5) > 0 {
		return
	}
	n.nested = true
	defer func() { n.nested = false }()
	if k := n.nodes[n.rng.IntN(len(n.nodes))]; k != from && k.meta != nil {
		k.step()
	}
}

func (w wire) Identify(ctx context.Context, to transport.Target,
	req *peerpb.IdentifyRequest) (*peerpb.IdentifyResponse, error) {
	k, lost, err := w.call(to.Addr)
	if err != nil {
		return nil, err
	}
	resp, err := k.meta.handleIdentify(ctx, transport.Caller{Self: w.self}, req)
	if lost {
		return nil, vtop.ErrTimeout
	}
	return resp, err
}

func (w wire) Pledge(ctx context.Context, to transport.Target,
	req *peerpb.PledgeRequest) (*peerpb.PledgeResponse, error) {
	k, lost, err := w.call(to.Addr)
	if err != nil {
		return nil, err
	}
	resp, err := k.meta.bootstrapper.handlePledge(ctx, transport.Caller{Self: w.self}, req)
	if err != nil {
		w.n.say("%s loses power while it pledges: %v", k.name, err)
		k.crash()
		return nil, vtop.ErrTimeout
	}
	w.n.say("%s asks %s to pledge to %x: %v %s", w.from.name, k.name, req.GetClusterId()[:2], resp.GetGranted(),
		resp.GetReason())
	if lost {
		return nil, vtop.ErrTimeout
	}
	return resp, nil
}

func (w wire) InvokeAt(ctx context.Context, to transport.Target, _ *transport.Method, req any) (any, error) {
	switch req := req.(type) {
	case *peerpb.IdentifyRequest:
		return w.Identify(ctx, to, req)
	case *peerpb.PledgeRequest:
		return w.Pledge(ctx, to, req)
	}
	return nil, transport.ErrUnimplemented
}

// step runs one round of findCluster and its consequences.
func (k *simNode) step() {
	m := k.meta
	if m.cluster.get().Cluster == "" {
		answers := m.addrs.toIdentify(nil)
		for i := range answers {
			if !answers[i].self {
				answers[i].resp, answers[i].err = m.addrs.identifyAndRecord(m.ctx, transport.Target{Addr: answers[i].addr})
			}
		}
		if m.addrs.markSelf(answers); k.meta != m {
			return // lost power meanwhile
		}
		var asked *initRequest
		if k.n.asks != nil {
			asked = k.n.asks(k)
		}
		if err := m.bootstrapper.bootstrapStep(answers, asked, loglimit.NewRepeats(m.log)); err != nil {
			if !errors.Is(err, vtop.ErrStorage) && !errors.Is(err, errPledged) {
				k.n.fail("%s: %v", k.name, err)
			}
			k.n.say("%s loses power: %v", k.name, err)
			if k.meta == m {
				k.crash()
			}
			return
		}
	}
	if k.meta != m {
		return
	}
	k.act()
	for _, id := range k.n.alive() {
		if m.cluster.get().Cluster == id {
			m.caughtUp.set() // its Raft leader answers
		}
	}
	_ = m.addrs.known.save()
}

// act records that the node would now start Raft.
func (k *simNode) act() {
	st := k.meta.cluster.get()
	if st.Cluster == "" || !st.Founder {
		return
	}
	f := k.meta.asMember()
	if !st.Pledge.has(f) {
		return
	}
	if k.n.acted[st.Cluster] == nil {
		k.n.acted[st.Cluster] = map[string]bool{}
	}
	if !k.n.acted[st.Cluster][f.Storage] {
		k.n.say("%s acts under %s", k.name, st.Cluster[:4])
	}
	k.n.acted[st.Cluster][f.Storage] = true
	k.n.attempts[st.Cluster] = st.Pledge
}

// alive returns the clusters in which a majority of the founders' disks act and still exist.
func (n *bootstrapSim) alive() (out []string) {
	for id, b := range n.attempts {
		live := 0
		for _, f := range b.Members {
			for _, k := range n.nodes {
				if k.storage.String() == f.Storage && n.acted[id][f.Storage] {
					live++
				}
			}
		}
		if live > len(b.Members)/2 {
			out = append(out, id)
		}
	}
	return out
}

func (n *bootstrapSim) check() {
	n.t.Helper()
	if c := n.alive(); len(c) > 1 {
		n.fail("two living clusters: %v", c)
	}
}

// run runs a seed. wipes is the number of disks of --join that may be lost; other disks may always be lost.
func (n *bootstrapSim) run(steps, wipes int) {
	for range steps {
		k := n.nodes[n.rng.IntN(len(n.nodes))]
		switch r := n.rng.IntN(100); {
		case k.meta == nil:
			k.start()
		case r < 4:
			n.say("%s is killed", k.name)
			k.crash()
		case r < 7:
			if n.anyDisk || slices.Contains(n.join, k.addr) {
				if wipes == 0 {
					continue
				}
				wipes--
			}
			n.say("%s loses its disk", k.name)
			k.wipe()
		default:
			k.step()
		}
		n.check()
	}
	n.faulty = false
	for range 40 {
		for _, k := range n.nodes {
			if k.meta == nil {
				k.start()
			}
			k.cutAt = 0
		}
		for _, k := range n.nodes {
			if k.meta != nil {
				k.step()
			}
		}
		n.check()
	}
}
