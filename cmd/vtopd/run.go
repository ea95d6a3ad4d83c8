package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/pprof"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect"
	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/cmd/internal/cli"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/diskreserve"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/kafka"
	"github.com/vtop-log/vtop/loglimit"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/transport/tlsid"
	"github.com/vtop-log/vtop/wait"
)

// stopLimit bounds how long an orderly stop waits for other nodes and clients. Closing the store has no limit.
const stopLimit = 9 * time.Second

// moveLimit is the part of stopLimit for moving the leases and their clients to other nodes.
const moveLimit = 4500 * time.Millisecond

// auditFlushLimit is the part of stopLimit for appending the last events to the audit topic.
const auditFlushLimit = 2 * time.Second

// run starts the parts of a node in dependency order, waits for a signal, and closes them in reverse order. The Kafka
// server closes first, so that it accepts no write that could not be acknowledged.
func run(ctx context.Context, c config) error {
	log, flush := loggerTo(os.Stderr, c, time.Now)
	defer flush()
	id, listeners, err := c.loadFiles()
	if err != nil {
		return err
	}
	for _, l := range listeners {
		if err := l.checkKafkaCertificate(l.kafka.TLS); err != nil {
			log.Warn("the certificate of the Kafka port does not fit", "error", l.explain(err))
		}
	}
	if runtime.GOOS != "linux" {
		log.Warn("this system is supported only for development: run production nodes on Linux", "system", runtime.GOOS)
	}
	raiseTimerSlack(log)
	warnIfShared(log, c.DataDir, c.JournalDir)
	origin := fitProcessLimits(&c, log)
	d := &daemon{cfg: c, limitOrigin: origin, log: log, tls: id, listeners: listeners, registry: prometheus.NewRegistry()}
	d.audit = audit.ForNode(string(c.Name), auditLoggerTo(os.Stderr, c))
	defer d.audit.Flush()
	if c.auditTopic {
		d.export = d.audit.Export()
	}
	d.registry.MustRegister(d.audit.Metrics()...)
	d.registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	// The admin port opens first, so that it can report a failing disk.
	if err := d.openAdmin(); err != nil {
		return err
	}
	watch, endWatch := context.WithCancel(context.Background())
	defer endWatch()
	go d.watchCertificates(watch)
	err = d.serve(ctx)
	stop, cancel := context.WithTimeout(context.Background(), stopLimit)
	defer cancel()
	return errors.Join(err, d.close(stop))
}

// loggerTo creates the logger of the process. Call flush before exiting, to write the counts of suppressed lines.
func loggerTo(out io.Writer, c config, now func() time.Time) (log hclog.Logger, flush func()) {
	isJSON := c.logFormat == "json"
	sink := loglimit.NewCollapse(plain.Writer{Out: out, JSON: isJSON}, isJSON, now, meta.NoisyRaftLine)
	return newLogger(sink, hclog.LevelFromString(c.logLevel), c), sink.Flush
}

// auditLoggerTo creates the logger of the audit trail. It ignores --log-level, and does not suppress repeated lines.
func auditLoggerTo(out io.Writer, c config) hclog.Logger {
	return newLogger(plain.Writer{Out: out, JSON: c.logFormat == "json"}, hclog.Info, c)
}

func newLogger(out io.Writer, level hclog.Level, c config) hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{
		Name: "vtopd", Level: level, JSONFormat: c.logFormat == "json", Output: out,
		TimeFormat: "2006-01-02T15:04:05.000Z07:00",
	})
}

// daemon holds the node, its Kafka server and its admin server.
type daemon struct {
	cfg       config
	log       hclog.Logger
	tls       *tlsid.Identity
	listeners []*listener
	registry  *prometheus.Registry
	// limitOrigin says what the limit on Kafka connections follows from.
	limitOrigin string
	// audit is the trail of both the admin port and the Kafka port.
	audit  *audit.Trail
	export *audit.Export // nil without --audit-topic

	admin     *adminapi.Listener
	operators *inspect.Admin
	node      *cluster.Node
	kafka     atomic.Pointer[kafka.Server]
	openPorts atomic.Int32 // of listeners
}

