package storage

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/storage/codec"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/storage/writejournal"
)

// everyKind returns a stopped store with every kind of versioned file, and the path of one file of each kind.
func everyKind(t *testing.T) (*vfs.CrashFS, map[string]string) {
	t.Helper()
	ld := newLeader(t, 200, checkpointing)
	ok(t, ld.s.SetCluster(vtop.UUID{2}))
	mustLead(t, ld.l, 9, plainBatch(1, 10, 1))
	mustFlush(t, ld.l)
	_, err := ld.s.Stage(testRange(3))
	ok(t, err)
	sealed, err := vfs.ReadFile(ld.fs, ld.l.path(0, layout.Manifest), manifest.MaxEncodedSize)
	ok(t, err)
	ok(t, ld.s.Close())
	staging := layout.StagingPath(testDir, testRange(3))
	ok(t, vfs.WriteFileAtomic(ld.fs, filepath.Join(staging, layout.FileName(0, layout.Want)), sealed))
	ok(t, vfs.WriteFileAtomic(ld.fs, ld.l.path(0, layout.Hole), codec.Encode(magicHole, []byte("a test"))))
	ok(t, ld.l.writeSnapshot(0, nil))
	paths := map[string]string{}
	for _, name := range []string{layout.IdentityFile, journal.FileName, writejournal.StateFile} {
		paths[name] = filepath.Join(testDir, name)
	}
	for line := range strings.Lines(listing(t, ld.fs, testDir)) {
		path, _, _ := strings.Cut(line, " ")
		if _, versioned := fileKinds[kindOf(path)]; versioned {
			paths[kindOf(path)] = path
		}
	}
	if len(paths) != len(fileKinds)+3 {
		t.Fatalf("the store lacks a kind of file: it has %v", paths)
	}
	return ld.fs, paths
}

// setVersion rewrites a file as a newer build would, with the right checksum.
func setVersion(t *testing.T, fsys vfs.FS, path string, version uint32) {
	t.Helper()
	data, err := vfs.ReadFile(fsys, path, codec.MaxFile)
	ok(t, err)
	end := len(data) - 4
	if filepath.Base(path) == journal.FileName {
		end = 36
	}
	binary.BigEndian.PutUint32(data[8:], version)
	binary.BigEndian.PutUint32(data[end:], codec.Checksum(data[:end]))
	ok(t, vfs.WriteFileAtomic(fsys, path, data))
}

func wantNewer(t *testing.T, fsys vfs.FS, says ...string) {
	t.Helper()
	before := listing(t, fsys, testDir)
	_, errOpen := tryOpen(fsys)
	_, errSurvey := TakeSurvey(fsys, testDir, nil)
	_, errCheck := CheckFiles(fsys, testDir)
	for _, err := range []error{errOpen, errSurvey, errCheck} {
		if !errors.Is(err, feature.ErrNewer) || !errors.Is(err, ErrBadDirectory) || errors.Is(err, vtop.ErrDamaged) ||
			slices.ContainsFunc(says, func(s string) bool { return !strings.Contains(err.Error(), s) }) {
			t.Errorf("got %v, want a refusal that says %q", err, says)
		}
	}
	if after := listing(t, fsys, testDir); after != before {
		t.Errorf("the directory has changed from\n%s\nto\n%s", before, after)
	}
}

func TestOpen_RefusesEveryNewerFileAndChangesNothing(t *testing.T) {
	_, kinds := everyKind(t)
	for kind := range kinds {
		t.Run(kind, func(t *testing.T) {
			fsys, paths := everyKind(t)
			setVersion(t, fsys, paths[kind], 9)
			wantNewer(t, fsys, paths[kind]+" needs a newer vtopd", "format version 9", "reads up to")
		})
	}
}

func TestOpen_RefusesANewerJournalEntry(t *testing.T) {
	fsys, paths := everyKind(t)
	data, err := vfs.ReadFile(fsys, paths[journal.FileName], codec.MaxFile)
	ok(t, err)
	frame := data[40:] // docs/internals/format.md has the layout
	body := frame[12:][:binary.BigEndian.Uint32(frame[4:])]
	body[8] = 200
	binary.BigEndian.PutUint32(frame[8:], codec.Checksum(body))
	ok(t, vfs.WriteFileAtomic(fsys, paths[journal.FileName], data))
	wantNewer(t, fsys, "needs a newer vtopd", "entry kind 200")
}

