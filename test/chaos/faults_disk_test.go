//go:build cluster

package chaos

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

func diskFaults() []fault {
	return []fault{
		{name: "power-one", needs: needDisks, run: powerOne},
		{name: "power-all", needs: needDisks, alone: true, run: powerAll},
		{name: "disk-full", needs: needDisks, waits: true, run: diskFull},
		{name: "disk-full-all", needs: needDisks, alone: true, run: diskFullAll},
		{name: "fsync-error", needs: needStrace, run: fsyncError},
		{name: "fsync-hang", needs: needStrace, waits: true, run: fsyncHang},
		{name: "fsync-slow", needs: needStrace, run: fsyncSlow},
		{name: "flip-sealed", destroys: true, run: damaging("a bit of a sealed segment flipped", flipSealed)},
		{name: "flip-tail", destroys: true, run: damaging("a bit of the last segment flipped", flipTail)},
		{name: "flip-metadata", destroys: true, run: damaging("a bit of its raft.db flipped", flipMetadata)},
		{name: "torn-tail", settled: true, destroys: true, run: tornTails},
		{name: "small-file", settled: true, destroys: true, run: spoilSmallFiles},
		{name: "small-file-gone", destroys: true, run: damaging("a small file deleted", deleteSmall)},
		{name: "wipe-range", settled: true, destroys: true, run: wipingRange},
		{name: "wipe-disk", destroys: true, run: wiping("whole disk", wipeDisk)},
		{name: "wipe-store", destroys: true, run: wiping("store directory", wipeStore)},
		{name: "wipe-raft", settled: true, destroys: true, run: wipingRaft},
		{name: "wipe-behind", alone: true, settled: true, destroys: true, run: wipingBehind("whole disk", wipeDisk)},
		{name: "wipe-raft-behind", alone: true, settled: true, destroys: true, run: wipingBehind("raft directory", wipeRaft)},
		{name: "copy-running", alone: true, run: copyRunning},
		{name: "rollback-running", destroys: true, run: rollbackRunning},
	}
}

func powerOne(b *injection) error {
	as := role(b.rng.IntN(int(coordinator)))
	n, release, err := b.claim(as)
	if err != nil {
		return err
	}
	defer release()
	b.inject("power of %s, %s, cut", n.Name, as)
	b.w.disks[n.Index].PowerOff(n)
	b.hold(0, 4*time.Second)
	b.w.disks[n.Index].Remount()
	return b.start(n)
}

func powerAll(b *injection) error {
	defer b.claimAll()()
	const cuts = 6
	b.inject("power of all nodes cut %d times", cuts)
	for range cuts {
		// An fsync that overlaps the shutdown of ext4 can succeed although its data is lost. So, as in a real power cut,
		// no process may see its result. The signal does not wait, and the cut still hits the writes in progress.
		for _, n := range b.w.c.Running() {
			n.Signal(syscall.SIGKILL)
		}
		var cut sync.WaitGroup
		for _, d := range b.w.disks {
			cut.Go(d.PowerCut)
		}
		cut.Wait()
		for _, n := range b.w.c.Nodes {
			n.Kill()
		}
		for _, d := range b.w.disks {
			d.Remount()
		}
		if err := errors.Join(b.startAll(), b.w.load.more(20, waitLimit)); err != nil {
			return err
		}
	}
	return nil
}

// diskFull fills the disk of a node until its leases have moved. The node must recover by itself once space is free.
func diskFull(b *injection) error {
	as := role(b.rng.IntN(int(raftLeader)))
	n, release, err := b.claim(as)
	if err != nil {
		return err
	}
	defer release()
	b.inject("disk of %s, %s, filled", n.Name, as)
	free := b.w.disks[n.Index].Fill(8 << 20)
	err = errors.Join(b.reported("disk_full", true, n), b.holdsNothing(n))
	b.hold(0, 5*time.Second)
	free()
	return errors.Join(err, b.reported("disk_full", false, n), b.ready(n))
}

// diskFullAll fills all disks. Writes must be refused, and reads must keep working.
func diskFullAll(b *injection) error {
	defer b.claimAll()()
	b.inject("all disks filled")
	var frees []func()
	for _, d := range b.w.disks {
		frees = append(frees, d.Fill(32<<20))
	}
	err := errors.Join(b.reported("disk_full", true, b.w.c.Nodes...), b.refusesWrites(), b.servesReads())
	for _, free := range frees {
		free()
	}
	return err
}