func (d *daemon) openAdmin() error {
	if err := tlsid.CheckPlaintext("admin", d.cfg.adminAddr, d.tls, d.cfg.allowPlaintext); err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	d.operators = inspect.New(d.tls, d.audit, d.log)
	if d.tls != nil {
		d.operators.AddCertificate("peer and admin ports", d.tls)
		d.registry.MustRegister(inspect.CertificateMetrics(d.tls)...)
	}
	d.operators.ReportVolatile(inside.Key{}, warnIfVolatile(d.log, d.cfg))
	d.operators.WatchKafkaPort(d.kafkaPortsOpen)
	if d.cfg.allowDrills {
		drills := newDrills(d.cfg.supervised, d.log)
		d.operators.AllowDrills(drills)
		d.log.Warn("drills may kill, pause, restart, wipe, slow down and cut off this process (--allow-drills)",
			"returns_by", drills.ReturnsBy())
	}
	c := d.cfg
	hosts := []string{c.adminAddr, c.Advertise.Admin, c.PeerBind, c.Advertise.Peer, c.GossipBind, c.Advertise.Gossip}
	for _, l := range d.listeners {
		if hosts = append(hosts, l.kafkaAddr, l.Advertise.Kafka); l.kafka.TLS != nil {
			d.operators.AddCertificate(l.name(), l.kafka.TLS)
		}
	}
	handler := d.operators.Handler(hosts, promhttp.HandlerFor(d.registry, promhttp.HandlerOpts{}), profiles())
	var err error
	if d.admin, err = adminapi.Listen(c.adminAddr, d.tls, handler, d.log.Named("admin")); err == nil && c.OpenFiles > 0 {
		d.admin.LimitConnections(max(c.OpenFiles/2, 16)) // a sixteenth of the limit on open files: see fitFiles
	}
	return err
}

// profiles serves Go's profiles under /debug/pprof/.
func profiles() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	return mux
}

// serve tests the disk, then starts the node and the Kafka server. It returns when ctx ends or after a fatal error.
func (d *daemon) serve(ctx context.Context) error {
	cfg := d.nodeConfig()
	names := loadRangeNames(cfg.DataDir)
	vtop.NameRanges(names.name)
	if err := d.startNode(ctx, cfg); err != nil || d.node == nil {
		return err
	}
	d.operators.Attach(d.node)
	if err := d.tryKafkaPorts(); err != nil {
		return err
	}
	if d.export != nil {
		d.export.Start(d.node.AuditSink())
	}
	ctx, stop := context.WithCancel(ctx)
	var watch sync.WaitGroup
	watch.Go(func() { names.follow(ctx, d.node.State, cfg.Log) })
	watch.Go(func() { d.operators.WatchStates(ctx) })
	watch.Go(func() { d.operators.WatchReaders(ctx) })
	watch.Go(func() { d.keepStartReserve(ctx) })
	defer watch.Wait()
	defer stop()
	err := d.serveKafka(ctx)
	if diskreserve.MentionsFull(err) {
		why, _ := noRoomToStart(cfg.DataDir)
		return fmt.Errorf("%s: %w", why, err)
	}
	return err
}

// startNode tests the disk and starts the node. It retries while the test fails or the disk is full; meanwhile only the
// admin port is open, and reports the reason. If ctx ends first, it returns nil and the daemon has no node.
func (d *daemon) startNode(ctx context.Context, cfg cluster.Config) error {
	dir := cfg.DataDir
	for pause := time.Second; ; pause = min(2*pause, 30*time.Second) {
		if err := releaseStartReserve(dir); err != nil {
			d.log.Warn("failed to release the disk space reserved for startup", "error", err)
		}
		err := testWrite(dir)
		if err == nil {
			d.operators.SetStatus("starting")
			if d.node, err = cluster.Start(cfg); !diskreserve.MentionsFull(err) {
				return err
			}
		}
		if diskreserve.MentionsFull(err) {
			pause = min(pause, fullDiskRetry)
			why, free := noRoomToStart(dir)
			d.operators.SetNoRoomToStart(why, dir, free, startReserve)
			d.log.Error("the disk is full; waiting for space", "dir", dir, "reason", why, "error", err, "retry", pause)
		} else {
			d.operators.SetStatus(fmt.Sprintf("data directory %s can't be written: %v", dir, err))
			d.log.Error("data directory can't be written and synced; waiting for the disk", "dir", dir, "error", err,
				"retry", pause)
		}
		if wait.Sleep(ctx, pause) != nil {
			return nil
		}
	}
}

