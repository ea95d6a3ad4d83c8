// Package importer copies topics from other clusters, with their offsets. Section 21 of docs/internals/protocol.md has
// the rules.
//
// Any node starts an import (start.go). The Raft leader creates its topics, and follows their ranges and settings
// (search.go). Each node routes the ranges that it leads to the source's brokers (job.go), fetches from each broker
// (fetcher.go), and decides what each answer means for its range (cursor.go). Two more checks look for
// tombstones that have vanished (recheck.go), and for a log that was replaced (history.go).
//
// The Raft leader also follows the source's groups (watch.go). Any node plans a move (survey.go, sample.go and
// differences.go), copies ACLs and quotas (rules.go), moves groups (move.go), and makes the cut-over (finish.go).
package importer

import (
	"cmp"
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cluster/budget"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/wait"
)

// Log is an imported range during one epoch that this node leads.
type Log interface {
	Start() vtop.Offset
	// Committed is the high watermark.
	Committed() vtop.Offset
	End() vtop.Offset
	// Append adds a batch that begins at End, and does not wait. It fails with vtop.ErrOverloaded while buffers are full.
	Append(batch.Batch) error
	// Read returns committed batches from the one with an offset on: as many as fit, but at least one if it can.
	Read(from vtop.Offset, bytes int) ([]byte, error)
	// DeleteBefore raises Start to an offset that is committed.
	DeleteBefore(context.Context, vtop.Offset) error
}

// Config is what a Service needs from its node.
type Config struct {
	Self    vtop.NodeName
	Machine *fsm.Machine
	// Leads reports whether this node is the Raft leader.
	Leads   func() bool
	Propose func(context.Context, fsm.Command) (fsm.Outcome, error)
	// Place chooses the nodes of new ranges. A factor of 0 selects the default, which it returns.
	Place func(ctx context.Context, ranges int, factor int32) ([][]vtop.NodeName, int32, error)
	// Open returns a range for the import with that name, if this node serves the epoch.
	Open func(name string, r vtop.Range, epoch vtop.Epoch) (Log, error)
	// Pressure is the client load, from 0 to 100.
	Pressure func() int
	// Logins is optional.
	Logins imports.Logins
	Log    hclog.Logger
}

const (
	// loginsEvery is how often a node reads the files of the logins again.
	loginsEvery = 3 * time.Second
	proposeTime = 10 * time.Second
)

// Service is one node's part in all imports. It is safe for concurrent use.
type Service struct {
	cfg Config
	// changes counts the states in which a lease or a topic may have changed.
	changes atomic.Uint64
	wake    wait.Signal
	// budget is shared by the imports without a rate of their own.
	budget *budget.Budget
	copied atomic.Uint64
	// settings is nil until the node has a Kafka server.
	settings atomic.Pointer[func() map[string]string]
	stop     func()

	mu   sync.Mutex
	jobs map[string]*job
}

// Start starts the service. It does nothing while the cluster has no import.
func Start(cfg Config) *Service {
	s := &Service{cfg: cfg, wake: wait.NewSignal(), budget: budget.New()}
	cfg.Machine.Observe(s.observe)
	s.stop = parallel.Background(context.Background(), s.run)
	return s
}

// Close interrupts the node's work. The next leader of each range continues it.
func (s *Service) Close() { s.stop() }

// CopiedBytes counts the bytes that this process has appended.
func (s *Service) CopiedBytes() uint64 { return s.copied.Load() }

func (s *Service) observe(c fsm.Change) {
	if c.FloorsOnly && !c.Restored {
		return
	}
	if len(c.Ranges) > 0 || c.Restored {
		s.changes.Add(1)
	}
	jobs, count := s.running(), 0
	for i := range s.cfg.Machine.State().Imports() {
		if count++; jobs[i.Name] == nil || jobs[i.Name].Import != i {
			s.wake.Send()
		}
	}
	if count != len(jobs) {
		s.wake.Send()
	}
}

// running returns a map that is never changed.
func (s *Service) running() map[string]*job {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.jobs
}

func (s *Service) run(ctx context.Context) {
	for ctx.Err() == nil {
		if s.updateJobs(ctx); len(s.running()) == 0 {
			s.wake.Wait(ctx)
		} else {
			s.wake.WaitAtMost(ctx, loginsEvery)
		}
	}
	for _, j := range s.running() {
		j.stop()
	}
}

// updateJobs keeps one job for each import. A change of the import or of its login replaces the job.
func (s *Service) updateJobs(ctx context.Context) {
	old, jobs := maps.Clone(s.running()), map[string]*job{}
	var added []*job
	for i := range s.cfg.Machine.State().Imports() {
		login, err := s.login(i.Login)
		if j := old[i.Name]; j != nil && j.has(i, login, err) {
			jobs[i.Name] = j
			delete(old, i.Name)
		} else {
			jobs[i.Name] = newJob(s, i, login, err)
			added = append(added, jobs[i.Name])
		}
	}
	for _, j := range old { // first, so that a range never has two cursors
		j.stop()
	}
	for _, j := range added {
		j.start(ctx)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.jobs = jobs
}

func (s *Service) login(name string) (imports.Login, error) {
	const hint = "every node needs the file NAME.toml in its --import-logins; vtopctl import start --help shows one"
	if name == "" {
		return imports.Login{}, nil
	}
	if s.cfg.Logins == nil {
		return imports.Login{}, imports.Refuse(hint, "the node has no logins")
	}
	login, err := s.cfg.Logins(name)
	if err != nil {
		return imports.Login{}, imports.Refuse(hint, "cannot use the login: "+err.Error())
	}
	return login, nil
}

// propose returns the refusal of a command as an error.
func (s *Service) propose(ctx context.Context, cmd fsm.Command) (fsm.Outcome, error) {
	ctx, cancel := context.WithTimeout(ctx, proposeTime)
	defer cancel()
	out, err := s.cfg.Propose(ctx, cmd)
	return out, cmp.Or(err, out.Err())
}

// failedHere explains an error of this cluster.
func failedHere(action string, err error) error {
	return imports.Refuse("vtopctl status shows what this cluster needs; the import then continues",
		"cannot "+action+": "+err.Error())
}
