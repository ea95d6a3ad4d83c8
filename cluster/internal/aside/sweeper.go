package aside

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/verify"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/wait"
)

const (
	// busyPause is the time between two rounds while an item waits for its deletion, and idlePause otherwise. Each item
	// adds itemPause, which bounds the share of time in which a node lists files.
	busyPause, idlePause, itemPause = time.Second, 10 * time.Second, time.Millisecond
	// gatherPause follows a new note. The store writes it before it moves the directory, and moves often come in groups.
	gatherPause = 200 * time.Millisecond
	// readTime is how long a round begins to read further items. The others stay Unchecked until the next one.
	readTime = 5 * time.Second
	// pruneWait is how long a prune begins further rounds while voters verify their records.
	pruneWait = 5 * time.Second
)

// Config configures a Sweeper. All fields but History are required.
type Config struct {
	Self  vtop.NodeName
	Store *storage.Store
	State func() *fsm.State
	// Ready reports whether the node has caught up with the metadata.
	Ready   func() bool
	LogEnds verify.Call
	History History
	Log     hclog.Logger
}

// History is what a node knows about records that the metadata has forgotten. Both functions are optional.
type History struct {
	// OldCopy reports whether this process has started on a disk that counts as an old copy.
	OldCopy func() bool
	// WasCommitted reports whether the node has proof that the record at an offset of a log was committed.
	WasCommitted func(r vtop.Range, at vtop.Offset, runs []vtop.EpochRun) bool
}

// Sweeper lists and deletes what one node has set aside. It is safe for concurrent use.
type Sweeper struct {
	cfg   Config
	disk  disk
	asker *verify.Asker
	// last has the items that the last round has left.
	last atomic.Pointer[[]Report]

	// turn has a value during a round, and guards known: the items of the last round by path.
	turn  chan struct{}
	known map[string]*item

	stopped context.Context
	stop    context.CancelFunc
	done    chan struct{}
}

// Start begins the periodic rounds.
func Start(cfg Config) *Sweeper {
	s := newSweeper(cfg)
	go s.run()
	return s
}

func newSweeper(cfg Config) *Sweeper {
	if cfg.History.OldCopy == nil {
		cfg.History.OldCopy = func() bool { return false }
	}
	if cfg.History.WasCommitted == nil {
		cfg.History.WasCommitted = func(vtop.Range, vtop.Offset, []vtop.EpochRun) bool { return false }
	}
	s := &Sweeper{cfg: cfg, asker: verify.NewAsker(cfg.LogEnds), turn: make(chan struct{}, 1), done: make(chan struct{})}
	s.disk.fs, s.disk.store, s.disk.notes = cfg.Store.Aside()
	s.disk.replicaIn = cfg.Store.ReplicaIn
	s.stopped, s.stop = context.WithCancel(context.Background())
	s.last.Store(new([]Report))
	return s
}

// Close ends the running round. Afterwards, nothing is deleted.
func (s *Sweeper) Close() {
	s.stop()
	<-s.done
	s.turn <- struct{}{}
	<-s.turn
}

func (s *Sweeper) run() {
	defer close(s.done)
	for !s.cfg.Ready() {
		if wait.Sleep(s.stopped, gatherPause) != nil {
			return
		}
	}
	for {
		reports, err := s.round(s.stopped, automatic)
		if err != nil && s.stopped.Err() == nil {
			s.cfg.Log.Warn("cannot list what was set aside", "error", err)
		}
		pause := idlePause
		if slices.ContainsFunc(reports, Report.pending) {
			pause = busyPause
		}
		s.disk.notes.Written().WaitAtMost(s.stopped, pause)
		if wait.Sleep(s.stopped, gatherPause+itemPause*time.Duration(len(s.Last()))) != nil {
			return
		}
	}
}

// pending reports whether a later round will probably have work with the item.
func (r Report) pending() bool { return r.Fate == Unchecked || r.Automatic && r.Fate != Stays }

// Last returns the items that the last round has left. It does no I/O. The caller must not change the result.
func (s *Sweeper) Last() []Report { return *s.last.Load() }

// Check describes all items, and deletes none. The node must have caught up with the metadata.
func (s *Sweeper) Check(ctx context.Context) ([]Report, error) {
	return s.round(ctx, func(*item) bool { return false })
}

// Prune is Check, but deletes all that may go. If the voters of an item take long to verify their records, the node
// deletes it when they have finished.
func (s *Sweeper) Prune(ctx context.Context) ([]Report, error) {
	var deleted []Report
	for began := time.Now(); ; {
		reports, err := s.round(ctx, func(*item) bool { return true })
		if err != nil {
			return nil, err
		}
		reports = slices.DeleteFunc(reports, func(r Report) bool { // a part of it was deleted in an earlier round
			return slices.ContainsFunc(deleted, func(d Report) bool { return d.Path == r.Path })
		})
		if !slices.ContainsFunc(reports, func(r Report) bool { return r.verifying }) || time.Since(began) > pruneWait ||
			wait.Sleep(ctx, gatherPause) != nil {
			return append(deleted, reports...), nil
		}
		deleted = append(deleted, slices.DeleteFunc(reports, func(r Report) bool { return !r.Deleted })...)
	}
}

// automatic reports whether the node deletes an item without being asked. A crash during a deletion can leave an empty
// directory without its note.
func automatic(it *item) bool {
	return it.note.Automatic || it.pruned || it.hasSegments() && len(it.files) == 0
}