// fsyncError makes one fdatasync of a node fail. The node must exit if the file is raft.db, and otherwise continue.
func fsyncError(b *injection) error {
	as := role(b.rng.IntN(int(raftLeader)))
	n, release, err := b.claim(as)
	if err != nil {
		return err
	}
	defer release()
	b.inject("one fdatasync of %s, %s, fails", n.Name, as)
	in, err := n.TryInject("--decode-fds=path", "status=failed", "trace=fdatasync",
		fmt.Sprintf("inject=fdatasync:error=EIO:when=%d", 1+b.rng.IntN(30)))
	if err != nil {
		return didNotRun(err)
	}
	err = harness.Within(waitLimit, func() error {
		if !strings.Contains(in.Calls(), "EIO") {
			return errors.New("no fdatasync has failed yet")
		}
		return nil
	})
	b.hold(0, 2*time.Second)
	in.Stop()
	if err != nil {
		return err
	}
	if !strings.Contains(in.Calls(), "/raft.db>") {
		return b.ready(n)
	}
	b.w.t.Logf("%s: the file was raft.db, so %s is started again", b.name, n.Name)
	if b.w.release != "" && n.Bin == b.w.release {
		n.Kill() // a release may leave the restart to its operator
	} else if code := n.WaitEnd(waitLimit); code != 1 {
		return fmt.Errorf("a sync of its raft.db failed, and %s ended with code %d, want 1", n.Name, code)
	}
	return b.start(n)
}

// fsyncHang hangs the disk of a Raft leader that also leads a range. It waits until the watchdog ends the process,
// then restarts it.
func fsyncHang(b *injection) error {
	var held harness.Lease
	n, release, err := b.claimFound("Raft leader that holds a range", b.findLeaderOfBoth(&held))
	if err != nil {
		return err
	}
	defer release()
	before := len(n.Log())
	b.inject("disk of %s, which leads Raft and %s/%d, hangs", n.Name, held.Topic, held.Range)
	in, err := n.TryInject("trace=fdatasync,fsync,sync_file_range,msync",
		"inject=fdatasync,fsync,sync_file_range,msync:delay_enter=120s")
	if err != nil {
		return didNotRun(err)
	}
	moved := errors.Join(b.holdsNothing(n), b.raftLeaderElsewhere(n))
	err = harness.Within(waitLimit, func() error {
		if !strings.Contains(n.Log()[before:], "ending the process") {
			return fmt.Errorf("the disk of %s hangs, and its watchdog has not ended it: %s", n.Name, n.LogTail(2))
		}
		return nil
	})
	in.Stop() // a process with a thread that hangs in the kernel can't end
	if err := errors.Join(moved, err); err != nil {
		return err
	}
	if code := n.WaitEnd(waitLimit); code != exitDiskStall {
		return fmt.Errorf("the watchdog ended %s with code %d, want %d", n.Name, code, exitDiskStall)
	}
	return b.start(n)
}

// fsyncSlow temporarily delays every sync by seconds.
func fsyncSlow(b *injection) error {
	as := role(b.rng.IntN(int(raftLeader)))
	n, release, err := b.claim(as)
	if err != nil {
		return err
	}
	defer release()
	b.inject("every sync of %s, %s, takes two seconds", n.Name, as)
	in, err := n.TryInject("trace=fdatasync,fsync", "inject=fdatasync,fsync:delay_enter=2s")
	if err != nil {
		return didNotRun(err)
	}
	b.hold(3*time.Second, 9*time.Second)
	in.Stop()
	return b.ready(n)
}

// damaging kills a follower, damages its files, and restarts it.
func damaging(what string, damage func(b *injection, n *harness.Node, dir string) error) func(*injection) error {
	return func(b *injection) error {
		n, release, err := b.claim(follower)
		if err != nil {
			return err
		}
		defer release()
		dir, err := b.rangeDirOn(n)
		if err != nil {
			return err
		}
		b.inject("%s of %s", what, n.Name)
		n.Kill()
		if err := damage(b, n, dir); err != nil {
			return errors.Join(err, b.start(n))
		}
		n.Start()
		return b.ready(n)
	}
}