// testWrite writes and fsyncs a file in the data directory.
func testWrite(dir string) error {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	probe := filepath.Join(dir, "probe")
	if err := vfs.WriteFileAtomic(vfs.OS(), probe, []byte("vtop proves its disk\n")); err != nil {
		return err
	}
	return os.Remove(probe)
}

// nodeConfig adds what the node needs in addition to the operator's settings.
func (d *daemon) nodeConfig() cluster.Config {
	c, given := d.cfg.Config, d.cfg.Advertise
	backup := d.cfg.backup
	backup.Open = d.cfg.storeAt
	inside.Of(&c).SetBackup(backup)
	if d.cfg.importLogins != "" {
		inside.Of(&c).SetImportLogins(imports.LoginsIn(d.cfg.importLogins))
	}
	if d.cfg.allowDrills {
		inside.Of(&c).AllowDrills()
	}
	c.Advertise = fsm.Addresses{
		Kafka: d.listeners[0].advertised(), Peer: cmp.Or(given.Peer, c.PeerBind),
		Gossip: cmp.Or(given.Gossip, c.GossipBind), Admin: cmp.Or(given.Admin, d.cfg.adminAddr),
	}
	for _, l := range d.listeners[1:] {
		c.MoreKafka = append(c.MoreKafka, l.advertised())
	}
	c.DefaultRanges, c.DefaultReplicas = d.cfg.kafka.DefaultRanges, d.cfg.kafka.DefaultReplicas
	c.TransferAllow = nodeNames(d.cfg.transferAllow)
	c.Version, c.TLS, c.Log, c.Audit = cli.Version(), d.tls, d.log, d.audit
	c.OnDiskStall, c.OnFault, c.OnSync = d.exitOnDiskStall, exitOnFault, registerFsyncLatency(d.registry)
	return c
}

func nodeNames(names []string) (out []vtop.NodeName) {
	for _, n := range names {
		out = append(out, vtop.NodeName(n))
	}
	return out
}

// exitOnDiskStall ends a process whose disk hangs. The node has already closed its peer connections; this closes the
// Kafka and admin connections.
func (d *daemon) exitOnDiskStall(time.Duration) {
	now, cancel := context.WithCancel(context.Background())
	cancel()
	if s := d.kafka.Load(); s != nil {
		go func() { _ = s.Close(now) }()
	}
	go func() { _ = d.admin.Close(now) }()
	time.Sleep(300 * time.Millisecond) // the kernel closes any remaining connections
	os.Exit(exitDiskStall)
}

// exitOnFault ends the process if this version can't apply a command that the cluster has committed.
func exitOnFault(fault *fsm.Fault) {
	fmt.Fprintln(os.Stderr, "vtopd:", fault)
	os.Exit(exitUsage)
}

// close shuts down in reverse order. The node transfers its leases while the Kafka server still runs, so that clients
// learn the new leaders immediately.
func (d *daemon) close(ctx context.Context) error {
	var errs []error
	moving, cancel := context.WithTimeout(ctx, moveLimit)
	defer cancel()
	if d.node != nil {
		d.node.TransferAll(moving)
	}
	if s := d.kafka.Load(); s != nil {
		inside.Of(s).RedirectClients(moving)
		errs = append(errs, s.Close(ctx))
	}
	if d.export != nil {
		flush, cancel := context.WithTimeout(ctx, auditFlushLimit)
		d.export.Close(flush)
		cancel()
	}
	if d.node != nil {
		errs = append(errs, d.node.Close(ctx))
	}
	errs = append(errs, d.admin.Close(ctx))
	return errors.Join(errs...)
}
