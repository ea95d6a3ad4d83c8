// Package tiering moves sealed segments from the disks to the store of the backups. Section 20 of
// docs/internals/protocol.md has the rules.
//
// The leader of a range offers what is due (queue.go). Its node reads the objects back and proposes the move (move.go),
// and copies those that a restore has borrowed (copy.go). Every node opens objects for package tierread (read.go).
package tiering

import (
	"context"
	"fmt"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/semaphore"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/backup"
	"github.com/vtop-log/vtop/cluster/internal/pace"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/archive"
)

// Service is one node's part in tiering. It implements replica.Tiers, and is safe for concurrent use after Start.
type Service struct {
	*backup.Config
	backups       *backup.Service
	log           hclog.Logger
	moves, copies queue
	troubles      troubles
	// downloads and responses limit the readers of tiered records. The cache serves many of them from one download.
	downloads, responses *pace.Pacer
	stop                 func()
}

// Start starts the service. It is a method, because the engine needs the service before backups can start.
func (s *Service) Start(backups *backup.Service, log hclog.Logger) {
	s.Config, s.backups, s.log = backups.Config, backups, log
	s.downloads, s.responses = pace.New(s.Engine.Pressure.Level), pace.New(s.Engine.Pressure.Level)
	s.moves.init(s, Moving)
	s.copies.init(s, Copying)
	m := &mover{Service: s, turn: semaphore.NewWeighted(1)}
	s.stop = parallel.Background(context.Background(), s.followProducers,
		func(ctx context.Context) { s.moves.run(ctx, m.move) }, func(ctx context.Context) { s.copies.run(ctx, s.copy) })
}

// Close interrupts the node's work. The next leader of each range continues it.
func (s *Service) Close() { s.stop() }

// WhyOff returns nil if this node can move segments to the store.
func (s *Service) WhyOff() error {
	if s.Store == nil {
		return fmt.Errorf("node %s has no store: start every vtopd with --store", s.Self)
	}
	return feature.Require(feature.Tiering, s.Machine.State().Cluster().Level, "tiering")
}

// OfferMove implements replica.Tiers. The offer stays due until the cluster has the feature level.
func (s *Service) OfferMove(cmd fsm.TierSegments, until vtop.Offset) bool {
	if s.WhyOff() == nil {
		s.moves.add(offer{cmd, until})
	}
	return s.Store != nil
}

// OfferCopy implements replica.Tiers.
func (s *Service) OfferCopy(id vtop.Range) bool {
	if s.Store != nil {
		s.copies.add(offer{TierSegments: fsm.TierSegments{Range: id}})
	}
	return s.Store != nil
}

// readBack verifies every byte of an object in the node's store, and returns its latest timestamp.
func (s *Service) readBack(ctx context.Context, key string, o archive.Object) (maxTime int64, _ error) {
	r, err := archive.OpenObject(ctx, s.Store, key, o)
	if err != nil {
		return 0, err
	}
	defer r.Close()
	index, err := r.Index(func(bytes int) error { return s.backups.Yield(ctx, bytes) })
	if err != nil {
		return 0, err
	}
	return index[len(index)-1].MaxTime, nil
}
