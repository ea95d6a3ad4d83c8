// Package writejournal makes small writes to many segment files durable with one sync.
//
// The journal consists of two preallocated files. One of them is active and receives a copy of each write. Recycle
// activates the other file, has the caller sync the segment files, and only then releases the first. An acknowledged
// record is therefore always in an unreleased file or in a synced segment (I1).
//
// Using the journal is optional for each write. If it is idle, full or broken, Commit returns false and the caller
// syncs its own file.
//
// StateFile, on the disk of the segments, names the unreleased files. So a journal on a disk of its own cannot
// disappear unnoticed (I10).
package writejournal

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/codec"
	"github.com/vtop-log/vtop/storage/iolock"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/wait"
)

// StateFile is in the data directory. Suffix ends the names of the two journal files.
const (
	StateFile = "writes.state"
	Suffix    = ".writes"
)

// Config describes a journal.
type Config struct {
	FS      vfs.FS
	DataDir string
	Storage vtop.StorageID
	// Dir is empty if the files are in DataDir. Otherwise they are in a subdirectory of Dir that is named after Storage,
	// so that a node never overwrites the journal of another node.
	Dir string
	// FileBytes is the size of each new file. Resize can enlarge it later.
	FileBytes int64
	// CheckSpace returns an error if DataDir has no room for a new file.
	CheckSpace func(bytes int64) error
	// OnSync receives the duration of each round's sync.
	OnSync func(time.Duration)
	Log    hclog.Logger
	// WriteLarge, if set, fills a new file in pieces that don't delay other writes. It calls write and sync for each.
	WriteLarge func(size int64, write func(bytes int64) error, sync func() error) error
}

func (c *Config) filesDir() string {
	if c.Dir == "" {
		return c.DataDir
	}
	return filepath.Join(c.Dir, c.Storage.String())
}

func (c *Config) path(file int) string { return filepath.Join(c.filesDir(), strconv.Itoa(file)+Suffix) }

// Journal is the write journal of one node. Commit, Blocks and Failure may run concurrently with each other and with
// Recycle, and Vanished with any call. All other calls must be sequential.
type Journal struct {
	cfg  Config
	lock io.Closer
	due  wait.Signal
	// salts includes every salt that StateFile may contain, even after a failed write of it. Recycle changes it
	// under mu.
	salts [2]salt
	// sizes are those of the files that are open or have a salt. Only that of a released file changes, under mu.
	sizes [2]int64
	// files are opened on first use. The active one belongs to the holder of writeMu.
	files [2]vfs.File
	// remains says where each file still has blocks of its finished uses (erase.go).
	remains [2]remains

	// writeMu is held across a round's write and sync. Meanwhile, the next round forms.
	writeMu iolock.Mutex
	// active is the index of the file that receives blocks, or none. pos is the position of its next block.
	active int
	pos    int64
	// used is true if Commit was called since the last Recycle.
	used bool

	// mu is never held across I/O. It is taken after writeMu.
	mu      sync.Mutex
	forming *round
	spare   []byte
	failure error
}

const none = -1

// round is the blocks that share one write and one sync.
type round struct {
	blocks []byte
	// done is closed once durable is set. It is nil while the round has one member.
	done             chan struct{}
	durable, written bool
}

// Open locks the journal's directory. Call Load next, or Clear for a new data directory.
func Open(cfg Config) (*Journal, error) {
	j := &Journal{cfg: cfg, active: none, due: wait.NewSignal()}
	if cfg.Dir == "" {
		return j, nil
	}
	err := vfs.MkdirAllSync(cfg.FS, cfg.filesDir())
	if err == nil {
		j.lock, err = cfg.FS.Lock(filepath.Join(cfg.filesDir(), layout.LockFile))
	}
	if err != nil {
		return nil, fmt.Errorf("open journal directory %s: %w", cfg.Dir, err)
	}
	return j, nil
}

// Dir returns the directory that contains the two files.
func (j *Journal) Dir() string { return j.cfg.filesDir() }

// Load returns the blocks that the previous process left. They stay in the journal until Clear or Recycle. After an
// error, acknowledged records may be missing from the result.
func (j *Journal) Load() ([]Block, error) {
	st, err := j.cfg.readState()
	if err != nil {
		return nil, err
	}
	j.salts, j.sizes = st.salts, st.sizes
	for i, s := range st.salts {
		if s.inUse() {
			j.remains[i].add(st.sizes[i])
		}
	}
	blocks, skipped, err := j.cfg.readBlocks(st.salts, st.sizes)
	if err == nil {
		j.removeEarlier()
		j.removeFromDataDir(st)
	}
	if skipped != nil && err == nil {
		j.cfg.Log.Error("treating unreadable pages of the write journal as damaged; check the disk", "error", skipped)
	}
	if err != nil && st.dir != j.cfg.Dir {
		err = fmt.Errorf("%w (the journal directory is set to %q, but was %q in the previous run)", err, j.cfg.Dir, st.dir)
	}
	return blocks, err
}