// rangeDirOn returns the directory of a replica of topic exact on n.
func (b *injection) rangeDirOn(n *harness.Node) (string, error) {
	var dirs []string
	err := harness.Within(waitLimit, func() error {
		id, err := b.w.c.TopicID(exact)
		if err != nil {
			return err
		}
		if dirs, err = filepath.Glob(filepath.Join(n.Dir, "store", "ranges", id+"-*")); len(dirs) == 0 {
			return fmt.Errorf("no range of %s on %s (%v)", exact, n.Name, err)
		}
		return nil
	})
	if err != nil {
		return "", err
	}
	return dirs[b.rng.IntN(len(dirs))], nil
}

func flipSealed(b *injection, _ *harness.Node, dir string) error {
	files := harness.SealedFiles(dir)
	if len(files) == 0 {
		return flipTail(b, nil, dir) // nothing was sealed yet
	}
	file := files[b.rng.IntN(len(files))]
	return flip(b, file, int64(harness.ValidLength(contents(file))))
}

func flipTail(b *injection, _ *harness.Node, dir string) error {
	tail, err := lastSegment(dir)
	if err != nil {
		return err
	}
	return flip(b, tail, int64(harness.ValidLength(contents(tail))))
}

func contents(file string) []byte {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil
	}
	return data
}

func lastSegment(dir string) (string, error) {
	files, err := filepath.Glob(filepath.Join(dir, "*.log"))
	if err != nil || len(files) == 0 {
		return "", fmt.Errorf("no segment in %s (%v)", dir, err)
	}
	slices.Sort(files)
	return files[len(files)-1], nil
}

// flip changes one bit among the first size bytes of a file.
func flip(b *injection, file string, size int64) error {
	if size <= 0 {
		b.did += " (it was empty)"
		return nil
	}
	return flipAt(b, file, b.rng.Int64N(size))
}

// flipMetadata flips one bit in the used part of raft.db.
func flipMetadata(b *injection, n *harness.Node, _ string) error {
	file := filepath.Join(n.Dir, "raft", "raft.db")
	var written []int64
	for at, c := range contents(file) {
		if c != 0 {
			written = append(written, int64(at))
		}
	}
	if len(written) == 0 {
		return fmt.Errorf("%s is empty", file)
	}
	return flipAt(b, file, written[b.rng.IntN(len(written))])
}

