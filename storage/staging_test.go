package storage

import (
	"bytes"
	"context"
	"errors"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/staging"
	"github.com/vtop-log/vtop/storage/vfs"
)

func mustStage(t testing.TB, s *Store) *staging.Area {
	t.Helper()
	g, err := s.Stage(testRange(0))
	ok(t, err)
	return g
}

// begin calls Begin for a segment and returns its data and manifest.
func (ld *leader) begin(t testing.TB, g *staging.Area, w staging.Ref) ([]byte, *manifest.Manifest) {
	t.Helper()
	encoded, err := ld.s.ReadManifest(testRange(0), w.Base, w.Root)
	ok(t, err)
	m, err := g.Begin(w.Base, w.Root, encoded)
	ok(t, err)
	data, err := readSealed(ld.s, w)
	ok(t, err)
	return data, m
}

func chunkOf(m *manifest.Manifest, data []byte, i int) []byte {
	pos, length := m.ChunkRange(i)
	return data[pos : pos+int64(length)]
}

// A partial segment resumes after a clean close or a power cut. The data on disk is verified again, and only invalid
// chunks are requested. A staging area never appears as a replica (G2, I11).
func TestStaging_Resumes(t *testing.T) {
	ld := bigLeader(t, 9)
	w := ld.all[0]
	fsys, s := newDiskStore(t, 2)
	g := mustStage(t, s)
	data, m := ld.begin(t, g, w)
	missing, err := g.Missing(w.Base)
	ok(t, err)
	if len(missing) != len(m.Chunks) || len(m.Chunks) < 3 {
		t.Fatalf("missing %v of %d", missing, len(m.Chunks))
	}
	ok(t, g.WriteChunk(w.Base, 1, chunkOf(m, data, 1)))
	ok(t, g.WriteChunk(w.Base, 1, chunkOf(m, data, 1)))
	wantErr(t, g.Finish(w.Base), vtop.ErrNotReady)
	if again := mustStage(t, s); again != g {
		t.Fatal("Stage returned a second area for the same range")
	}
	kept := fsys.CrashClone(newRand(1), vfs.KeepAll())
	none := fsys.CrashClone(newRand(1), vfs.KeepNone())
	g.Close()
	wantErr(t, g.WriteChunk(w.Base, 2, chunkOf(m, data, 2)), vtop.ErrClosed)
	_, err = g.Missing(w.Base)
	wantErr(t, err, vtop.ErrClosed)
	for name, fsys := range map[string]*vfs.CrashFS{"closed": fsys, "kept": kept, "lost": none} {
		if name == "closed" {
			ok(t, s.Close())
		}
		s := openStore(t, fsys)
		if len(s.List()) != 0 || s.Get(testRange(0)) != nil {
			t.Fatalf("I11: a staging area is listed as a replica: %+v", s.List())
		}
		wantErr(t, s.Promise([]Promise{{testRange(0), 5, 1}})[0], vtop.ErrUnknownRange)
		if ranges := s.stagedRanges(); len(ranges) != 1 || len(s.stagings.areas) != 0 || s.stagedFile(layout.ReplicaFile) ||
			!s.stagedFile(layout.FileName(0, layout.Part)) {
			t.Fatalf("%s: want one closed, uncommitted area with a partial segment; areas: %v", name, ranges)
		}
		g := mustStage(t, s)
		_, err := g.Missing(w.Base)
		wantErr(t, err, vtop.ErrNotReady)
		ld.begin(t, g, w)
		missing, err := g.Missing(w.Base)
		ok(t, err)
		if want := map[string]int{"closed": 2, "kept": 2, "lost": 3}[name]; len(missing) != want {
			t.Fatalf("%s: missing %v, want %d", name, missing, want)
		}
		for _, i := range missing {
			ok(t, g.WriteChunk(w.Base, i, chunkOf(m, data, i)))
		}
		ok(t, g.Finish(w.Base))
		ok(t, g.Finish(w.Base))
		after := fsys.CrashClone(newRand(3), vfs.KeepNone())
		segs := mustStage(t, openStore(t, after)).Segments()
		if len(segs) != 1 || !segs[0].Complete || segs[0].Root != w.Root || segs[0].Have != w.Bytes {
			t.Fatalf("%s: %+v", name, segs)
		}
		got, err := vfs.ReadFile(after, filepath.Join(stagingPath, layout.FileName(w.Base, layout.Log)), 1<<30)
		if err != nil || !bytes.Equal(got, data) {
			t.Fatalf("%s: the staged data differs: %v", name, err)
		}
	}
}

