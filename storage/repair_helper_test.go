package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/producers"
	"github.com/vtop-log/vtop/storage/staging"
	"github.com/vtop-log/vtop/storage/vfs"
)

var bg = context.Background()

// leader is a store with one log, used as the source of repairs.
type leader struct {
	fs *vfs.CrashFS
	s  *Store
	l  *Log
	// all lists every segment ever sealed, and serves as the catalogue.
	all []staging.Ref
}

// newLeader makes a log of n batches of an idempotent producer, with every closed segment sealed.
func newLeader(t testing.TB, n int, change ...func(*Options)) *leader {
	t.Helper()
	fsys := vfs.NewCrashFS(9)
	s, l := newLogOn(t, fsys, change...)
	for i := range n {
		mustLead(t, l, 1+vtop.Epoch(i/40), producerBatch(1, 0, int32(i), 1))
	}
	ld := &leader{fs: fsys, s: s, l: l}
	ld.seal(t)
	return ld
}

// bigLeader creates segments that have several chunks each.
func bigLeader(t testing.TB, n int) *leader {
	t.Helper()
	fsys := vfs.NewCrashFS(9)
	s, l := newLogOn(t, fsys, func(o *Options) {
		o.SegmentBytes, o.LogBufferBytes, o.StoreBufferBytes = 5<<19, 64<<20,
			64<<20
	})
	for i := range n {
		mustLead(t, l, 1, plainBatch(1, 600<<10, uint64(i)))
	}
	ld := &leader{fs: fsys, s: s, l: l}
	ld.seal(t)
	return ld
}

// seal flushes the log and seals all closed segments.
func (ld *leader) seal(t testing.TB) {
	t.Helper()
	settle(t, ld.l)
	for _, seg := range ld.l.Closed() {
		root, size, err := eitherRoot(ld.l, seg.Base)
		ok(t, err)
		ok(t, ld.l.Seal(seg.Base, root))
		ld.all = append(ld.all, staging.Ref{Base: seg.Base, End: seg.End, Bytes: size, Root: root})
	}
}

// eitherRoot gives every other segment of a log a manifest with an index.
func eitherRoot(l *Log, base vtop.Offset) ([32]byte, int64, error) {
	if slices.IndexFunc(l.Segments(), func(s SegmentInfo) bool { return s.Base == base })%2 == 0 {
		return l.IndexedRoot(base)
	}
	return l.Root(base)
}

// settle waits until the flusher has finished everything.
func settle(t testing.TB, l *Log) {
	t.Helper()
	mustFlush(t, l)
	ok(t, l.exclusive.begin(t.Context()))
	l.exclusive.end()
}

func (ld *leader) want(base vtop.Offset) (root [32]byte, known bool) {
	for _, w := range ld.all {
		if w.Base == base {
			return w.Root, true
		}
	}
	return root, false
}

// adoption returns an Adoption of all sealed segments.
func (ld *leader) adoption(t testing.TB) Adoption {
	t.Helper()
	base, producers, err := ld.l.ResetPoint()
	ok(t, err)
	a := Adoption{Base: base, Producers: producers, LogStart: ld.l.Start()}
	for _, w := range ld.all {
		if w.Base >= base {
			a.Segments = append(a.Segments, w)
		}
	}
	return a
}

// follower creates a replica with sealed copies of the leader's first segments and an empty tail.
func (ld *leader) follower(t testing.TB, s *Store, id vtop.ReplicaID, segments int) *Log {
	t.Helper()
	l, err := s.Create(testRange(0), id, 0)
	ok(t, err)
	for _, w := range ld.all[:segments] {
		_, err := l.AppendFollow(9, vtop.FenceFollow, w.Base, mustRead(t, ld.l, w.Base, w.End))
		ok(t, err)
	}
	ok(t, l.CloseAt(l.End()))
	settle(t, l)
	for _, w := range ld.all[:segments] {
		ok(t, l.Seal(w.Base, w.Root))
	}
	return l
}

