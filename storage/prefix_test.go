package storage

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/internal/base/remains"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

// lossWorld has a log with one record in each batch. Its segments begin at 0, 10 (both sealed), 20 (closed) and 30.
// The records below 35 are in their files, and those up to 40 only in the write journal. Epoch 2 begins at 25.
type lossWorld struct {
	t       *testing.T
	fs      *vfs.CrashFS
	s       *Store
	l       *Log
	batches []batch.Batch
	ask     remains.Ask
}

var lossOptions = []func(*Options){journaling, secondDisk}

func newLossWorld(t *testing.T) *lossWorld {
	w := &lossWorld{t: t, fs: vfs.NewCrashFS(1), ask: remains.Ask{Range: testRange(0), Replica: 1, Lost: "a test",
		Epochs: vtop.EpochTable{{Epoch: 1}, {Epoch: 2, Start: 25}}}}
	w.s, w.l = newLogOn(t, w.fs, lossOptions...)
	for o := range vtop.Offset(40) {
		epoch, _ := w.ask.Epochs.At(o)
		b := producerBatch(1, 0, int32(o), 1)
		mustLead(t, w.l, epoch, b)
		mustFlush(t, w.l)
		if w.batches = append(w.batches, b); o == 9 || o == 19 || o == 29 {
			w.closeTail(o != 29)
		} else if o == 34 {
			ok(t, w.s.recycle())
		}
	}
	ok(t, w.s.Promise([]Promise{{testRange(0), 1, 2}})[0])
	ok(t, w.s.Tick())
	return w
}

func (w *lossWorld) closeTail(seal bool) {
	ok(w.t, w.l.CloseAt(w.l.End()))
	if settle(w.t, w.l); seal {
		last := w.l.Closed()[0]
		root, _, err := w.l.Root(last.Base)
		ok(w.t, err)
		ok(w.t, w.l.Seal(last.Base, root))
	}
}

// restart kills the node, damages its disks, and starts it.
func (w *lossWorld) restart(damage ...func(*lossWorld)) {
	w.fs = w.fs.KillClone()
	for _, d := range damage {
		d(w)
	}
	w.s = openStore(w.t, w.fs, lossOptions...)
}

func loseJournal(w *lossWorld) {
	ok(w.t, w.fs.RemoveAll("/fast"))
	ok(w.t, w.fs.MkdirAll("/fast"))
	ok(w.t, w.fs.SyncDir("/"))
	ok(w.t, vfs.WriteFileAtomic(w.fs, filepath.Join(testDir, layout.AcceptLossFile), nil))
	w.ask.Lost = remains.JournalLost
}

func losePromises(w *lossWorld) { edit(w.t, w.fs, filepath.Join(testDir, journal.FileName), flip(20)) }

func without(files ...string) func(*lossWorld) {
	return func(w *lossWorld) {
		for _, file := range files {
			ok(w.t, w.fs.Remove(filepath.Join(w.l.dir, file)))
		}
		ok(w.t, w.fs.SyncDir(w.l.dir))
	}
}

// flipped damages one byte of the batch with an offset.
func flipped(o vtop.Offset, at int) func(*lossWorld) {
	return func(w *lossWorld) {
		edit(w.t, w.fs, w.l.path(min(o/10*10, 30), layout.Log), flip(len(w.bytes(min(o/10*10, 30), o))+at))
	}
}

func shortened(o vtop.Offset) func(*lossWorld) {
	return func(w *lossWorld) {
		edit(w.t, w.fs, w.l.path(o/10*10, layout.Log), func(b []byte) []byte { return b[:len(w.bytes(o/10*10, o))+5] })
	}
}

func (w *lossWorld) bytes(from, to vtop.Offset) []byte { return slices.Concat(w.batches[from:to]...) }

func logFile(base vtop.Offset) string { return layout.FileName(base, layout.Log) }

func manifestFile(base vtop.Offset) string { return layout.FileName(base, layout.Manifest) }

// Bytes of a batch: its CRC covers only the last of them.
const inOffset, inEpoch, inRecords = 5, 15, 70

type lossCase struct {
	lose func(*lossWorld)
	want remains.Prefix
}

func afterKill(damage ...func(*lossWorld)) func(*lossWorld) {
	return func(w *lossWorld) { w.restart(damage...) }
}

// whileRunning damages the files under a node that notices it.
func whileRunning(damage func(*lossWorld)) func(*lossWorld) {
	return func(w *lossWorld) {
		damage(w)
		_, _ = readAll(w.l, 0, 40)
		_ = w.l.CheckNames()
	}
}

