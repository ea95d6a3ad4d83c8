package storage

import (
	"encoding/binary"
	"fmt"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/storage/writejournal"
)

const leastJournal, mostJournal = 512 << 10, 2 << 20

// growing lets 30 busy ranges reach the largest journal.
func growing(o *Options) {
	o.JournalBytes, o.MaxJournalBytes, o.SegmentBytes = leastJournal, mostJournal, 64<<20
}

// resizing makes a world resize the journal whenever it recycles it.
func resizing(o *Options) { o.MaxJournalBytes = 2 * o.JournalBytes }

func (j *journaled) resize(size int64) error { return j.s.writes.Resize(bg, size) }

func (j *journaled) fileSizes() (sizes [2]int64) {
	for i := range sizes {
		info, _ := j.fs.Stat(filepath.Join(j.s.writes.Dir(), strconv.Itoa(i)+writejournal.Suffix))
		sizes[i] = info.Size
	}
	return sizes
}

func (j *journaled) wantSizes(want int64) {
	j.t.Helper()
	if got := j.fileSizes(); got != [2]int64{want, want} {
		j.t.Fatalf("the files have %d bytes, want %d each", got, want)
	}
}

// fill writes to all logs in turn, until the journal asks for its next file.
func (j *journaled) fill() {
	j.t.Helper()
	for i := 0; len(j.s.writes.Due()) == 0; i++ {
		ok(j.t, j.write(i%len(j.logs), 1, 2000))
	}
}

// load fills and recycles enough files for both to reach their final size.
func (j *journaled) load(r *recycler) {
	j.t.Helper()
	for range 4 {
		j.fill()
		ok(j.t, r.recycle(time.Now(), 0))
	}
}

func TestRecycler_GrowsOnlyWhereThatHelps(t *testing.T) {
	level := feature.GrowingJournal.Level()
	for name, c := range map[string]struct {
		ranges int
		level  uint32
		change func(*Options)
		want   int64
	}{
		"many busy ranges":        {30, level, growing, mostJournal},
		"on a second disk":        {30, level, secondDisk, mostJournal},
		"few busy ranges":         {5, level, growing, leastJournal},
		"below the feature level": {30, level - 1, growing, leastJournal},
		"a fixed size":            {30, level, func(o *Options) { o.MaxJournalBytes = 0 }, leastJournal},
	} {
		t.Run(name, func(t *testing.T) {
			j := newJournaled(t, c.ranges, growing, c.change)
			ok(t, j.s.SetLevel(c.level))
			j.load(newRecycler(j.s))
			j.wantSizes(c.want)
			j.fill()
			j.checkAfterPowerCut()
		})
	}
}

func TestRecycler_IdleStoreShrinksAndThenRests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJournaled(t, 30, growing, func(o *Options) { o.TickInterval = time.Second })
		ok(t, j.s.SetLevel(feature.GrowingJournal.Level()))
		for i := range 1000 {
			ok(t, j.write(i%30, 1, 4000))
			synctest.Wait()
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(time.Minute)
		j.wantSizes(mostJournal)
		time.Sleep(5 * time.Minute)
		j.wantSizes(leastJournal)
		ops := j.fs.Ops()
		if time.Sleep(5 * time.Minute); j.fs.Ops() != ops {
			t.Errorf("an idle store changed its disk %d times", j.fs.Ops()-ops)
		}
		j.checkAfterPowerCut()
	})
}

// The journal returns its space before the disk refuses writes (E9).
func TestRecycler_ShrinksOnANearlyFullDisk(t *testing.T) {
	j := newJournaled(t, 30, growing)
	ok(t, j.s.SetLevel(feature.GrowingJournal.Level()))
	r := newRecycler(j.s)
	j.load(r)
	j.wantSizes(mostJournal)
	free, total, err := j.fs.Free(testDir)
	ok(t, err)
	j.fs.SetCapacity(int64(total-free) + 8<<20)
	ok(t, j.s.Tick())
	for range 2 {
		ok(t, j.write(0, 1, 100))
		ok(t, r.recycle(time.Now(), 0))
	}
	j.wantSizes(leastJournal)
	j.checkAfterPowerCut()
}

// Another program has taken the last byte, so the journal can record a release only after it has returned some space.
func TestRecycler_ShrinksOnAFullDisk(t *testing.T) {
	j := newJournaled(t, 30, growing)
	ok(t, j.s.SetLevel(feature.GrowingJournal.Level()))
	r := newRecycler(j.s)
	j.load(r)
	j.wantSizes(mostJournal)
	ok(t, j.write(0, 1, 100))
	free, total, err := j.fs.Free(testDir)
	ok(t, err)
	j.fs.SetCapacity(int64(total - free))
	ok(t, j.s.space.measure())
	ok(t, r.recycle(time.Now(), 0))
	j.wantSizes(leastJournal)
	j.fs.SetCapacity(int64(total))
	j.checkAfterPowerCut()
}

// resizeSteps are the sizes of consecutive files. The first is that of journaling.
var resizeSteps = []int64{24 << 10, 40 << 10, 50_000, 56 << 10, 32 << 10, 24 << 10, 24 << 10}