// round judges all items, and deletes the due ones that may go.
func (s *Sweeper) round(ctx context.Context, due func(*item) bool) ([]Report, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.stopped, cancel)()
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return nil, fmt.Errorf("wait for the running check of what was set aside: %w", context.Cause(ctx))
	}
	if s.stopped.Err() != nil {
		return nil, vtop.ErrClosed
	}
	items, err := s.disk.find()
	if err != nil {
		return nil, err
	}
	s.readNew(ctx, items)
	var all, left []Report
	for i, v := range s.judgeAll(ctx, items, due) {
		r := s.act(ctx, items[i], v, due(items[i]))
		if all = append(all, r); !r.Deleted {
			left = append(left, r)
		} else if r.Deletable < r.Bytes {
			r.Bytes, r.Deletable, r.Fate, r.Reason, r.Deleted = r.Bytes-r.Deletable, 0, Stays, v.keepReason, false
			left = append(left, r)
		}
	}
	s.last.Store(&left)
	return all, nil
}

// readNew gives each item its content, from the last round if its files are unchanged. The automatic items come first,
// so that a large heap from earlier releases does not delay a move.
func (s *Sweeper) readNew(ctx context.Context, items []*item) {
	before, began, state := s.known, time.Now(), s.cfg.State()
	s.known = make(map[string]*item, len(items))
	for _, first := range []bool{true, false} {
		for _, it := range items {
			if it.note.Automatic != first || !it.hasSegments() || it.failure != nil || deleted(state, it.rng) {
				continue
			}
			s.known[it.path] = it
			if old := before[it.path]; old != nil && old.content != nil && slices.Equal(old.files, it.files) {
				it.content, it.pruned = old.content, old.pruned
			} else if time.Since(began) < readTime && ctx.Err() == nil {
				if content, err := s.disk.read(ctx, it); err == nil {
					it.content = content
				} else if ctx.Err() == nil {
					it.failure = err
				}
			}
		}
	}
}

// judgeAll returns the verdicts in the order of the items. It asks each voter about all of them together.
func (s *Sweeper) judgeAll(ctx context.Context, items []*item, due func(*item) bool) []verdict {
	f := facts{self: s.cfg.Self, state: s.cfg.State(), wasCommitted: s.cfg.History.WasCommitted}
	verdicts, claims := make([]verdict, len(items)), map[vtop.Range]claim{}
	goes := func(it *item) bool { return due(it) || automatic(it) }
	for i, it := range items {
		if it.note.Inherited && !it.note.OldCopy && s.cfg.History.OldCopy() {
			it.note.OldCopy = true
			s.rewriteNote(it)
		}
		f.compare = func(seg *segment, rg *fsm.Range) likeness { return s.compare(ctx, it.path, seg, rg) }
		if verdicts[i] = f.judge(it); verdicts[i].need > 0 {
			c, need := claims[it.rng], verdicts[i].need
			if c.rg, _ = f.state.Range(it.rng); goes(it) && (c.due == 0 || need < c.due) {
				c.due = need
			}
			claims[it.rng] = c
		}
	}
	found := s.askVoters(ctx, claims)
	for i, it := range items {
		if verdicts[i].need > 0 {
			verdicts[i] = confirm(claims[it.rng].rg, found[it.rng], verdicts[i], goes(it))
		}
		it.pruned = goes(it) && (verdicts[i].verifying || it.pruned && verdicts[i].fate == MayGo)
	}
	return verdicts
}

func (s *Sweeper) rewriteNote(it *item) {
	if err := s.disk.notes.Write(it.name, it.note); err != nil {
		s.cfg.Log.Warn("failed to record why a directory stays", "directory", it.path, "error", err)
	}
}

// act carries out a verdict.
func (s *Sweeper) act(ctx context.Context, it *item, v verdict, due bool) Report {
	r := Report{Path: it.path, Range: it.rng, Cause: it.cause, Detail: it.note.Cause, Bytes: sizeOf(it.files),
		Fate: v.fate, Reason: v.reason, Automatic: it.note.Automatic || it.pruned, verifying: v.verifying}
	files := it.deletable(v)
	if v.fate == MayGo && len(v.keep) > 0 {
		r.Reason += "; a part stays, because " + v.keepReason
		if len(files) == 0 {
			r.Fate, r.Reason = Stays, v.keepReason
		}
	}
	if r.Fate == MayGo {
		if r.Deletable = sizeOf(files); !due {
			return r
		}
		if err := s.disk.remove(ctx, it, files); err != nil {
			if r.Failure = err.Error(); ctx.Err() == nil {
				s.cfg.Log.Warn("failed to delete what was set aside", "path", it.path, "error", err)
			}
			return r
		}
		r.Deleted = true
		s.cfg.Log.Info("deleted what was set aside", "path", it.path, "bytes", r.Deletable, "reason", r.Reason)
		if len(v.keep) == 0 {
			return r
		}
	}
	s.keep(it, v)
	return r
}

// keep makes sure that the note of an item that stays will still say the same after a restart.
func (s *Sweeper) keep(it *item, v verdict) {
	if v.lasting && it.note.Automatic {
		if it.note.Kept = v.reason; v.fate == MayGo {
			it.note.Kept = v.keepReason
		}
		s.cfg.Log.Warn("keeping what was set aside", "path", it.path, "reason", it.note.Kept)
		s.rewriteNote(it)
	} else if err := s.disk.notes.Save(it.name); err != nil {
		s.cfg.Log.Debug("failed to record why a directory was set aside", "directory", it.path, "error", err)
	}
}

func sizeOf(files []file) (bytes int64) {
	for _, f := range files {
		bytes += f.bytes
	}
	return bytes
}
