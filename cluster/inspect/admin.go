package inspect

import (
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/diagnosis"
	"github.com/vtop-log/vtop/internal/base/traffic"
	"github.com/vtop-log/vtop/internal/base/volatile"
	"github.com/vtop-log/vtop/internal/service/loadhistory"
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
	// hadLeaseTime is set once /readyz has seen that the Raft leader acknowledged a heartbeat.
	hadLeaseTime atomic.Bool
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
	// load is nil until RecordLoad is called.
	load    atomic.Pointer[loadhistory.History]
	readers readerWatch
	filling fillWatch
	// volatile, passwords, certs and drills are not changed once the port is open.
	volatile  []adminapi.LocalVolatileDir
	passwords *adminapi.LocalPasswords
	certs     []portCertificate
	drills    Drills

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

// ReportVolatile sets the node's directories that are in memory. Call it before the port opens.
func (a *Admin) ReportVolatile(dirs []volatile.Dir) {
	for _, d := range dirs {
		a.volatile = append(a.volatile, adminapi.LocalVolatileDir(d))
	}
}

// ReportPasswords sets what the node does with passwords. Call it before the port opens.
func (a *Admin) ReportPasswords(p adminapi.LocalPasswords) { a.passwords = &p }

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