// A corrupt chunk or manifest is rejected with vtop.ErrDamaged before anything is written.
func TestStaging_RefusesWhatDoesNotVerify(t *testing.T) {
	ld := bigLeader(t, 9)
	w := ld.all[0]
	s := openStore(t, vfs.NewCrashFS(2))
	g := mustStage(t, s)
	encoded, err := ld.s.ReadManifest(testRange(0), w.Base, w.Root)
	ok(t, err)
	for name, begin := range map[string]func() error{
		"another root": func() error { _, err := g.Begin(w.Base, [32]byte{1}, encoded); return err },
		"another base": func() error { _, err := g.Begin(w.Base+1, w.Root, encoded); return err },
		"cut short":    func() error { _, err := g.Begin(w.Base, w.Root, encoded[:len(encoded)-1]); return err },
		"flipped":      func() error { _, err := g.Begin(w.Base, w.Root, flip(60)(bytes.Clone(encoded))); return err },
	} {
		if err := begin(); !errors.Is(err, vtop.ErrDamaged) {
			t.Fatalf("%s: %v", name, err)
		}
	}
	wantErr(t, g.WriteChunk(w.Base, 0, nil), vtop.ErrNotReady)
	data, m := ld.begin(t, g, w)
	for name, write := range map[string]func() error{
		"flipped":       func() error { return g.WriteChunk(w.Base, 0, flip(7)(bytes.Clone(chunkOf(m, data, 0)))) },
		"another chunk": func() error { return g.WriteChunk(w.Base, 0, chunkOf(m, data, 1)) },
		"cut short":     func() error { return g.WriteChunk(w.Base, 0, chunkOf(m, data, 0)[1:]) },
		"no chunk":      func() error { return g.WriteChunk(w.Base, 99, chunkOf(m, data, 0)) },
		"below 0":       func() error { return g.WriteChunk(w.Base, -1, chunkOf(m, data, 0)) },
	} {
		if err := write(); !errors.Is(err, vtop.ErrDamaged) {
			t.Fatalf("%s: %v", name, err)
		}
	}
	if segs := g.Segments(); segs[0].Have != 0 {
		t.Fatalf("%+v", segs)
	}
	got, err := vfs.ReadFile(s.fs, filepath.Join(stagingPath, layout.FileName(w.Base, layout.Part)), 1<<30)
	if err != nil || len(got) != 0 {
		t.Fatalf("%d bytes were written: %v", len(got), err)
	}
}

// Staging a segment with a different root replaces the previous one, whether complete or partial.
func TestStaging_AnotherRootReplaces(t *testing.T) {
	ld := newLeader(t, 100)
	for _, half := range []bool{true, false} {
		s := openStore(t, vfs.NewCrashFS(2))
		g := mustStage(t, s)
		w := ld.all[0]
		if half {
			ld.begin(t, g, w)
		} else {
			ok(t, ld.transfer(g, w))
		}
		// a second log whose first segment has different batches
		fresh := vfs.NewCrashFS(4)
		fs, fl := newLogOn(t, fresh)
		for i := range 100 {
			mustLead(t, fl, 1, plainBatch(1, 60, uint64(i)))
		}
		other := &leader{fs: fresh, s: fs, l: fl}
		other.seal(t)
		ok(t, other.transfer(g, other.all[0]))
		segs := g.Segments()
		if len(segs) != 1 || !segs[0].Complete || segs[0].Root != other.all[0].Root {
			t.Fatalf("%+v", segs)
		}
		ok(t, g.Drop(0))
		if names, _ := s.fs.ReadDir(stagingPath); len(names) != 1 || len(g.Segments()) != 0 {
			t.Fatalf("left: %v", names)
		}
	}
}

// After a failed sync, the segment is dropped and starts over. A full disk is reported as such, and the transfer can
// resume later.
func TestStaging_FailingDisk(t *testing.T) {
	ld := bigLeader(t, 9)
	w := ld.all[0]
	fsys, s := newDiskStore(t, 2)
	g := mustStage(t, s)
	data, m := ld.begin(t, g, w)
	fsys.SetHook(vfs.FailOnce(vfs.On(vfs.OpWrite, "*.part"), syscall.ENOSPC))
	wantErr(t, g.WriteChunk(w.Base, 0, chunkOf(m, data, 0)), vtop.ErrNoSpace)
	fsys.SetHook(vfs.FailOnce(vfs.On(vfs.OpSync, "*.part"), syscall.EIO))
	for i := range m.Chunks {
		ok(t, g.WriteChunk(w.Base, i, chunkOf(m, data, i)))
	}
	wantErr(t, g.Finish(w.Base), vtop.ErrStorage)
	if len(g.Segments()) != 0 {
		t.Fatalf("%+v", g.Segments())
	}
	wantErr(t, g.Finish(w.Base), vtop.ErrNotReady)
	ok(t, ld.transfer(g, w))

	fsys.SetCapacity(3 << 20)
	ok(t, s.Tick())
	next := ld.all[1]
	encoded, err := ld.s.ReadManifest(testRange(0), next.Base, next.Root)
	ok(t, err)
	_, err = g.Begin(next.Base, next.Root, encoded)
	wantErr(t, err, vtop.ErrNoSpace)
	fsys.SetCapacity(1 << 40)
	ok(t, s.Tick())
	ok(t, ld.transfer(g, next))
}

