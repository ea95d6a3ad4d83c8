// Package node assembles a running node from a Config: its logins, its store, its ports, its start and its stop.
//
// It changes nothing that belongs to the process, and uses no global state. So vtopd runs one node with it, and a test
// can run several.
package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect"
	"github.com/vtop-log/vtop/internal/base/diskreserve"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/internal/service/selffault"
	"github.com/vtop-log/vtop/kafka"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	// stopLimit bounds how long an orderly stop waits for other nodes and clients. Closing the store has no limit.
	stopLimit = 9 * time.Second
	// moveLimit is the part of stopLimit for moving the leases and their clients to other nodes.
	moveLimit = 4500 * time.Millisecond
	// auditFlushLimit is the part of stopLimit for appending the last events to the audit topic.
	auditFlushLimit = 2 * time.Second
)

// ErrInterrupted means that the context of Start ended while the node waited for its disk.
var ErrInterrupted = errors.New("the start was interrupted")

// Node is a cluster.Node with its Kafka server and its admin server.
type Node struct {
	Cluster *cluster.Node
	// Admin serves the admin API, also without a port.
	Admin *adminapi.Server

	cfg       Config
	listeners []*Listener
	names     *rangeNames
	log       hclog.Logger
	flushLog  func()
	export    *audit.Export // nil without Config.AuditTopic
	registry  *prometheus.Registry
	syncs     prometheus.Histogram

	operators *inspect.Admin
	adminPort *adminapi.Listener
	kafka     atomic.Pointer[kafka.Server]
	openPorts atomic.Int32 // of listeners

	// The watchers run until endWatch is called. failure is set before failed is closed.
	watchers sync.WaitGroup
	endWatch context.CancelFunc
	failed   chan struct{}
	failure  error
}

// Start starts the parts of a node in dependency order, and writes its log to out. It returns before the node has
// joined its cluster: see Ready. ctx limits only the start. If people have typed the settings, call
// Config.Validate first.
func Start(ctx context.Context, cfg Config, out io.Writer) (*Node, error) {
	n := &Node{cfg: cfg, names: loadRangeNames(cfg.DataDir), registry: prometheus.NewRegistry(),
		failed: make(chan struct{})}
	n.syncs = registerFsyncLatency(n.registry)
	var err error
	if n.cfg.TLS, n.listeners, err = cfg.loadFiles(); err != nil {
		return nil, err
	}
	n.openLogs(out)
	watching, endWatch := context.WithCancel(context.Background())
	n.endWatch = endWatch
	if err := n.start(ctx, watching); err != nil {
		n.failure = err
		return nil, n.Stop()
	}
	return n, nil
}

func (n *Node) openLogs(out io.Writer) {
	c := &n.cfg
	sink := c.Logs.collapse(out, time.Now)
	n.log, n.flushLog = c.Logs.logger(namingLog{sink, n.names}, c.Logs.Level), sink.Flush
	c.Audit = audit.ForNode(string(c.Name), c.Logs.Audit(namingLog{out, n.names}))
	if c.AuditTopic {
		n.export = c.Audit.Export()
	}
	n.registry.MustRegister(c.Audit.Metrics()...)
	n.registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
}

func (n *Node) start(ctx, watching context.Context) error {
	for _, l := range n.listeners {
		if err := l.checkKafkaCertificate(); err != nil {
			n.log.Warn("the certificate of the Kafka port does not fit", "error", l.explain(err))
		}
	}
	warnIfShared(n.log, n.cfg.DataDir, n.cfg.JournalDir)
	// The admin port opens first, so that it can report a failing disk.
	if err := n.openAdmin(); err != nil {
		return err
	}
	go n.watchCertificates(watching) // Stop does not wait for it, because reading the files can hang
	if err := n.startCluster(ctx, n.clusterConfig()); err != nil {
		return err
	}
	n.names.node.Store(n.Cluster)
	n.operators.Attach(n.Cluster)
	server, err := n.newKafka()
	if err != nil {
		return err
	}
	if err := n.recordLoad(watching, server); err != nil {
		return err
	}
	if n.export != nil {
		n.export.Start(n.Cluster.AuditSink())
	}
	n.watchers.Go(func() { n.names.keepSaved(watching, n.log) })
	n.watchers.Go(func() { n.operators.WatchStates(watching) })
	n.watchers.Go(func() { n.operators.WatchReaders(watching) })
	n.watchers.Go(func() { n.keepStartReserve(watching) })
	n.watchers.Go(func() {
		if n.failure = n.serveKafka(watching, server); diskreserve.MentionsFull(n.failure) {
			why, _ := noRoomToStart(n.cfg.DataDir)
			n.failure = fmt.Errorf("%s: %w", why, n.failure)
		}
		if n.failure != nil {
			close(n.failed)
		}
	})
	return nil
}

