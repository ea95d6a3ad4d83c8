package storage

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"path/filepath"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/producers"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/storage/writejournal"
)

// Survey is a read-only view of a data directory. Taking it does not increment the incarnation or repair anything.
type Survey struct {
	Identity Identity
	Replicas []SurveyedReplica
	lock     io.Closer
}

// SurveyedReplica is one replica as the next Open would find it.
type SurveyedReplica struct {
	ReplicaInfo
	Runs []vtop.EpochRun
	// Producers is the producer state at the log end.
	Producers []producers.Info
}

// startOnce is the remedy for a journal that cannot be read, because only a start can replace it.
const startOnce = "start vtopd once, follow its messages, stop it, and try again"

// TakeSurvey reads the data directory of a stopped node, and holds its lock until Close. vfs.ErrLocked means that the
// node is running. Only the lock file is written.
func TakeSurvey(fsys vfs.FS, dir string, log hclog.Logger) (_ *Survey, err error) {
	lock, err := fsys.Lock(filepath.Join(dir, layout.LockFile))
	if err != nil {
		return nil, err
	}
	out := &Survey{lock: lock}
	defer func() {
		if err != nil {
			err = errors.Join(fmt.Errorf("read data directory %s: %w", dir, err), lock.Close())
		}
	}()
	opt, err := Options{Log: log}.withDefaults()
	if err != nil {
		return nil, err
	}
	view := readOnly{fsys, map[string][]patch{}}
	s := newStore(view, dir, opt)
	id, err := readIdentity(s.fs, dir)
	if err == nil && id.Storage.IsZero() {
		err = errors.New("it is empty: no node has used it")
	}
	if err == nil {
		err = findNewer(s.fs, dir, id)
	}
	if err != nil {
		return nil, err
	}
	out.Identity = id
	// A damaged journal is an error, because the next start would declare every replica lost.
	if s.journal, err = journal.Read(s.fs, dir, id.Storage, s.log); err != nil {
		return nil, fmt.Errorf("%w; %s", err, startOnce)
	}
	blocks, err := writejournal.Read(fsys, dir, id.Storage)
	if err != nil {
		return nil, fmt.Errorf("the write journal may hold acknowledged records: %w; %s", err, startOnce)
	}
	if err := s.surveyReplay(view, blocks); err != nil {
		return nil, err
	}
	out.Replicas, err = s.surveyReplicas()
	return out, err
}

// surveyReplay adds to the view what the next start will add to the segments.
func (s *Store) surveyReplay(view readOnly, blocks []writejournal.Block) error {
	for _, r := range s.salvage.Ranges() {
		fitting, _, err := s.rangeDir(r).salvaged(s.salvage)
		if err != nil {
			return err
		}
		blocks = append(blocks, fitting...)
	}
	for r, blocks := range byRange(blocks) {
		plan, err := s.rangeDir(r).planReplay(blocks)
		if err == nil {
			err = raiseMarks(s.journal, plan)
		}
		if err != nil {
			return err
		}
		maps.Copy(view.patches, plan.files)
	}
	return nil
}

// Close releases the lock.
func (s *Survey) Close() error { return s.lock.Close() }

func (s *Store) surveyReplicas() ([]SurveyedReplica, error) {
	staged, _, err := s.rangesIn(layout.StagingDir)
	if err != nil {
		return nil, err
	}
	for _, r := range staged {
		if meta, err := s.committedAdoption(r); err != nil || meta.replicaID != 0 {
			return nil, errors.Join(fmt.Errorf("the node stopped while adopting replica %d of range %s: "+
				"start vtopd once to finish that, stop it, and try again", meta.replicaID, r), err)
		}
	}
	ranges, _, err := s.rangesIn(layout.RangesDir)
	if err != nil {
		return nil, err
	}
	out := make([]SurveyedReplica, len(ranges))
	parallel.For(len(ranges), openParallel, func(i int) {
		l := s.newLog(ranges[i], 0)
		l.open(trustNothing)
		out[i] = SurveyedReplica{l.Info(), l.Runs(), l.Producers(math.MaxInt)}
	})
	return out, nil
}

// readOnly is a file system that silently discards writes. This works because recovery never reads back its own
// writes. It shows segment files as they will be after the write journal is replayed.
type readOnly struct {
	vfs.FS
	patches map[string][]patch
}

// Open implements vfs.FS.
func (r readOnly) Open(name string) (vfs.File, error) {
	f, err := r.FS.Open(name)
	if err != nil {
		return nil, err
	}
	patched, err := withPatches(f, r.patches[name])
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return patched, nil
}

// Create implements vfs.FS.
func (readOnly) Create(string) (vfs.File, error) { return unwritten{}, nil }

// CreateNew implements vfs.FS.
func (readOnly) CreateNew(string) (vfs.File, error) { return unwritten{}, nil }

// OpenRW implements vfs.FS.
func (r readOnly) OpenRW(name string) (vfs.File, error) {
	f, err := r.Open(name)
	if err != nil {
		return nil, err
	}
	return unwritten{f}, nil
}

// Rename implements vfs.FS.
func (readOnly) Rename(string, string) error { return nil }

// Link implements vfs.FS.
func (readOnly) Link(string, string) error { return nil }

// Remove implements vfs.FS.
func (readOnly) Remove(string) error { return nil }

// RemoveAll implements vfs.FS.
func (readOnly) RemoveAll(string) error { return nil }

// MkdirAll implements vfs.FS.
func (readOnly) MkdirAll(string) error { return nil }

// SyncDir implements vfs.FS.
func (readOnly) SyncDir(string) error { return nil }

// unwritten is a file that discards writes. File is nil for a newly created file, which can only be written, synced
// and closed.
type unwritten struct{ vfs.File }

// WriteAt implements vfs.File.
func (unwritten) WriteAt(b []byte, _ int64) (int, error) { return len(b), nil }

// Truncate implements vfs.File.
func (unwritten) Truncate(int64) error { return nil }

// Sync implements vfs.File.
func (unwritten) Sync() error { return nil }

// SyncData implements vfs.File.
func (unwritten) SyncData() error { return nil }

// WriteOut implements vfs.File.
func (unwritten) WriteOut() error { return nil }

// Close implements vfs.File.
func (u unwritten) Close() error {
	if u.File == nil {
		return nil
	}
	return u.File.Close()
}