// The number of partly received segments is limited (I13).
func TestStaging_Bounded(t *testing.T) {
	ld := newLeader(t, 200)
	s := openStore(t, vfs.NewCrashFS(2), func(o *Options) { o.StageFiles = 2 })
	g := mustStage(t, s)
	ld.begin(t, g, ld.all[0])
	ld.begin(t, g, ld.all[0])
	ld.begin(t, g, ld.all[1])
	encoded, err := ld.s.ReadManifest(testRange(0), ld.all[2].Base, ld.all[2].Root)
	ok(t, err)
	_, err = g.Begin(ld.all[2].Base, ld.all[2].Root, encoded)
	wantErr(t, err, vtop.ErrOverloaded)
	ok(t, ld.transfer(g, ld.all[0]))
	ok(t, ld.transfer(g, ld.all[2]))
}

// Removing an area takes time. A repair of another range may start meanwhile, and must keep its area.
func TestStaging_SweepKeepsTheAreaOfANewRepair(t *testing.T) {
	s := openStore(t, vfs.NewCrashFS(2))
	mustStage(t, s)
	_, err := s.Stage(testRange(1))
	ok(t, err)
	startsAfterFirstRemoval := func(vtop.Range) bool { return len(s.stagedRanges()) == 1 }
	removed, err := s.SweepStaging(startsAfterFirstRemoval)
	ok(t, err)
	if len(removed) != 1 {
		t.Fatalf("removed the areas of %v, want only the first", removed)
	}
}

// SweepStaging removes only the areas that no repair needs. An area without a valid marker for this cluster and range
// is discarded.
func TestStaging_Sweep(t *testing.T) {
	ld := newLeader(t, 100)
	fsys, s := newDiskStore(t, 2)
	g := mustStage(t, s)
	ok(t, ld.transfer(g, ld.all[0]))
	_, err := s.Stage(testRange(1))
	ok(t, err)
	removed, err := s.SweepStaging(func(r vtop.Range) bool { return r == testRange(0) })
	ok(t, err)
	if len(removed) != 1 || removed[0] != testRange(1) || len(s.stagedRanges()) != 1 {
		t.Fatalf("%v, %+v", removed, s.stagedRanges())
	}
	discardStagings(t, s)
	_, err = g.Begin(0, ld.all[0].Root, nil)
	if err == nil {
		t.Fatal("a removed staging area is still usable")
	}
	after := fsys.CrashClone(newRand(1), vfs.KeepNone())
	if infos := openStore(t, after).stagedRanges(); len(infos) != 0 {
		t.Fatalf("a removed staging area reappeared: %+v", infos)
	}
	g = mustStage(t, s)
	ok(t, ld.transfer(g, ld.all[0]))
	ok(t, s.Close())
	edit(t, fsys, filepath.Join(stagingPath, layout.StageFile), flip(20))
	s = openStore(t, fsys)
	if segs := mustStage(t, s).Segments(); len(segs) != 0 {
		t.Fatalf("a staging area with a corrupt marker was kept: %+v", segs)
	}
	ok(t, ld.transfer(mustStage(t, s), ld.all[0]))
	ok(t, s.SetCluster(vtop.UUID{7}))
	mustStage(t, s).Close()
	if segs := mustStage(t, s).Segments(); len(segs) != 0 {
		t.Fatalf("a staging area of another cluster was kept: %+v", segs)
	}
	discardStagings(t, s)
	if infos := s.stagedRanges(); len(infos) != 0 {
		t.Fatalf("%+v", infos)
	}
}