func TestOpen_RefusesANewerLevel(t *testing.T) {
	fsys, s := newDiskStore(t, 1)
	ok(t, s.SetLevel(feature.Max+1))
	ok(t, s.Close())
	wantNewer(t, fsys, "needs a newer vtopd", "feature level")
}

// A start does not wait for a slow search. The replica then fails instead of the node, and keeps its files.
func TestOpenLazily_FailsAReplicaWithANewerFileThatIsFoundLate(t *testing.T) {
	for _, kind := range []string{layout.ReplicaFile, layout.Manifest, layout.CheckpointFile} {
		fsys, paths := everyKind(t)
		setVersion(t, fsys, paths[kind], 9)
		dir := filepath.Dir(paths[kind])
		before, resume := listing(t, fsys, dir), make(chan struct{})
		fsys.SetHook(func(op vfs.Op) error {
			if op.Name == paths[kind] {
				<-resume
			}
			return nil
		})
		s := openStore(t, fsys, lazily)
		close(resume)
		if info := s.Get(testRange(0)).Info(); info.State != StateFailed ||
			!strings.Contains(info.Reason, "needs a newer vtopd") || listing(t, fsys, dir) != before {
			t.Errorf("with a newer %s, the replica is %+v, want one that has failed and is unchanged", kind, info)
		}
	}
}

// A flipped bit in the version is damage, and concerns only its replica (E7).
func TestOpen_TakesAWrongVersionWithAWrongChecksumForDamage(t *testing.T) {
	fsys, paths := everyKind(t)
	data, err := vfs.ReadFile(fsys, paths[layout.ReplicaFile], codec.MaxFile)
	ok(t, err)
	data[11] ^= 2
	ok(t, vfs.WriteFileAtomic(fsys, paths[layout.ReplicaFile], data))
	if _, err := CheckFiles(fsys, testDir); !errors.Is(err, vtop.ErrDamaged) {
		t.Errorf("CheckFiles: %v, want damage", err)
	}
	if replicas := openStore(t, fsys).List(); len(replicas) != 1 || replicas[0].State != StateLost {
		t.Errorf("the replicas are %+v, want one that is lost", replicas)
	}
}

func TestCheckFiles_ReadsEveryKindAndChangesNothing(t *testing.T) {
	fsys, paths := everyKind(t)
	before := listing(t, fsys, testDir)
	counts, err := CheckFiles(fsys, testDir)
	ok(t, err)
	paths[layout.Log] = ""
	for kind := range paths {
		if !slices.ContainsFunc(counts, func(c FileCount) bool { return c.Kind == kind && c.Files > 0 }) {
			t.Errorf("read no file of kind %s: %v", kind, counts)
		}
	}
	if after := listing(t, fsys, testDir); after != before {
		t.Errorf("the directory has changed from\n%s\nto\n%s", before, after)
	}
}

// The expected header is that of the golden file, which test/upgrade compares with every release.
func TestSetLevel_KeepsTheOldIdentityUntilItsLevel(t *testing.T) {
	golden, err := os.ReadFile("testdata/identity.golden")
	ok(t, err)
	fsys, s := newDiskStore(t, 1)
	isOld := func() bool {
		data, err := vfs.ReadFile(fsys, filepath.Join(testDir, layout.IdentityFile), codec.MaxFile)
		ok(t, err)
		return strings.HasPrefix(string(golden), hex.EncodeToString(data[:16]))
	}
	if ok(t, s.SetLevel(feature.First)); !isOld() {
		t.Error("at the first level, the identity has a format that the builds of that level cannot read")
	}
	ok(t, s.SetLevel(feature.Max))
	ok(t, s.SetLevel(feature.First))
	ok(t, s.Close())
	if level := openStore(t, fsys).Identity().Level; level != feature.Max || isOld() {
		t.Errorf("after a restart, the recorded level is %d, want %d in the new format", level, feature.Max)
	}
}
