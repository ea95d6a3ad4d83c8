package metasim

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/transport"
)

// Settings of the simulated nodes. Raft has the timeouts of vtopd, but a new disk may take over a node name sooner.
const (
	healAfter = 20 * time.Second
	closeTime = 5 * time.Second
)

// process is one start of a node. It has the metadata components of cluster.Node, wired the same way.
type process struct {
	w    *world
	id   string // "n1#3": the third process that runs as n1
	addr string
	dead atomic.Bool // killed: it can no longer affect other processes

	machine *fsm.Machine
	store   *storage.Store
	mux     *transport.Mux
	client  *transport.Client
	meta    *meta.Meta
}

// Host implements simnet.Process.
func (p *process) Host() string { return p.addr }

// Dead implements simnet.Process.
func (p *process) Dead() bool { return p.dead.Load() }

// DialContext implements transport.NetDialer.
func (p *process) DialContext(ctx context.Context, _, addr string) (net.Conn, error) {
	return p.w.net.Dial(ctx, p, addr)
}

// startProcess starts a node on a data directory. It returns the error that vtopd would exit with.
func (w *world) startProcess(id string, name vtop.NodeName, addr, dir string) (_ *process, err error) {
	p := &process{w: w, id: id, addr: addr}
	log := hclog.NewInterceptLogger(&hclog.LoggerOptions{Name: id, Level: hclog.Off, Output: io.Discard})
	log.RegisterSink(sink{p})
	defer func() {
		if err != nil {
			p.dead.Store(true)
			err = errors.Join(err, p.close(context.Background()))
		}
	}()
	p.machine = fsm.New(fsm.Options{Clock: w.clock, Log: log})
	p.machine.Observe(func(c fsm.Change) { w.oracle.applied(p, c) })
	p.store, err = storage.Open(vfs.OS(), filepath.Join(dir, "store"),
		storage.Options{Fence: p.machine.Leases(), Log: log, Reserve: 1})
	if err != nil {
		return nil, fmt.Errorf("open store: %w", err)
	}
	disk := p.store.Identity()
	who := meta.NewWho(name, disk.Storage, disk.Incarnation)
	opt := transport.Options{Self: who.Self, Log: log, Dialer: p}
	if p.mux, err = transport.Serve(w.net.Listen(p), opt); err != nil {
		return nil, err
	}
	if p.client, err = transport.NewClient(opt); err != nil {
		return nil, err
	}
	var boot vtop.UUID
	_, _ = rand.Read(boot[:]) // never fails
	p.meta, err = meta.Open(context.Background(), meta.Config{
		Who: who, Boot: boot, Cluster: disk.Cluster, HoldsData: !disk.Cluster.IsZero(), SetCluster: p.store.SetCluster,
		RaiseIncarnation: func(above vtop.Incarnation) (vtop.Incarnation, error) {
			return above + 1, p.store.SetIncarnation(above + 1)
		},
		RaftDir: filepath.Join(dir, "raft"), StateDir: filepath.Join(dir, "meta"),
		Addresses: fsm.Addresses{Peer: addr, Kafka: addr, Admin: addr}, Join: w.join, BootstrapExpect: len(w.join),
		HealAfter: healAfter, TrailingLogs: w.plan.trailing, SnapshotThreshold: w.plan.threshold,
		Level: fsm.LevelMax, Machine: p.machine, Peers: p.client, Raft: p.mux.Raft(), Log: log,
	})
	if err != nil {
		return nil, fmt.Errorf("metadata: %w", err)
	}
	p.meta.Serve(p.mux)
	return p, nil
}

// close shuts down the components of the process.
func (p *process) close(ctx context.Context) error {
	var errs []error
	if p.meta != nil {
		errs = append(errs, p.meta.Close(ctx))
	}
	if p.client != nil {
		errs = append(errs, p.client.Close())
	}
	if p.mux != nil {
		errs = append(errs, p.mux.Close())
	}
	if p.store != nil {
		errs = append(errs, p.store.Close())
	}
	return errors.Join(errs...)
}

// failed returns the error that vtopd would exit with now, or nil if it would keep running.
func (p *process) failed() error {
	select {
	case err := <-p.meta.Fatal():
		return err
	default:
		return nil
	}
}