func lossCases() map[string]lossCase {
	upTo := func(end vtop.Offset, more bool) remains.Prefix {
		return remains.Prefix{End: end, Reached: 40, Synced: 40, HasMore: more}
	}
	with := func(p remains.Prefix, change func(*remains.Prefix)) remains.Prefix { change(&p); return p }
	bounded := func(p *remains.Prefix) { p.Bounded = true }
	return map[string]lossCase{
		"the write journal":                 {afterKill(loseJournal), upTo(35, false)},
		"the write journal, and a restart":  {func(w *lossWorld) { w.restart(loseJournal); w.restart() }, upTo(35, false)},
		"the promise journal":               {afterKill(losePromises), upTo(40, false)},
		"the file replica":                  {afterKill(without(layout.ReplicaFile)), upTo(40, false)},
		"the file replica and the promises": {afterKill(without(layout.ReplicaFile), losePromises), upTo(40, false)},
		"the file replica, while running":   {whileRunning(without(layout.ReplicaFile)), with(upTo(40, false), bounded)},
		"the tail":                          {afterKill(without(logFile(30))), upTo(30, true)},
		"the tail, while running":           {whileRunning(without(logFile(30))), with(upTo(30, true), bounded)},
		"a closed segment":                  {afterKill(without(logFile(20))), upTo(20, true)},
		"the end of a closed segment":       {afterKill(shortened(23)), upTo(23, true)},
		"a record of a closed segment":      {afterKill(flipped(27, inRecords)), upTo(27, true)},
		"a record of the tail":              {afterKill(flipped(32, inRecords)), upTo(32, true)},
		"a record, while running":           {whileRunning(flipped(32, inRecords)), with(upTo(32, true), bounded)},
		"an offset":                         {afterKill(flipped(32, inOffset)), upTo(32, true)},
		"an epoch":                          {afterKill(flipped(32, inEpoch)), upTo(32, true)},
		"a record and all marks": {afterKill(flipped(32, inRecords), losePromises),
			remains.Prefix{End: 32, Reached: 40, Synced: 39, HasMore: true}},
		"the directory, for one start": {func(w *lossWorld) {
			w.restart(func(w *lossWorld) { ok(w.t, (&storeDir{fs: w.fs}).move(w.l.dir, "/away")) })
			ok(w.t, (&storeDir{fs: w.fs}).move("/away", w.l.dir))
		}, upTo(40, false)},
		"a sealed segment in the middle": {afterKill(loseJournal, without(logFile(10))),
			with(upTo(35, false), func(p *remains.Prefix) { p.Holes = []remains.Span{{From: 10, To: 20}} })},
		"the end of the last sealed segment": {afterKill(shortened(17), without(logFile(20), logFile(30))), upTo(17, true)},
		"the producers after a hole": {
			afterKill(without(logFile(10), manifestFile(10), layout.FileName(20, layout.Producers))),
			with(upTo(40, false), func(p *remains.Prefix) {
				p.Holes, p.ForgetsProducers = []remains.Span{{From: 10, To: 20}}, true
			})},
		"records that a later epoch has replaced": {func(w *lossWorld) {
			w.restart(loseJournal)
			w.ask.Epochs = append(w.ask.Epochs, vtop.EpochStart{Epoch: 3, Start: 27})
		}, remains.Prefix{End: 27, Reached: 27, Synced: 27}},
		"the metadata of an epoch": {func(w *lossWorld) { w.ask.Epochs = w.ask.Epochs[:1] },
			remains.Prefix{End: 25, Reached: 40, Synced: 25, HasMore: true}},
	}
}

// checkKept continues from the prefix unless that is done, and checks the log's records, producers and promise.
func (w *lossWorld) checkKept(disk *vfs.CrashFS, want remains.Prefix, promised vtop.Epoch) error {
	s, err := tryOpen(disk, lossOptions...)
	if err != nil {
		return err
	}
	defer s.Close()
	l := s.Get(testRange(0))
	if l.Err() != nil || l.End() != want.End {
		if l, err = s.KeepPrefix(bg, w.ask, want.End); err != nil {
			return err
		}
	}
	from := vtop.Offset(0)
	if len(want.Holes) > 0 {
		from = want.Holes[0].To
	}
	if got, err := readAll(l, from, l.End()); err != nil || !bytes.Equal(got, w.bytes(from, want.End)) {
		return fmt.Errorf("I2: the log ends at %d, and differs from the first %d records (%v)", l.End(), want.End, err)
	}
	if l.Promised() != promised {
		return fmt.Errorf("I6: the promise is %d, want %d", l.Promised(), promised)
	}
	if _, dup, err := l.AppendLead(9, producerBatch(1, 0, int32(want.End-1), 1)); dup == nil || dup.Base != want.End-1 {
		return fmt.Errorf("a retry of the last kept batch is answered with %+v, %v", dup, err)
	}
	next := producerBatch(1, 0, int32(want.End), 2) // the producer continues where the log ends
	if _, _, err = l.AppendLead(9, next); err == nil {
		err = l.Flush(bg)
	}
	if err != nil {
		return err
	}
	again, err := tryOpen(disk.CrashClone(newRand(1), vfs.KeepNone()), lossOptions...)
	if err != nil {
		return err
	}
	defer again.Close()
	l = again.Get(testRange(0))
	if got, err := readAll(l, want.End, l.End()); err != nil || !bytes.Equal(got, next) {
		return fmt.Errorf("I2: the log ends at %d, and lacks the new records at %d (%v)", l.End(), want.End, err)
	}
	return nil
}

