// Package restore brings the points of package backup back into a cluster. Section 19 of docs/internals/protocol.md has
// the rules.
//
// Any node chooses a point (search.go), and plans and begins a restore (plan.go, undelete.go). The Raft leader runs it
// (run.go): on its orders, each node downloads its replicas (copy.go, receive.go), and joins their small slices
// (join.go). It then proposes the point's metadata (parts.go).
package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/backup"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Config is what the service needs from its node. All fields are required.
type Config struct {
	*backup.Config
	// Yield waits until the node's clients allow some bytes of a download.
	Yield func(ctx context.Context, bytes int) error
	// StoreAt is that of backup.Service.
	StoreAt func(url string) (objstore.Store, error)
	Alive   func(vtop.NodeName) bool
	// Sites returns the nodes that can get replicas. With absent, it includes those that are down.
	Sites func(st *fsm.State, absent bool) []placement.Site
	Log   hclog.Logger
}

// Service is one node's part in restores. It is safe for concurrent use.
type Service struct {
	Config
	stop func()
}

// Start starts the service, and adds its handler to mux.
func Start(cfg Config, mux *transport.Mux) *Service {
	s := &Service{Config: cfg}
	transport.Restore.Handle(mux, s.handle)
	s.stop = parallel.Background(context.Background(), s.lead)
	return s
}

// Close interrupts this node's work. The restore continues under the next Raft leader.
func (s *Service) Close() { s.stop() }

// Cancel ends the running restore.
func (s *Service) Cancel(ctx context.Context) error {
	if err := s.CatchUp(ctx); err != nil {
		return err
	}
	job := s.Machine.State().Restore()
	if !job.Running() {
		return refusef("no restore is running")
	}
	return s.fail(ctx, job, "an operator has cancelled it")
}

func (s *Service) fail(ctx context.Context, job *fsm.Restore, why string) error {
	return s.Commit(ctx, &fsm.FailRestore{ID: job.ID, Failure: fsm.Clip(why), At: s.Clock.Now().UnixMilli()})
}

// open returns the store at a URL, or a refusal.
func (s *Service) open(url string) (objstore.Store, error) {
	store, err := s.StoreAt(url)
	switch {
	case err == nil:
		return store, nil
	case url == "":
		return nil, refusef("%w: name the one with the backups with --from", err)
	}
	return nil, refusal{err}
}

// ErrRefused matches the errors that a retry cannot mend.
var ErrRefused = errors.New("refused")

type refusal struct{ error }

func (refusal) Is(target error) bool { return target == ErrRefused }

func refusef(format string, args ...any) error { return refusal{fmt.Errorf(format, args...)} }

// classify makes an error of the store match ErrRefused if it is about the content of an object.
func classify(err error) error {
	if archive.Lost(err) || errors.Is(err, feature.ErrNewer) {
		return refusal{err}
	}
	return err
}

// Describe returns the running or last restore of a state as operators see it.
func Describe(st *fsm.State) *adminapi.Restore {
	job := st.Restore()
	if job == nil {
		return &adminapi.Restore{State: adminapi.RestoreNone, Topics: []string{}}
	}
	out := &adminapi.Restore{ID: idText(job.ID), Store: job.Store, Point: new(archive.Describe(job.Source, job.Point)),
		Topics: []string{}, Bytes: job.Bytes, CopiedBytes: job.Copied, Waiting: job.Waiting, Failure: job.Failure,
		StartedAt: time.UnixMilli(job.StartedAt).UTC(), State: adminapi.RestoreCopying}
	if !job.Running() {
		out.State, out.EndedAt = adminapi.RestoreDone, time.UnixMilli(job.EndedAt).UTC()
	}
	for _, t := range job.Topics {
		out.Topics = append(out.Topics, t.Name)
		for r := range st.RangesOfTopic(t.ID) {
			if last, _ := r.Epochs.Last(); r.RestoredIndex == job.Ended && last.Epoch <= r.RestoredEpoch {
				out.State, out.Waiting = adminapi.RestoreStarting, st.RangeName(r.ID)+" has no leader yet"
			}
		}
	}
	if slices.Sort(out.Topics); job.Failure != "" {
		out.State = adminapi.RestoreFailed
	}
	return out
}

// AddStatus mentions a running restore in the status, whose topics don't exist yet.
func AddStatus(st *fsm.State, s *adminapi.Status) {
	job := st.Restore()
	if !job.Running() {
		return
	}
	s.Backup = strings.TrimPrefix(s.Backup+". A restore is running: see vtopctl restore status", ". ")
	if job.Waiting != "" {
		s.Problems = append(s.Problems, adminapi.Problem{Kind: kind.RestoreWaiting, Subject: "store " + job.Store,
			Message: "the restore waits: " + job.Waiting,
			Hint:    "it continues once that is resolved; vtopctl restore cancel ends it"})
	}
}
