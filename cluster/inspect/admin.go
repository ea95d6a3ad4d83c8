package inspect

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/diagnosis"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/traffic"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// Admin serves the admin API.
type Admin struct {
	tls    *tlsid.Identity
	log    hclog.Logger
	trail  *audit.Trail
	began  time.Time
	node   atomic.Pointer[cluster.Node]
	status atomic.Pointer[string]
	// noRoomToStart is set while the status is that the disk is too full to start.
	noRoomToStart atomic.Pointer[adminapi.LocalFullDisk]
	// hashing is held while the metadata is hashed.
	hashing sync.Mutex
	// hashTook is the duration of the last hash. differing holds the problems that WatchStates found.
	hashTook  atomic.Int64
	differing atomic.Pointer[[]adminapi.Problem]
	// connections is nil until the Kafka server exists.
	connections atomic.Pointer[connectionLimit]
	memoryWaits atomic.Pointer[func() []traffic.MemoryWait]
	kafkaOpen   atomic.Pointer[func() bool]
	// traffic is nil until the Kafka server exists.
	traffic atomic.Pointer[traffic.Table]
	readers readerWatch
	// certs and drills are not changed once the port is open.
	certs  []portCertificate
	drills Drills

	mu      sync.Mutex
	clients map[string]*adminapi.Client
}

// New creates an Admin without a node. It reports "starting" until Attach is called.
func New(id *tlsid.Identity, trail *audit.Trail, log hclog.Logger) *Admin {
	a := &Admin{tls: id, trail: trail, log: log.Named("admin"), began: time.Now(),
		clients: map[string]*adminapi.Client{}}
	a.SetStatus("starting")
	return a
}

// SetStatus sets the reason why no node is attached yet.
func (a *Admin) SetStatus(why string) {
	a.status.Store(&why)
	a.noRoomToStart.Store(nil)
}

// Attach sets the node.
func (a *Admin) Attach(n *cluster.Node) { a.node.Store(n) }

// attached returns the node, or an error that says what the startup is waiting for.
func (a *Admin) attached() (*cluster.Node, error) {
	if n := a.node.Load(); n != nil {
		return n, nil
	}
	err := adminapi.Errorf(adminapi.CodeNotReady, "%s", *a.status.Load())
	if a.noRoomToStart.Load() != nil {
		return nil, err.WithHint("%s", diagnosis.StartHint)
	}
	return nil, err
}

// ready returns the node once it has caught up with the metadata.
func (a *Admin) ready() (*cluster.Node, error) {
	n, err := a.attached()
	if err != nil {
		return nil, err
	}
	if err := n.Ready(); err != nil {
		hint := "retry shortly, or use another node"
		if _, full := n.FullDisk(); full {
			hint += ". The disk of this node is full: vtopctl status says which nodes need how much space"
		}
		return nil, adminapi.Errorf(adminapi.CodeNotReady, "%v", err).WithHint("%s", hint)
	}
	return n, nil
}

// admitNode returns why a node may not use the admin port with its certificate: it was removed, or never joined.
func (a *Admin) admitNode(name vtop.NodeName) error {
	n, err := a.attached()
	if err != nil {
		return nil // nothing can be changed yet
	}
	return n.AdmitToAdmin(name)
}

// serveHealthz returns 200 as long as the process is running.
func (a *Admin) serveHealthz(w http.ResponseWriter, _ *http.Request) {
	_, _ = fmt.Fprintln(w, "ok")
}

// serveReadyz returns 200 once the node has joined, has caught up and knows a Raft leader. Otherwise it returns
// 503 with the reason.
func (a *Admin) serveReadyz(w http.ResponseWriter, _ *http.Request) {
	n, err := a.ready()
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	if _, ok := n.RaftLeader(); !ok {
		http.Error(w, "no Raft leader is known: a majority of the Raft voters must run and reach one another",
			http.StatusServiceUnavailable)
		return
	}
	if a.kafkaPortClosed() {
		http.Error(w, "the Kafka port is not open yet", http.StatusServiceUnavailable)
		return
	}
	_, _ = fmt.Fprintln(w, "ready")
}

// clientOf returns a client for the admin port of a node.
func (a *Admin) clientOf(state *fsm.State, name vtop.NodeName) (*adminapi.Client, error) {
	var address string
	if node, ok := state.Node(name); ok {
		address = node.Addresses.Admin
	} else if n := a.node.Load(); n != nil && n.Ready() != nil { // it may not have applied any metadata yet
		known, _ := n.Meta().NodeAddress(name)
		address = known.Admin
	}
	if address == "" {
		return nil, errors.New("no admin address is known")
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	c := a.clients[address]
	if c == nil {
		c = adminapi.NewClient(address, a.tls)
		a.clients[address] = c
	}
	return c, nil
}

// callNode calls a route on one node through its admin port. For this node it calls the function here directly.
func callNode[Req, Resp any](ctx context.Context, a *Admin, name vtop.NodeName, route adminapi.Route[Req, Resp],
	here func(context.Context, Req) (Resp, error), req Req) (out Resp, err error) {
	n, err := a.attached()
	if err != nil {
		return out, err
	}
	if name == n.Self() {
		return here(ctx, req)
	}
	c, err := a.clientOf(n.State(), name)
	if err != nil {
		return out, err
	}
	out, err = route.Call(ctx, c, req)
	if err != nil {
		return out, err
	}
	answered := name
	switch v := any(out).(type) {
	case *adminapi.StateHash:
		answered = vtop.NodeName(v.Node)
	case *adminapi.LocalRefusals:
		answered = vtop.NodeName(v.Node)
	case *adminapi.GossipKeyState:
		answered = vtop.NodeName(v.Node)
	}
	if answered != name {
		err = fmt.Errorf("the admin address of %s is in use by node %q", name, answered)
	}
	return out, err
}

// callNodes calls a route on several nodes at the same time, and waits for them at most as long as limit.
func callNodes[Req, Resp any](ctx context.Context, a *Admin, names []vtop.NodeName, limit time.Duration,
	route adminapi.Route[Req, Resp], here func(context.Context, Req) (Resp, error),
	req Req) (map[vtop.NodeName]Resp, map[vtop.NodeName]error) {
	return askAll(ctx, names, limit, func(ctx context.Context, name vtop.NodeName) (Resp, error) {
		out, err := callNode(ctx, a, name, route, here, req)
		if err != nil {
			a.log.Debug("node did not answer", "node", name, "error", err)
		}
		return out, err
	})
}

// askAll calls ask once for each distinct name, all at the same time, and returns the answers and the errors.
func askAll[T any](ctx context.Context, names []vtop.NodeName, limit time.Duration,
	ask func(context.Context, vtop.NodeName) (T, error)) (answers map[vtop.NodeName]T, errs map[vtop.NodeName]error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	answers, errs = map[vtop.NodeName]T{}, map[vtop.NodeName]error{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		wg.Go(func() {
			answer, err := ask(ctx, name)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				errs[name] = err
			} else {
				answers[name] = answer
			}
		})
	}
	wg.Wait()
	return answers, errs
}