// transfer copies the missing chunks of one segment into a staging area.
func (ld *leader) transfer(g *staging.Area, w staging.Ref) error {
	encoded, err := ld.s.ReadManifest(testRange(0), w.Base, w.Root)
	if err != nil {
		return err
	}
	m, err := g.Begin(w.Base, w.Root, encoded)
	if err != nil {
		return err
	}
	missing, err := g.Missing(w.Base)
	if err != nil {
		return err
	}
	from, err := ld.s.OpenSealed(testRange(0), w.Base, w.Root)
	if err != nil {
		return err
	}
	defer from.Close()
	for _, i := range missing {
		pos, length := m.ChunkRange(i)
		chunk := make([]byte, length)
		if _, err := from.ReadAt(chunk, pos); err != nil {
			return err
		}
		if err := g.WriteChunk(w.Base, i, chunk); err != nil {
			return err
		}
	}
	return g.Finish(w.Base)
}

// repair acts like a repair runner: it resumes from any state of the store and adopts replica id.
func (ld *leader) repair(s *Store, id vtop.ReplicaID, a Adoption) (*Log, error) {
	g, err := s.Stage(testRange(0))
	if errors.Is(err, vtop.ErrNotReady) {
		return s.Adopt(testRange(0), id, a)
	}
	if err != nil {
		return nil, err
	}
	if l := s.Get(testRange(0)); l != nil && l.ReplicaID() == id {
		return s.Adopt(testRange(0), id, a)
	}
	if _, err := g.TakeLocal(bg, 0, a.Segments); err != nil {
		return nil, err
	}
	for _, w := range a.Segments {
		if err := ld.transfer(g, w); err != nil {
			return nil, err
		}
	}
	return s.Adopt(testRange(0), id, a)
}

// holds compares a replica with the leader from its base to its end: bytes, epochs, producer state.
func (ld *leader) holds(l *Log) error {
	l.mu.Lock()
	base, end, err := l.segs[0].base, l.end, l.checkLocked()
	runs, state := bytesOf(l.runs), l.producers.Encode()
	l.mu.Unlock()
	if err != nil {
		return err
	}
	want, err := readAll(ld.l, max(base, ld.l.Segments()[0].Base), end)
	if err != nil {
		return err
	}
	got, err := readAll(l, max(base, ld.l.Segments()[0].Base), end)
	if err != nil {
		return err
	}
	if !bytes.Equal(got, want) {
		return fmt.Errorf("I9: the data from %d to %d differs", base, end)
	}
	ld.l.mu.Lock()
	kept := ld.l.runs.between(base, end)
	ld.l.mu.Unlock()
	wantRuns := bytesOf(kept)
	if !bytes.Equal(runs, wantRuns) {
		return fmt.Errorf("runs %s, want %s", runs, wantRuns)
	}
	table := producers.New(ld.s.opt.producers())
	for i := vtop.Offset(0); i < end; i++ { // newLeader: batch i is record i
		table.Add(stamped(producerBatch(1, 0, int32(i), 1), i, 1))
	}
	if !bytes.Equal(state, table.Encode()) {
		return fmt.Errorf("D5: the producer state at %d differs", end)
	}
	return nil
}

func bytesOf(runs []vtop.EpochRun) []byte { return []byte(fmt.Sprint(runs)) }

// listing returns the names, sizes and timestamps of all files below a directory.
func listing(t testing.TB, fsys vfs.FS, dir string) string {
	t.Helper()
	names, err := fsys.ReadDir(dir)
	ok(t, err)
	out := ""
	for _, name := range names {
		info, err := fsys.Stat(dir + "/" + name)
		ok(t, err)
		if info.IsDir {
			out += listing(t, fsys, dir+"/"+name)
			continue
		}
		out += fmt.Sprintf("%s/%s %d %s\n", dir, name, info.Size, info.ModTime.Format(time.RFC3339Nano))
	}
	return out
}

// stagedRanges lists the ranges that have a staging area on disk.
func (s *Store) stagedRanges() []vtop.Range {
	ranges, _, _ := s.rangesIn(layout.StagingDir)
	return ranges
}

// stagedFile reports whether the staging area of the first range has a file.
func (s *Store) stagedFile(name string) bool {
	_, err := s.fs.Stat(filepath.Join(layout.StagingPath(s.dir, testRange(0)), name))
	return err == nil
}
