package storage

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

// tree returns the names and contents of all files below a directory, except the lock file.
func tree(t testing.TB, fsys vfs.FS, dir string) string {
	t.Helper()
	names, err := fsys.ReadDir(dir)
	ok(t, err)
	var out strings.Builder
	for _, name := range names {
		path := filepath.Join(dir, name)
		info, err := fsys.Stat(path)
		ok(t, err)
		if info.IsDir {
			fmt.Fprintf(&out, "%s/\n%s", path, tree(t, fsys, path))
		} else if name != layout.LockFile {
			data, err := vfs.ReadFile(fsys, path, 1<<30)
			ok(t, err)
			fmt.Fprintf(&out, "%s %x\n", path, data)
		}
	}
	return out.String()
}

// written returns a file's length without the preallocated zeros.
func written(b []byte) int { return len(bytes.TrimRight(b, "\x00")) }

// Each small file that is read at startup is damaged in several ways or removed. The store must never mistake that
// for a new directory (E7, I10).
func TestStart_SmallFiles(t *testing.T) {
	ld := newLeader(t, 250)
	first, second := ld.all[0], ld.all[1]
	replica := filepath.Join(layout.RangesDir, layout.DirName(testRange(0)))
	stage := filepath.Join(layout.StagingDir, layout.DirName(testRange(0)))
	for _, file := range []struct {
		name string
		// refused means that Open fails and changes nothing. Otherwise the replica ends up in state if the file is
		// damaged, and in missing if it is removed.
		refused        bool
		state, missing State
		// reason must appear in the error or in the replica's reason.
		reason string
	}{
		{layout.IdentityFile, true, 0, 0, filepath.Join(testDir, layout.IdentityFile)},
		{journal.FileName, false, StateLost, StateLost, "the journal is damaged"},
		{filepath.Join(replica, layout.ReplicaFile), false, StateLost, StateLost,
			filepath.Join(testDir, replica, layout.ReplicaFile)},
		// sealed again
		{filepath.Join(replica, layout.FileName(first.Base, layout.Manifest)), false, StateHoles, StateHoles, "segment 92"},
		{filepath.Join(replica, layout.FileName(first.Base, layout.Index)), false, StateHoles, StateHoles, "segment 92"},
		{filepath.Join(replica, layout.FileName(first.End, layout.Producers)), false, StateHoles, StateHoles, "segment 92"},
		// until the next scrub
		{filepath.Join(replica, layout.FileName(92, layout.Hole)), false, StateHoles, StateHealthy, "cannot be read"},
		{filepath.Join(stage, layout.StageFile), false, StateHoles, StateHoles, "segment 92"},
		{filepath.Join(stage, layout.FileName(second.Base, layout.Want)), false, StateHoles, StateHoles, "segment 92"},
	} {
		for what, change := range map[string]func([]byte) []byte{
			"emptied": func([]byte) []byte { return nil },
			"halved":  func(b []byte) []byte { return b[:written(b)/2] },
			"zeroed":  func(b []byte) []byte { clear(b); return b },
			"flipped": func(b []byte) []byte { b[written(b)/2] ^= 0x10; return b },
			"missing": nil,
		} {
			t.Run(filepath.Base(file.name)+" "+what, func(t *testing.T) {
				fsys, s, l := sealedFollower(t, 2, ld)
				flipInPlace(t, fsys, l.path(92, layout.Log), 70)
				wantErr(t, l.VerifySegment(bg, 92), vtop.ErrDamaged)
				ld.begin(t, mustStage(t, s), second)
				ok(t, s.Close())
				if path := filepath.Join(testDir, file.name); change == nil {
					ok(t, fsys.Remove(path))
				} else {
					edit(t, fsys, path, change)
				}
				before := tree(t, fsys, testDir)
				s, err := tryOpen(fsys)
				if file.refused {
					if !errors.Is(err, ErrBadDirectory) || !strings.Contains(err.Error(), file.reason) ||
						!strings.Contains(err.Error(), "start it again") {
						t.Fatalf("opened with %v", err)
					}
					if tree(t, fsys, testDir) != before {
						t.Fatal("the directory was changed")
					}
					return
				}
				ok(t, err)
				defer s.Close()
				want := file.state
				if change == nil {
					want = file.missing
				}
				info := s.List()[0]
				if info.State != want || want != StateHealthy && !strings.Contains(info.Reason, file.reason) {
					t.Fatalf("%s: %s, want %s with %q", info.State, info.Reason, want, file.reason)
				}
				if want != StateLost {
					ok(t, ld.transfer(mustStage(t, s), second)) // the repair resumes or restarts
				}
			})
		}
	}
}

// After a power cut during the first start, the directory still counts as new. A used directory that was partly
// emptied does not.
func TestStart_NewDirectory(t *testing.T) {
	fsys := vfs.NewCrashFS(1)
	rng := newRand(1)
	var failed error
	fsys.SetHook(func(op vfs.Op) error {
		if failed == nil && op.Kind.Changes() {
			s, err := tryOpen(fsys.CrashClone(rng, vfs.AnyPolicy(rng)))
			if failed = err; err == nil {
				_, failed = s.Create(testRange(0), 1, 0)
				failed = errors.Join(failed, s.Close())
			}
			if failed != nil {
				failed = fmt.Errorf("power cut before %v: %w", op, failed)
			}
		}
		return nil
	})
	s, _ := newLogOn(t, fsys)
	fsys.SetHook(nil)
	ok(t, failed)
	ok(t, s.Close())
	for _, left := range [][]string{{journal.FileName}, {layout.RangesDir}, {journal.FileName, layout.RangesDir}, nil} {
		clone := fsys.KillClone()
		for _, name := range []string{layout.IdentityFile, journal.FileName, layout.RangesDir} {
			if !slices.Contains(left, name) {
				ok(t, clone.RemoveAll(filepath.Join(testDir, name)))
			}
		}
		s, err := tryOpen(clone)
		if len(left) > 0 {
			wantErr(t, err, ErrBadDirectory)
			continue
		}
		ok(t, err)
		if id := s.Identity(); id.Incarnation != 1 || len(s.List()) != 0 {
			t.Errorf("an empty directory opens as %+v with %+v", id, s.List())
		}
		ok(t, s.Close())
	}
}

// The start that finds the journal damaged may crash at any point. The next start must still know that promises may
// have been lost (I6, I10).
func TestStart_CrashAfterFindingTheJournalDamaged(t *testing.T) {
	fsys, rng := vfs.NewCrashFS(1), newRand(1)
	s, _ := newLogOn(t, fsys)
	ok(t, s.Promise([]Promise{{testRange(0), 1, 3}})[0])
	ok(t, s.Close())
	ok(t, vfs.WriteFileAtomic(fsys, filepath.Join(testDir, journal.FileName), nil))

	crashed := map[string]*vfs.CrashFS{}
	fsys.SetHook(func(op vfs.Op) error {
		if op.Kind.Changes() {
			crashed["kill before "+op.String()] = fsys.KillClone()
			crashed["power cut before "+op.String()] = fsys.CrashClone(rng, vfs.AnyPolicy(rng))
		}
		return nil
	})
	openStore(t, fsys)
	fsys.SetHook(nil)
	crashed["power cut after the start"] = fsys.CrashClone(rng, vfs.KeepNone())
	for when, disk := range crashed {
		if l := openStore(t, disk).Get(testRange(0)); !errors.Is(l.Err(), vtop.ErrReplicaLost) {
			t.Errorf("%s: the replica is not lost (%v), and its promise is %d instead of 3", when, l.Err(), l.Promised())
		}
	}
}