// stored lists the offsets whose batch is intact in any segment file of the data directory.
func (w *lossWorld) stored(disk vfs.FS) (offsets []int) {
	var all []byte
	var read func(path string)
	read = func(path string) {
		names, _ := disk.ReadDir(path)
		for _, name := range names {
			if read(filepath.Join(path, name)); filepath.Ext(name) == layout.Log {
				all = append(all, fileBytes(w.t, disk, filepath.Join(path, name))...)
			}
		}
	}
	read(testDir)
	for o, b := range w.batches {
		if bytes.Contains(all, b) {
			offsets = append(offsets, o)
		}
	}
	return offsets
}

func (w *lossWorld) stillStores(disk vfs.FS, had []int) error {
	has := w.stored(disk)
	if gone := slices.DeleteFunc(slices.Clone(had), func(o int) bool { return slices.Contains(has, o) }); len(gone) > 0 {
		return fmt.Errorf("the records %v have left the disk", gone)
	}
	return nil
}

// A lost replica continues with its valid records, and no other record that it had leaves the disk. A crash before any
// write, sync, rename or removal changes neither.
func TestCrashSweep_KeepPrefix(t *testing.T) {
	for name, c := range lossCases() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newLossWorld(t)
			c.lose(w)
			got, err := w.s.Prefix(bg, w.ask)
			ok(t, err)
			if c.want.LastEpoch, _ = w.ask.Epochs.At(c.want.End - 1); !reflect.DeepEqual(got, c.want) {
				t.Fatalf("the prefix is %+v, want %+v", got, c.want)
			}
			had, promised := w.stored(w.fs), w.s.journal.Get(w.l.key()).Promise
			_, err = w.s.KeepPrefix(bg, w.ask, c.want.End+1)
			wantErr(t, err, vtop.ErrReplicaLost)
			ok(t, cutEverywhere(w.fs, newRand(1), func() error {
				l, err := w.s.KeepPrefix(bg, w.ask, c.want.End)
				if err == nil && (l.Err() != nil || l.End() != c.want.End || len(w.s.List()) != 1) {
					err = fmt.Errorf("the store has %+v", w.s.List())
				}
				return err
			}, func(disk *vfs.CrashFS) error {
				if err := w.checkKept(disk, c.want, promised); err != nil {
					return err
				}
				return w.stillStores(disk, had)
			}))
		})
	}
}

// Each call of the disk fails once, and a repeat then succeeds.
func TestKeepPrefix_ContinuesAfterADiskError(t *testing.T) {
	c := lossCases()["a record of a closed segment"]
	for failing, calls := 0, 1; failing < calls; failing++ {
		w := newLossWorld(t)
		c.lose(w)
		had := w.stored(w.fs)
		calls = 0
		w.fs.SetHook(func(op vfs.Op) error {
			if op.Kind.Changes() {
				if calls++; calls == failing+1 {
					return syscall.EIO
				}
			}
			return nil
		})
		l, err := w.s.KeepPrefix(bg, w.ask, c.want.End)
		w.fs.SetHook(nil)
		if errors.Is(err, vtop.ErrStorage) {
			l, err = w.s.KeepPrefix(bg, w.ask, c.want.End)
		}
		ok(t, err)
		ok(t, l.Reopen())
		ok(t, w.checkKept(w.fs.CrashClone(newRand(1), vfs.KeepNone()), c.want, 2))
		ok(t, w.stillStores(w.fs, had))
	}
}