func flipAt(b *injection, file string, at int64) error {
	f, err := os.OpenFile(file, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	var one [1]byte
	_, err = f.ReadAt(one[:], at)
	one[0] ^= 1 << b.rng.IntN(8)
	if err == nil {
		_, err = f.WriteAt(one[:], at)
	}
	b.did += fmt.Sprintf(", byte %d of %s", at, filepath.Base(file))
	return errors.Join(err, f.Close())
}

// tornTails appends, in turn, each kind of garbage that a crash can leave after the last valid batch. The node must
// truncate it and keep the replica.
func tornTails(b *injection) error {
	return b.spoilFollower("garbage after the last batch", func(n *harness.Node, dir string) error {
		for _, tear := range []func(healthy []byte) []byte{
			func(healthy []byte) []byte { return append(healthy, []byte(strings.Repeat("\xa5garbage", 512))...) },
			func(healthy []byte) []byte { return append(healthy, make([]byte, 10_000)...) },
			func(healthy []byte) []byte { return append(healthy, healthy[:min(len(healthy), 100)]...) },
			func(healthy []byte) []byte { return healthy },
		} {
			n.Kill()
			tail, err := lastSegment(dir)
			if err != nil {
				return err
			}
			data := contents(tail)
			end := harness.ValidLength(data)
			if err := errors.Join(os.WriteFile(tail, tear(data[:end:end]), 0o600), b.start(n)); err != nil {
				return err
			}
		}
		return nil
	})
}

// spoilFollower damages a follower in a way that must not cost it any replica.
func (b *injection) spoilFollower(what string, do func(n *harness.Node, dir string) error) error {
	n, release, err := b.claim(follower)
	if err != nil {
		return err
	}
	defer release()
	dir, err := b.rangeDirOn(n)
	if err != nil {
		return err
	}
	before, err := b.replicasOn(n)
	if err != nil {
		return err
	}
	return b.withoutHealing(func() error {
		b.inject("%s of %s", what, n.Name)
		return errors.Join(do(n, dir), b.kept(n, before))
	})
}

// wipingRaft removes only raft/. The node becomes a new Raft server and keeps its replicas.
func wipingRaft(b *injection) error {
	return b.spoilFollower("raft directory", func(n *harness.Node, dir string) error {
		n.Kill()
		return errors.Join(wipeRaft(b, n, dir), b.start(n))
	})
}

// wiping removes the data of all replicas of a node. They must be rebuilt with new ids.
func wiping(what string, wipe func(*injection, *harness.Node, string) error) func(*injection) error {
	return func(b *injection) error {
		n, release, err := b.claim(follower)
		if err != nil {
			return err
		}
		defer release()
		lost, err := b.replicasOn(n)
		if err != nil {
			return err
		}
		b.inject("%s of %s wiped", what, n.Name)
		n.Kill()
		return errors.Join(wipe(b, n, ""), b.start(n), b.rebuilt(n, lost))
	}
}

// wipingRange removes the directory of one range: that replica is built again, and the others are kept.
func wipingRange(b *injection) error {
	index := b.rng.Int32N(exactRanges)
	n, release, err := b.claimOf(follower, index)
	if err != nil {
		return err
	}
	defer release()
	before, err := b.replicasOn(n)
	if err != nil {
		return err
	}
	lost := map[int32]uint64{index: before[index]}
	delete(before, index)
	err = b.withoutHealing(func() error {
		b.inject("the directory of range %d removed on %s", index, n.Name)
		n.Kill()
		return errors.Join(os.RemoveAll(b.w.c.RangeDir(exact, index, n)), b.start(n), b.kept(n, before))
	})
	return errors.Join(err, b.rebuilt(n, lost))
}

// smallFiles are the files next to the segments of a range, and the journal of the store.
var smallFiles = []string{"*.manifest", "*.producers", "*.index", "replica", "../../journal"}

func deleteSmall(b *injection, n *harness.Node, dir string) error {
	var files []string
	for _, kind := range smallFiles {
		found, err := filepath.Glob(filepath.Join(dir, kind))
		if err != nil {
			return err
		}
		files = append(files, found...)
	}
	if len(files) == 0 {
		return fmt.Errorf("no small file on %s", n.Name)
	}
	file := files[b.rng.IntN(len(files))]
	b.did += ", " + filepath.Base(file)
	return os.Remove(file)
}

// spoilSmallFiles damages one small file of each kind in turn: it empties it, halves it, or fills it with zeros.
func spoilSmallFiles(b *injection) error {
	b.inject("small files spoiled:")
	for _, kind := range smallFiles {
		n, release, err := b.claim(follower)
		if err != nil {
			return err
		}
		err = b.spoilSmall(n, kind)
		release()
		if err != nil {
			return err
		}
	}
	return nil
}

func (b *injection) spoilSmall(n *harness.Node, kind string) error {
	dir, err := b.rangeDirOn(n)
	if err != nil {
		return err
	}
	n.Kill()
	files, err := filepath.Glob(filepath.Join(dir, kind))
	if err == nil && len(files) > 0 { // else nothing was sealed yet
		file := files[b.rng.IntN(len(files))]
		data, how := contents(file), b.rng.IntN(3)
		switch how {
		case 0:
			data = nil
		case 1:
			data = data[:len(data)/2]
		default:
			clear(data)
		}
		b.did += fmt.Sprintf(" %s of %s %s,", filepath.Base(file), n.Name,
			[...]string{"emptied", "cut in half", "zeroed"}[how])
		err = os.WriteFile(file, data, 0o600)
	}
	// Wait for recovery, because the next file may belong to another replica of the same range.
	return errors.Join(err, b.start(n), harness.Within(waitLimit, func() error { return b.w.c.InSync(exact) }))
}

func wipeDisk(_ *injection, n *harness.Node, _ string) error {
	entries, err := os.ReadDir(n.Dir)
	for _, e := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(n.Dir, e.Name())))
	}
	return err
}

func wipeStore(_ *injection, n *harness.Node, _ string) error {
	return os.RemoveAll(filepath.Join(n.Dir, "store"))
}

func wipeRaft(_ *injection, n *harness.Node, _ string) error {
	return os.RemoveAll(filepath.Join(n.Dir, "raft"))
}

// skipped is the error of a fault that this machine cannot inject.
type skipped struct{ why error }

func (s skipped) Error() string { return "did not run: " + s.why.Error() }

func didNotRun(why error) error { return skipped{why} }
