// Package queues is the work of share groups on a node. Package share has their rules, and package kafka the requests.
//
// A Service serves the members on the node that leads their ranges. It keeps their sessions and a share.Queue for each
// group and range in memory, reads the log, stores the progress through Raft, and writes the dead letters. vtopctl and
// the console use this package to read those.
//
// Locks are taken in this order: session.mu, queue.reading, queue.mu, Service.mu.
package queues

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/semaphore"
	"golang.org/x/sync/singleflight"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/admit"
	"github.com/vtop-log/vtop/internal/base/share"
	"github.com/vtop-log/vtop/wait"
)

// Config has what a Service needs from its node. All fields but Gate are required.
type Config struct {
	Self vtop.NodeName
	// State returns the newest applied state. Propose returns after the command was applied on this node.
	State   func() *fsm.State
	Propose func(context.Context, fsm.Command) (fsm.Outcome, error)
	// Gate admits the acknowledgements.
	Gate   *admit.Gate
	Ranges Ranges
	// Assigned decodes the ranges of a member, in order.
	Assigned func(*fsm.GroupMember) []vtop.Range
	// FindStarts calls StartRule.Find on a node, which may be this one.
	FindStarts func(context.Context, vtop.NodeName, []vtop.Range, StartRule) ([]vtop.Offset, error)
	// Append returns after a majority has the batch on disk, whichever node leads the range. Now is the cluster's time.
	Append func(context.Context, vtop.Range, batch.Batch) error
	Now    func() time.Time
	Log    hclog.Logger
}

// Ranges has the methods of replica.Engine that read a log.
type Ranges interface {
	Fetch(r vtop.Range, spec vtop.FetchSpec, dst []byte) (vtop.FetchResult, error)
	EndOffset(r vtop.Range, clientEpoch vtop.Epoch) (vtop.EpochOffset, error)
	OffsetForTime(r vtop.Range, clientEpoch vtop.Epoch, ts int64) (at vtop.TimeOffset, found bool, err error)
}

// The errors of this package, in addition to those of packages share and vtop. They are wrapped with details.
var (
	// ErrNoSession and ErrSessionEpoch make the member open a new session.
	ErrNoSession    = errors.New("unknown share session")
	ErrSessionEpoch = errors.New("wrong epoch of the share session")
	// ErrSessionLimit refuses a new session, or more ranges in one.
	ErrSessionLimit = errors.New("the node has reached its limit of share sessions")
	// ErrNotBegun says that the group has no first start in the range: see Request.Begin.
	ErrNotBegun = errors.New("the group has not read the range yet")
)

// Service is safe for concurrent use.
type Service struct {
	// Set once.
	cfg    Config
	ctx    context.Context
	cancel context.CancelCauseFunc
	wg     sync.WaitGroup
	wake   wait.Signal // for the saver
	posts  *semaphore.Weighted

	givenUp, letters atomic.Uint64
	// beginning has the groups whose first start is being stored.
	beginning singleflight.Group

	mu     sync.Mutex
	queues map[queueKey]*queue
	// unsaved has the queues with changes, in the order of their turns.
	unsaved []*queue
	members activeMembers

	sessions map[sessionKey]*session
	// sessionRanges counts the ranges of all sessions.
	sessionRanges int
	lastHolder    share.Holder
}

// Start returns a running Service. Close stops it.
func Start(cfg Config) *Service {
	cfg.Gate = cmp.Or(cfg.Gate, admit.New(admit.Config{}))
	s := &Service{cfg: cfg, wake: wait.NewSignal(), queues: map[queueKey]*queue{}, sessions: map[sessionKey]*session{},
		posts: semaphore.NewWeighted(maxPosting)}
	s.ctx, s.cancel = context.WithCancelCause(context.Background())
	s.wg.Go(s.runSaver)
	s.wg.Go(s.runSweep)
	return s
}

// Close fails the waiting acknowledgements, and drops all locks without counting their deliveries.
func (s *Service) Close() {
	s.mu.Lock()
	s.cancel(vtop.ErrClosed)
	s.mu.Unlock()
	s.wg.Wait()
	for _, q := range s.allQueues() {
		q.drop(vtop.ErrClosed)
	}
}

func (s *Service) allQueues() []*queue {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.queues))
}

// Sessions returns the number of open sessions.
func (s *Service) Sessions() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.sessions)
}

// GivenUp counts the records that this process has given up without a letter.
func (s *Service) GivenUp() uint64 { return s.givenUp.Load() }

// Letters counts the dead letters that this process has written.
func (s *Service) Letters() uint64 { return s.letters.Load() }

// proposeTime limits one attempt to propose, and how long a member waits for it.
const proposeTime = 5 * time.Second

// propose returns one result for each item. An error means that the outcome is unknown, or concerns all items.
func (s *Service) propose(ctx context.Context, cmd fsm.Command) ([]fsm.Item, error) {
	ctx, cancel := context.WithTimeout(ctx, proposeTime)
	defer cancel()
	out, err := s.cfg.Propose(ctx, cmd)
	return out.Items, cmp.Or(err, out.Err())
}
