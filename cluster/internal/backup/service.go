// Package backup copies a cluster to an object store, and restores it. Section 17 of docs/internals/protocol.md has the
// rules, and package archive the format.
//
// The Raft leader takes the points (take.go) and deletes what has expired (sweep.go). The leader of each range uploads
// on its orders (upload.go, slice.go). A restore is planned on any node (plan.go), copied by each node (stage.go), and
// made visible by the Raft leader (create.go).
//
// The leader of a range also moves old segments off the disks (tiering.go). Clients read them through reads.go, and a
// restore does not wait for them (loan.go).
package backup

import (
	"context"
	"crypto/cipher"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/semaphore"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/pace"
	"github.com/vtop-log/vtop/cluster/replica"
	"github.com/vtop-log/vtop/cluster/wallclock"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/objstore"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/wait"
)

// Settings are the operator's choices. They should be the same on all nodes.
type Settings struct {
	// URL names the store. Without one, the node takes no backups, but can still restore.
	URL    string
	Access objstore.Options
	// Interval is the time between two points, and Keep the age at which a point expires.
	Interval, Keep time.Duration
	// Key encrypts the credentials of users. Without one, a point does not have them.
	Key cipher.AEAD
}

// Config is what the service needs from its node. All fields are required.
type Config struct {
	Settings
	Self    vtop.NodeName
	Machine *fsm.Machine
	Disk    *storage.Store
	Engine  *replica.Engine
	Peers   transport.Peers
	Clock   *wallclock.Clock
	// Leads reports whether this node is the Raft leader. Propose returns a refusal as an error.
	Leads   func() bool
	Propose func(context.Context, fsm.Command) (fsm.Outcome, error)
	CatchUp func(context.Context) error
	// Place chooses the nodes of new ranges, with at most factor for each.
	Place func(ctx context.Context, ranges, factor int) ([][]vtop.NodeName, error)
	Log   hclog.Logger
}

// transfers limits the objects that a node uploads at the same time, and those that it downloads (I13).
const transfers = 4

// ErrNoStore means that the node was started without a store.
var ErrNoStore = errors.New("this node has no store: start every vtopd with --store")

// Service is one node's part in backups and restores. It is safe for concurrent use.
type Service struct {
	Config
	// store is nil without a URL.
	store   objstore.Store
	uploads *semaphore.Weighted
	// pacer limits uploads and restores, readPacer the downloads of tiered records, and sendPacer what clients get of
	// those. appended is the last count of the producers' bytes that they have received.
	pacer, readPacer, sendPacer *pace.Pacer
	appended                    uint64

	offers   offers
	loan     loanCache
	troubles troubles
}

// New returns the service of a node. It does not contact the store.
func New(cfg Config) (_ *Service, err error) {
	s := &Service{Config: cfg, uploads: semaphore.NewWeighted(transfers), pacer: pace.New(cfg.Engine.Pressure.Level),
		readPacer: pace.New(cfg.Engine.Pressure.Level), sendPacer: pace.New(cfg.Engine.Pressure.Level),
		offers: offers{byRange: map[vtop.Range]offer{}},
		loan:   loanCache{turn: make(chan struct{}, 1)}, troubles: troubles{last: map[troubleID]Trouble{}}}
	if cfg.URL != "" {
		s.store, err = objstore.Open(cfg.URL, cfg.Access)
	}
	return s, err
}

// Run takes points and carries out restores until ctx ends.
func (s *Service) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, step := range []func(context.Context){(&scheduler{Service: s}).step, (&holder{Service: s}).step,
		(&mover{Service: s}).step, s.stageStep, s.createStep, s.ownStep, s.paceStep} {
		changed := wait.NewSignal()
		s.Machine.Observe(func(c fsm.Change) {
			if c.Backups || c.Restored {
				changed.Send()
			}
		})
		wg.Go(func() {
			for ; ctx.Err() == nil; changed.WaitAtMost(ctx, wait.UntilTick(time.Second)) {
				if s.Engine.Active() {
					step(ctx)
				}
			}
		})
	}
}

// paceStep lets the uploads and the readers of tiered records keep up with the producers.
func (s *Service) paceStep(context.Context) {
	now := s.Engine.AppendedBytes()
	for _, p := range []*pace.Pacer{s.pacer, s.readPacer, s.sendPacer} {
		p.Wrote(int64(now - s.appended))
	}
	s.appended = now
}

// paced reads the bytes of an upload no faster than the node's clients allow.
type paced struct {
	ctx   context.Context
	pacer *pace.Pacer
	data  io.ReaderAt
}

// ReadAt implements io.ReaderAt.
func (p paced) ReadAt(b []byte, off int64) (int, error) {
	if err := p.pacer.Take(p.ctx, len(b), 0); err != nil {
		return 0, err
	}
	return p.data.ReadAt(b, off)
}

// while returns a context that ends soon after holds has become false. Call stop when it is no longer needed.
func while(ctx context.Context, holds func() bool) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		for wait.Sleep(ctx, 200*time.Millisecond) == nil && holds() {
		}
		cancel()
	})
	return ctx, func() { cancel(); wg.Wait() }
}

func (s *Service) cluster() vtop.ClusterID { return s.Machine.State().Cluster().ID }