// Files grow and shrink, and are filled beyond their earlier sizes. No crash loses a record (I1).
func TestResize_CrashAtEveryCall(t *testing.T) {
	for _, dir := range []string{"", "/fast"} {
		j := newJournaled(t, 3, func(o *Options) { o.JournalDir, o.SegmentBytes = dir, 1<<20 })
		rng, versions := newRand(1), map[uint32]bool{}
		for _, size := range resizeSteps {
			j.fill()
			var cuts []*vfs.CrashFS
			var mu sync.Mutex
			j.fs.SetHook(func(op vfs.Op) error {
				if op.Kind.Changes() {
					mu.Lock()
					defer mu.Unlock()
					cuts = append(cuts, j.fs.KillClone(), j.powerCut(), j.fs.CrashClone(rng, vfs.AnyPolicy(rng)))
				}
				return nil
			})
			ok(t, j.s.recycle())
			ok(t, j.resize(size))
			j.fs.SetHook(nil)
			for _, cut := range cuts {
				versions[binary.BigEndian.Uint32(fileBytes(t, cut, filepath.Join(testDir, writejournal.StateFile))[8:])] = true
				s := openStore(t, cut, j.opts...)
				for i := range j.logs {
					j.check(s, i)
				}
				ok(t, s.Close())
			}
		}
		if j.wantSizes(resizeSteps[0]); !versions[1] || !versions[2] {
			t.Errorf("the crashes found the versions %v of the state, want 1 and 2", versions)
		}
	}
}

// A file that failed to change its size is replaced, and no write fails (E9, E10).
func TestResize_FailureAtEveryCall(t *testing.T) {
	for _, size := range []int64{24 << 10, 56 << 10} {
		for call, failed := uint64(1), true; failed; call++ {
			t.Run(fmt.Sprintf("size=%d, call=%d", size, call), func(t *testing.T) {
				failed = false
				j := newJournaled(t, 2, func(o *Options) { o.SegmentBytes = 1 << 20 })
				ok(t, j.s.recycle())
				ok(t, j.resize(40<<10))
				j.fs.SetSyncFailure(vfs.DropCache)
				j.fs.SetHook(vfs.Fail(vfs.At(j.fs.Ops()+call), syscall.EIO))
				err := j.resize(size)
				j.fs.SetHook(nil)
				if failed = err != nil; failed && j.fileSizes()[0] != 0 || !failed && call == 1 {
					t.Errorf("got the error %v, and files of %d bytes", err, j.fileSizes())
				}
				ok(t, j.s.recycle())
				j.fill()
				j.checkAfterPowerCut()
			})
		}
	}
}

// Small writes don't wait for a file that grows. Once they need that file, it stops growing.
func TestResize_GivesWayToWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJournaled(t, 2, growing)
		ok(t, j.s.recycle())
		gate := vfs.NewGate(vfs.On(vfs.OpSyncData, "0"+writejournal.Suffix))
		j.fs.SetHook(gate.Hook)
		done := make(chan error)
		go func() { done <- j.resize(64 << 20) }()
		synctest.Wait()
		j.fill()
		gate.Open()
		ok(t, <-done)
		if size := j.fileSizes()[0]; size < 2*leastJournal || size > mostJournal {
			t.Errorf("the file has %d bytes, want %d to %d", size, 2*leastJournal, mostJournal)
		}
		ok(t, j.s.recycle())
		j.fill()
		j.checkAfterPowerCut()
	})
}

const mib, plenty = 1 << 20, 1 << 40

func newSizer() *journalSizer { return &journalSizer{least: 16 * mib, most: 96 * mib} }

func TestJournalSizer_FollowsTheLoad(t *testing.T) {
	for name, c := range map[string]struct {
		use        journalUse
		room, want int64
	}{
		"an idle node has the least":            {journalUse{}, plenty, 16},
		"few busy ranges have the least":        {journalUse{170, 14 * mib, true}, plenty, 16},
		"many quiet ranges have the least":      {journalUse{10_000, 12 * mib, false}, plenty, 16},
		"one full file grows by a factor":       {journalUse{1000, 14 * mib, true}, plenty, 56},
		"the ranges limit the size":             {journalUse{512, 49 * mib, true}, plenty, 48},
		"the maximum limits the size":           {journalUse{10_000, 49 * mib, true}, plenty, 96},
		"a file that lasts needs only a margin": {journalUse{1000, 40 * mib, false}, plenty, 50},
		"a nearly full disk gives a share":      {journalUse{1000, 49 * mib, true}, 80 * mib, 26},
		"a disk in its reserve gives nothing":   {journalUse{1000, 49 * mib, true}, -80 * mib, 16},
	} {
		if got := newSizer().next(time.Unix(1, 0), c.use, c.room); got != c.want*mib {
			t.Errorf("%s: got %d bytes, want %d MiB", name, got, c.want)
		}
	}
}

func TestJournalSizer_KeepsASizeForOneToTwoPeriods(t *testing.T) {
	const step = sizePeriod / 6
	for burst := time.Duration(0); burst < sizePeriod; burst += step {
		s, began := newSizer(), time.Unix(1, 0)
		for at := time.Duration(0); at < 4*sizePeriod; at += step {
			var use journalUse
			if at == burst {
				use = journalUse{512, 14 * mib, true}
			}
			got, since := s.next(began.Add(at), use, plenty), at-burst
			if since >= 0 && since <= sizePeriod && got != 48*mib || since >= 2*sizePeriod && got != s.least {
				t.Errorf("%s after a burst at %s: got %d bytes", since, burst, got)
			}
		}
	}
}

func TestJournalSizer_ShrinksImmediatelyWithoutRoom(t *testing.T) {
	s, now, busy := newSizer(), time.Unix(1, 0), journalUse{512, 14 * mib, true}
	if s.next(now, busy, plenty); s.next(now, busy, 0) != s.least {
		t.Error("the size stays above the least")
	}
}