// The first write of a segment never goes to the write journal. Only that can prove that a lost journal had no later
// record of a replica. The marks prove nothing, because they lag.
func TestPrefix_IsBoundedOnlyWithProof(t *testing.T) {
	sealAll := func(w *lossWorld) { w.closeTail(true); w.closeTail(true) }
	for name, c := range map[string]struct {
		before  func(*lossWorld)
		reason  string
		bounded bool
	}{
		"sealed":                    {sealAll, remains.JournalLost, true},
		"sealed only by the leader": {func(w *lossWorld) { w.ask.CatalogueEnd = 40 }, remains.JournalLost, true},
		"synced":                    {func(w *lossWorld) { ok(t, w.s.recycle()) }, remains.JournalLost, false},
		"sealed, but perhaps old":   {sealAll, "an old copy", false},
		"sealed, and written to again": {func(w *lossWorld) {
			sealAll(w)
			w.ask.CatalogueEnd = 40
			mustLead(t, w.l, 2, producerBatch(1, 0, 40, 1))
			mustFlush(t, w.l)
		}, remains.JournalLost, false},
	} {
		w := newLossWorld(t)
		c.before(w)
		w.restart(loseJournal)
		w.ask.Lost = c.reason
		if got, err := w.s.Prefix(bg, w.ask); err != nil || got.Bounded != c.bounded {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
	}
}

func TestPrefix_RefusesOtherFiles(t *testing.T) {
	for name, change := range map[string]func(*lossWorld){
		"another replica": func(w *lossWorld) { w.ask.Replica = 2 },
		"no directory":    func(w *lossWorld) { ok(t, w.fs.RemoveAll(w.l.dir)) },
		"another range's": func(w *lossWorld) { ok(t, w.l.writeMeta(replicaMeta{rng: testRange(1), replicaID: 1})) },
	} {
		w := newLossWorld(t)
		ok(t, w.l.Lose("a test"))
		ok(t, w.l.flusher.settle(bg))
		change(w)
		_, measured := w.s.Prefix(bg, w.ask)
		_, kept := w.s.KeepPrefix(bg, w.ask, 0)
		if !errors.Is(measured, vtop.ErrReplicaLost) || kept == nil || w.l.Err() == nil {
			t.Errorf("%s: got %v and %v", name, measured, kept)
		}
	}
}

// Whatever happens to its files, a replica continues with true records, and with all that the measurement promised.
func TestKeepPrefix_AfterRandomDamage(t *testing.T) {
	for seed := range 40 * sweeps() {
		w, rng := newLossWorld(t), newRand(seed)
		w.restart(loseJournal, func(w *lossWorld) {
			for range 1 + rng.IntN(4) {
				names, _ := w.fs.ReadDir(w.l.dir)
				name := names[rng.IntN(len(names))]
				if rng.IntN(3) == 0 {
					without(name)(w)
					continue
				}
				edit(t, w.fs, filepath.Join(w.l.dir, name), func(b []byte) []byte {
					if len(b) == 0 || rng.IntN(2) == 0 {
						return b[:rng.IntN(len(b)+1)]
					}
					return flip(rng.IntN(len(b)))(b)
				})
			}
		})
		had := w.stored(w.fs)
		p, err := w.s.Prefix(bg, w.ask)
		ok(t, err)
		l, err := w.s.KeepPrefix(bg, w.ask, p.End)
		ok(t, err)
		if err := w.stillStores(w.fs, had); err != nil || l.Err() != nil || l.End() != p.End || p.Reached != 40 || p.Bounded {
			t.Fatalf("seed %d: %v; the prefix is %+v, and the log %+v", seed, err, p, l.Info())
		}
		for o := range p.End {
			got, err := readAll(l, o, o+1)
			if sealed := o < 20; !bytes.Equal(got, w.batches[o]) && !(sealed && err != nil) {
				t.Fatalf("seed %d: record %d of the prefix %+v is wrong (%v)", seed, o, p, err)
			}
		}
	}
}

// The node retries every few seconds. A disk without room for the copy of the tail must not get a directory each time.
func TestKeepPrefix_SetsAsideOnceOnAFullDisk(t *testing.T) {
	c, w := lossCases()["a record of a closed segment"], newLossWorld(t)
	c.lose(w)
	w.fs.SetHook(vfs.Fail(func(op vfs.Op) bool {
		return op.Kind == vfs.OpWrite && strings.Contains(op.Name, logFile(20))
	}, syscall.ENOSPC))
	for range 3 {
		_, err := w.s.KeepPrefix(bg, w.ask, c.want.End)
		wantErr(t, err, syscall.ENOSPC)
	}
	w.fs.SetHook(nil)
	_, err := w.s.KeepPrefix(bg, w.ask, c.want.End)
	ok(t, err)
	names, _ := w.fs.ReadDir(filepath.Join(testDir, layout.AsideDir))
	if names = slices.DeleteFunc(names, func(name string) bool {
		return !strings.HasPrefix(name, layout.DirName(w.ask.Range)) || strings.HasSuffix(name, ".why")
	}); len(names) != 1 {
		t.Errorf("set aside: %v, want one directory", names)
	}
}