// clusterConfig adds what the cluster.Node needs in addition to the operator's settings.
func (n *Node) clusterConfig() cluster.Config {
	c := n.cfg.Config
	if c.Backup.Open == nil {
		c.Backup.Open = n.cfg.storeAt
	}
	c.Backup.CheckPlace = n.cfg.CheckStorePlace
	c.BootstrapExpect, c.BootstrapPermit = n.cfg.bootstrapSettings()
	c.InitialACLMode = n.cfg.initialACLMode(n.listeners)
	if n.cfg.ImportLogins != "" {
		c.SourceLogins = imports.LoginsIn(n.cfg.ImportLogins)
	}
	if c.Host.Faults = n.cfg.Network; c.Host.Faults == nil && n.cfg.Drills != nil {
		c.Host.Faults = new(selffault.Network)
	}
	at := &c.Advertise
	at.Peer, at.Gossip = cmp.Or(at.Peer, c.PeerBind), cmp.Or(at.Gossip, c.GossipBind)
	at.Admin = cmp.Or(at.Admin, n.cfg.AdminAddr)
	for i, l := range n.listeners {
		if i == 0 {
			at.Kafka = l.Advertised()
		} else {
			c.MoreKafka = append(c.MoreKafka, l.Advertised())
		}
	}
	c.DefaultRanges, c.DefaultReplicas = n.cfg.Kafka.DefaultRanges, n.cfg.Kafka.DefaultReplicas
	c.TransferAllow = Names(n.cfg.TransferNodes)
	c.Log, c.OnDiskStall = n.log, n.onDiskStall
	c.OnSync = func(took time.Duration) { n.syncs.Observe(took.Seconds()) }
	return c
}

// listen opens a Kafka port or the admin port.
func (n *Node) listen(addr string) (net.Listener, error) {
	port, err := net.Listen("tcp", addr)
	if err == nil && n.cfg.Network != nil {
		port = n.cfg.Network.Listener(port)
	}
	return port, err
}

// Names converts the names of nodes.
func Names(names []string) (out []vtop.NodeName) {
	for _, n := range names {
		out = append(out, vtop.NodeName(n))
	}
	return out
}

// onDiskStall closes the Kafka and admin connections without waiting. The cluster.Node has closed those to its peers.
func (n *Node) onDiskStall(stalled time.Duration) {
	now, cancel := context.WithCancel(context.Background())
	cancel()
	if s := n.kafka.Load(); s != nil {
		go func() { _ = s.Close(now) }()
	}
	if n.adminPort != nil {
		go func() { _ = n.adminPort.Close(now) }()
	}
	if n.cfg.OnDiskStall != nil {
		n.cfg.OnDiskStall(stalled)
	}
}

// Failed is closed when the node cannot go on. Stop returns the reason.
func (n *Node) Failed() <-chan struct{} { return n.failed }

// Stop closes the parts in reverse order. Call it once. The node transfers its leases while the Kafka server still
// runs, so that clients learn the new leaders immediately. That server closes next, so that it accepts no write that
// could not be acknowledged.
func (n *Node) Stop() error { return n.stop(stopLimit) }

// Kill ends a node with a Config.Network as a crash does, for all that its peers and clients can see: its ports and
// connections close before Kill returns, and no lease is transferred. Call finish instead of Stop, to end its goroutines
// and close its files.
func (n *Node) Kill() (finish func()) {
	n.endWatch()
	n.cfg.Network.Break()
	return func() { _ = n.stop(0) } // the steps that need time or the network fail
}

// Ready returns nil once the node serves clients, and otherwise what it waits for.
func (n *Node) Ready() error {
	if err := n.Cluster.WhyNotReady(); err != nil || n.kafkaPortsOpen() {
		return err
	}
	return errors.New("the Kafka port is not open yet")
}

// stop waits for other nodes and clients for at most limit.
func (n *Node) stop(limit time.Duration) error {
	defer n.flushLog()
	defer n.cfg.Audit.Flush()
	n.endWatch()
	n.watchers.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	moving, cancel := context.WithTimeout(ctx, moveLimit)
	defer cancel()
	errs := []error{n.failure}
	if n.Cluster != nil {
		n.Cluster.TransferAll(moving)
	}
	if s := n.kafka.Load(); s != nil {
		s.RedirectClients(moving)
		errs = append(errs, s.Close(ctx))
	}
	if n.export != nil {
		flush, cancel := context.WithTimeout(ctx, auditFlushLimit)
		n.export.Close(flush)
		cancel()
	}
	if n.Cluster != nil {
		errs = append(errs, n.Cluster.Close(ctx))
	}
	if n.adminPort != nil {
		errs = append(errs, n.adminPort.Close(ctx))
	}
	return n.names.inError(errors.Join(errs...))
}