// CheckState returns an error if the StateFile in dataDir cannot be read.
func CheckState(fsys vfs.FS, dataDir string) error {
	_, err := (&Config{FS: fsys, DataDir: dataDir}).readState()
	return err
}

// Read returns the blocks of a stopped node, from the directory that it last used. It changes nothing.
func Read(fsys vfs.FS, dataDir string, id vtop.StorageID) ([]Block, error) {
	cfg := Config{FS: fsys, DataDir: dataDir, Storage: id}
	st, err := cfg.readState()
	if err != nil {
		return nil, err
	}
	cfg.Dir = st.dir
	blocks, _, err := cfg.readBlocks(st.salts, st.sizes)
	return blocks, err
}

func (c *Config) readState() (st state, err error) {
	name := filepath.Join(c.DataDir, StateFile)
	data, err := vfs.ReadFile(c.FS, name, codec.MaxFile)
	if err == nil {
		st, err = decodeState(data)
	}
	if err != nil {
		return state{}, fmt.Errorf("read %s: %w", name, err)
	}
	return st, nil
}

// Blocks reads the unreleased files. The result is in no particular order.
func (j *Journal) Blocks() ([]Block, error) {
	j.mu.Lock()
	salts, sizes := j.salts, j.sizes
	j.mu.Unlock()
	blocks, skipped, err := j.cfg.readBlocks(salts, sizes)
	return blocks, errors.Join(skipped, err)
}

// Commit appends blocks and reports whether they are durable. If not, they may still be replayed, unless written is
// false too: they have then reached no file.
//
// The first caller of a round writes it, as soon as the previous round has ended. A round never waits for more
// members. The number of callers limits its size (I13).
func (j *Journal) Commit(blocks []Block) (durable, written bool) {
	j.mu.Lock()
	r, first := j.forming, j.forming == nil
	if first {
		r = &round{blocks: j.spare}
		j.forming, j.spare = r, nil
	} else if r.done == nil {
		r.done = make(chan struct{})
	}
	for _, b := range blocks {
		r.blocks = appendBlock(r.blocks, b)
	}
	j.mu.Unlock()
	if first {
		j.run(r)
	} else {
		<-r.done
	}
	return r.durable, r.written
}

// run waits for the previous round, closes r to new members, writes it, and wakes its members.
func (j *Journal) run(r *round) {
	j.writeMu.Lock()
	j.mu.Lock()
	j.forming = nil
	j.mu.Unlock()
	r.written = j.active != none && j.files[j.active] != nil && j.pos+int64(len(r.blocks)) <= j.sizes[j.active]
	r.durable, j.used = r.written && j.write(r.blocks), true
	// Ask for the next file early, so that writes still fit in this one while Recycle prepares it.
	if !r.durable || j.isNearlyFull() {
		j.due.Send()
	}
	j.writeMu.Unlock()
	j.mu.Lock()
	j.spare = r.blocks[:0]
	j.mu.Unlock()
	if r.done != nil {
		close(r.done)
	}
}

// isNearlyFull requires writeMu.
func (j *Journal) isNearlyFull() bool { return j.active != none && j.pos > j.sizes[j.active]/8*7 }

// write appends encoded blocks to the active file and syncs it. The caller holds writeMu.
func (j *Journal) write(blocks []byte) (durable bool) {
	f := j.files[j.active]
	setSalt(blocks, j.salts[j.active])
	_, err := f.WriteAt(blocks, j.pos)
	if err == nil {
		began := time.Now()
		err = f.SyncData()
		j.cfg.OnSync(time.Since(began))
	}
	if err != nil {
		j.cfg.Log.Error("the write journal failed; syncing each segment file until it works again", "error", err)
		j.closeFile(j.active) // it must never be synced again (E10)
		return false
	}
	j.pos += int64(len(blocks))
	return true
}

// closeFile abandons a file. Its next use creates a new one.
func (j *Journal) closeFile(i int) {
	if j.files[i] != nil {
		_ = j.files[i].Close() // every acknowledged block is already synced
		j.files[i] = nil
	}
}

// Close closes the files without releasing them. No Commit may be running.
func (j *Journal) Close() error {
	j.activate(none)
	j.closeFile(0)
	j.closeFile(1)
	if j.lock == nil {
		return nil
	}
	return j.lock.Close()
}