// TakeLocal reuses verified segments from a lost or set-aside replica. It skips segments that are corrupt or have the
// wrong size or root, and leaves the old directories unchanged.
func TestStaging_TakeLocal(t *testing.T) {
	for _, where := range []string{"lost", "aside", "aside without manifests"} {
		t.Run(where, func(t *testing.T) {
			ld := newLeader(t, 250)
			fsys, s := newDiskStore(t, 2)
			l := ld.follower(t, s, 3, 4)
			if where == "aside without manifests" {
				ok(t, fsys.Remove(l.path(ld.all[0].Base, layout.Manifest)))
			}
			flipInPlace(t, fsys, l.path(ld.all[1].Base, layout.Log), 100)
			edit(t, fsys, l.path(ld.all[2].Base, layout.Log), func(b []byte) []byte { return b[:len(b)-1] })
			ok(t, l.Lose("test"))
			if where != "lost" {
				ok(t, s.SetAside(testRange(0), "test"))
			}
			old := listing(t, fsys, testDir+"/aside") + listing(t, fsys, testDir+"/ranges")
			g := mustStage(t, s)
			taken, err := g.TakeLocal(bg, 0, ld.all)
			ok(t, err)
			if len(taken) != 2 || taken[0] != ld.all[0].Base || taken[1] != ld.all[3].Base {
				t.Fatalf("took %v", taken)
			}
			other := ld.all[0]
			other.Root[0]++
			if wrong, err := g.TakeLocal(bg, 0, []staging.Ref{other}); err != nil || len(wrong) != 0 {
				t.Fatalf("another root: took %v, %v", wrong, err)
			}
			again, err := g.TakeLocal(bg, 0, ld.all[:1])
			if err != nil || len(again) != 1 {
				t.Fatalf("again: %v, %v", again, err)
			}
			if again, err = g.TakeLocal(bg, 0, ld.all[:1]); err != nil || len(again) != 1 { // already staged
				t.Fatalf("again: %v, %v", again, err)
			}
			if now := listing(t, fsys, testDir+"/aside") + listing(t, fsys, testDir+"/ranges"); now != old {
				t.Fatal("the old directory was changed")
			}
			for _, seg := range g.Segments() {
				if !seg.Complete {
					t.Fatalf("%+v", seg)
				}
			}
			for _, w := range ld.all {
				ok(t, ld.transfer(g, w))
			}
			got, err := s.Adopt(testRange(0), 7, ld.adoption(t))
			ok(t, err)
			ok(t, ld.holds(got))
		})
	}
}

// Cancelling TakeLocal leaves no partial files. If hard links are not possible, it copies the data.
func TestStaging_TakeLocalStopsAndCopies(t *testing.T) {
	ld := newLeader(t, 250)
	fsys, s := newDiskStore(t, 2)
	ok(t, ld.follower(t, s, 3, 4).Lose("test"))
	g := mustStage(t, s)
	ctx, cancel := context.WithCancelCause(bg)
	cause := errors.New("the job was cancelled")
	cancel(cause)
	_, err := g.TakeLocal(ctx, 0, ld.all)
	wantErr(t, err, cause)
	if names, _ := fsys.ReadDir(stagingPath); strings.Join(names, " ") != layout.StageFile {
		t.Fatalf("left: %v", names)
	}
	// Close interrupts a slow TakeLocal instead of waiting for it to finish.
	linked := vfs.NewGate(vfs.On(vfs.OpLink, "*"))
	fsys.SetHook(linked.Hook)
	ended := make(chan error)
	go func() {
		_, err := g.TakeLocal(bg, 1, ld.all)
		ended <- err
	}()
	<-linked.Arrived()
	linked.Open()
	g.Close()
	wantErr(t, <-ended, vtop.ErrClosed)
	g = mustStage(t, s)
	fsys.SetHook(vfs.Fail(vfs.On(vfs.OpLink, "*"), syscall.EPERM))
	taken, err := g.TakeLocal(bg, 0, ld.all)
	if err != nil || len(taken) != 4 {
		t.Fatalf("took %v, %v", taken, err)
	}
}

// Writing chunks from several sources, finishing segments and listing the area can run concurrently.
func TestStaging_ConcurrentWriters(t *testing.T) {
	ld := bigLeader(t, 14)
	s := openStore(t, vfs.NewCrashFS(2))
	g := mustStage(t, s)
	done := make(chan error)
	for _, w := range ld.all {
		data, m := ld.begin(t, g, w)
		for range 2 {
			go func() {
				var errs error
				for i := range m.Chunks {
					errs = errors.Join(errs, g.WriteChunk(w.Base, i, chunkOf(m, data, i)))
					g.Segments()
					s.stagedRanges()
				}
				err := g.Finish(w.Base)
				if errors.Is(err, vtop.ErrNotReady) {
					err = nil // the other writer is not done yet
				}
				done <- errors.Join(errs, err)
			}()
		}
	}
	for range 2 * len(ld.all) {
		ok(t, <-done)
	}
	for _, seg := range g.Segments() {
		if !seg.Complete {
			t.Fatalf("%+v", seg)
		}
	}
}

// stagingPath is the directory of the area that mustStage opens.
var stagingPath = layout.StagingPath(testDir, testRange(0))

func discardStagings(t testing.TB, s *Store) {
	t.Helper()
	_, err := s.SweepStaging(func(vtop.Range) bool { return false })
	ok(t, err)
}
