// Package backup copies a cluster to an object store. Section 18 of docs/internals/protocol.md has the rules, and
// package archive the format.
//
// The Raft leader decides when (schedule.go), takes the points (attempt.go), and deletes what has expired (sweep.go).
// On its orders (order.go), the leader of each range uploads segments (upload.go) and slices (slice.go). Small slices
// share an object (packing.go, pack.go). A point waits for a store that is unavailable. Most points don't list
// the store (listing.go), and a sweep remembers what the points refer to (references.go).
package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/replica"
	"github.com/vtop-log/vtop/cluster/wallclock"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport"
)

// Config is what the service needs from its node. All fields are required.
type Config struct {
	archive.Settings
	Self    vtop.NodeName
	Machine *fsm.Machine
	Disk    *storage.Store
	Engine  *replica.Engine
	Peers   transport.Peers
	Clock   *wallclock.Clock
	// Started is when the process started. It precedes the creation of a cluster in which the process takes part.
	Started time.Time
	// Leads reports whether this node is the Raft leader.
	Leads func() bool
	// DiskFull reports whether a node's disk has reached its reserve. Only the Raft leader calls it.
	DiskFull func(vtop.NodeName) bool
	Propose  func(context.Context, fsm.Command) (fsm.Outcome, error)
	CatchUp  func(context.Context) error
	Log      hclog.Logger
}

// Cluster returns the id of the node's cluster.
func (c *Config) Cluster() vtop.ClusterID { return c.Machine.State().Cluster().ID }

// Commit proposes a command, and returns a refusal as an error.
func (c *Config) Commit(ctx context.Context, cmd fsm.Command) error {
	out, err := c.Propose(ctx, cmd)
	return cmp.Or(err, out.Err())
}

var errNoStore = errors.New("it has no store: start every vtopd with --store")

// Service is one node's part in backups. It is safe for concurrent use.
type Service struct {
	*Config
	uploader *uploader
	stop     func()
	// onSince is nil until the node has caught up with a cluster that has the feature level.
	onSince atomic.Pointer[time.Time]
	// claimed is set once an operator has claimed the store through this process.
	claimed atomic.Bool
	// sawStore is set once this process has written or found a point. A restart can change --store.
	sawStore atomic.Bool
	backedUp atomic.Pointer[backedUp]
	lost     atomic.Pointer[map[vtop.Range]LostObject]
	others   otherStores
}

// Start starts the service, and adds its handler to mux. It does not wait for the store.
func Start(cfg Config, mux *transport.Mux) *Service {
	s := &Service{Config: &cfg, uploader: newUploader(&cfg)}
	transport.BackUp.Handle(mux, s.handle)
	transport.CheckStore.Handle(mux, s.handleCheck)
	s.stop = parallel.Background(context.Background(), (&scheduler{Service: s}).run, s.uploader.followProducers,
		s.uploader.forgetStates, s.limitHidden)
	return s
}

// Close ends a running attempt, and waits for it.
func (s *Service) Close() { s.stop() }

// WhyOff returns nil if this node takes backups. Only then may Check, Claim and Purge be called.
func (s *Service) WhyOff() error {
	if s.Store == nil {
		return fmt.Errorf("node %s: %w", s.Self, errNoStore)
	}
	return feature.Require(feature.Backups, s.Machine.State().Cluster().Level, "a backup")
}

// onFor returns how long this process has been able to take backups.
func (s *Service) onFor() time.Duration {
	if since := s.onSince.Load(); since != nil {
		return time.Since(*since)
	}
	return 0
}

// Yield waits until the node's clients allow some bytes of a restore or of tiering, which share the uploads' rate.
func (s *Service) Yield(ctx context.Context, bytes int) error {
	s.uploader.wrote.Store(true)
	return s.uploader.yield(ctx, bytes)
}

// maxOtherStores limits otherStores (I13).
const maxOtherStores = 16

// otherStores has the stores that were opened by URL, so that all downloads from one share its connections.
type otherStores struct {
	mu    sync.Mutex
	byURL map[string]objstore.Store
}

// StoreAt returns the store at a URL, which the node reads with its own credentials. Its own has the empty URL too.
func (s *Service) StoreAt(url string) (objstore.Store, error) {
	if (url == s.URL || url == "") && s.Store != nil {
		return s.Store, nil
	}
	if s.Open == nil || url == "" {
		return nil, fmt.Errorf("node %s has no store %s", s.Self, cmp.Or(url, "of its own"))
	}
	o := &s.others
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.byURL[url] == nil {
		store, err := s.Open(url)
		if err != nil {
			return nil, fmt.Errorf("node %s reads the store with the settings of its vtopd: %w", s.Self, err)
		}
		if o.byURL == nil || len(o.byURL) == maxOtherStores {
			o.byURL = map[string]objstore.Store{}
		}
		o.byURL[url] = store
	}
	return o.byURL[url], nil
}
