package raftdb

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bbolterrors "go.etcd.io/bbolt/errors"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/diskreserve"
	"github.com/vtop-log/vtop/storage/vfs"
)

// ErrDamaged: raft.db or a snapshot does not have the contents that Raft wrote.
var ErrDamaged = errors.New("raft.db is damaged")

// errDamagedPage: data in raft.db can't be read, or was changed.
var errDamagedPage = errors.New("unreadable")

// ErrLocked: another process has raft.db open.
var ErrLocked = errors.New("raft.db is in use by another process")

// The names in a Raft directory.
const (
	FileName      = "raft.db"
	SnapshotsName = "snapshots"
)

const (
	asidePrefix = "aside-"
	// boltTimeout limits the wait for the lock on raft.db. Otherwise a second process would wait indefinitely.
	boltTimeout = time.Second
	// SnapshotsKept is the number of snapshots on disk.
	SnapshotsKept = 2
	serverIDKey   = "vtop-server-id"
)

// CurrentTermKey is the key under which Raft keeps its term.
var CurrentTermKey = []byte("CurrentTerm")

// DB has the durable state of a Raft server. It is opened before the node knows its cluster, because the
// server id is stored in raft.db and is part of a pledge.
type DB struct {
	Dir       string
	Bolt      *File
	Log       *TimedLog
	Votes     *VoteRecord
	Snapshots SnapshotStore
	ServerID  raft.ServerID
	// Found is the state on the disk when it was opened.
	Found   Contents
	Reserve Reserve
	// Damage is set if the state can't be used. Then only Dir, Log and HasState are set.
	Damage error
	// HasState: Raft has written something here before.
	HasState atomic.Bool
}

// Open opens or creates dir/raft.db and dir/snapshots. The server id is "name/random". It includes the node
// name, so that the Raft configuration shows which node a server belongs to, even if the node is not registered.
func Open(dir string, name vtop.NodeName, log hclog.Logger) (*DB, error) {
	if err := vfs.MkdirAllSync(vfs.OS(), dir); err != nil {
		return nil, fmt.Errorf("raft directory: %w", err)
	}
	path := filepath.Join(dir, FileName)
	bolt, err := openBolt(path)
	if err != nil {
		return nil, err
	}
	file := &File{path: path, bolt: bolt}
	s := &DB{Dir: dir, Bolt: file, Log: newTimedLog(file), Reserve: Reserve{path: path}}
	s.RefillReserve(log)
	if err := s.init(name, log); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return s, nil
}

// Unusable represents the files in dir after Open has found them damaged.
func Unusable(dir string, damage error) *DB {
	s := &DB{Dir: dir, Log: newTimedLog(nil), Damage: damage}
	s.HasState.Store(true)
	return s
}

func (s *DB) init(name vtop.NodeName, log hclog.Logger) error {
	if err := vfs.OS().SyncDir(s.Dir); err != nil {
		return fmt.Errorf("raft directory: %w", err)
	}
	snaps, err := OpenSnapshots(s.Dir, log)
	if err != nil {
		return err
	}
	// The previous process may have ended between the rename of a snapshot and its sync.
	if err := vfs.OS().SyncDir(snaps.dir); err != nil && !diskreserve.IsFull(err) {
		return writeError(snaps.dir, err)
	}
	s.Snapshots = snaps
	s.Snapshots.fail = s.Bolt.fail
	if err := snaps.removeUnfinished(""); err != nil {
		log.Warn("failed to remove an unfinished snapshot", "error", err)
	}
	if s.Votes, err = openVoteRecord(s.Bolt); err != nil {
		return DamageError(s.Path(), err)
	}
	if err := Guard(func() error { return s.checkState(log) }); err != nil {
		return DamageError(s.Path(), err)
	}
	s.HasState.Store(s.Found.Index > 0 || s.Found.Term > 0)
	if s.ServerID, err = s.loadServerID(name); err != nil {
		return err
	}
	if owner := ServerName(s.ServerID); owner != name {
		return fmt.Errorf("raft directory %s belongs to node %q, but this node has the name %q: use the old name or "+
			"another data directory",
			s.Dir, owner, name)
	}
	return nil
}

// Contents is what a Raft server has on its disk: the end of its log, its term, and the voters in its newest
// configuration.
type Contents struct {
	Index, Term uint64
	Voters      []raft.Server
}

// checkState verifies all of Raft's files before Raft runs: that every entry and snapshot is intact, and that
// none is missing. It sets s.Found. A damaged snapshot is moved away if an older one and the log replace it, so
// that it is never sent to another node.
func (s *DB) checkState(log hclog.Logger) error {
	snapshot, bad, lost, err := s.Snapshots.verify()
	if err != nil {
		return err
	}
	first, err := s.Bolt.FirstIndex()
	if err != nil {
		return err
	}
	last, err := s.Bolt.LastIndex()
	if err != nil {
		return err
	}
	switch {
	case lost > max(snapshot.Index, last):
		return fmt.Errorf("snapshot %s: %w: the log ends at index %d", strings.Join(bad, ", "), errChecksum, last)
	case first > snapshot.Index+1:
		return fmt.Errorf("the log starts at index %d, but the newest readable snapshot ends at index %d: the entries "+
			"between them are missing",
			first, snapshot.Index)
	}
	servers := snapshot.Configuration.Servers
	var gapEnd uint64
	for i := first; i > 0 && i <= last; i++ {
		var entry raft.Log
		if err := ReadEntry(s.Bolt, i, &entry); errors.Is(err, raft.ErrLogNotFound) && i <= snapshot.Index {
			gapEnd = i
		} else if err != nil {
			return err
		}
		if entry.Type == raft.LogConfiguration && i > snapshot.Index {
			servers = raft.DecodeConfiguration(entry.Data).Servers
		}
	}
	// Raft keeps the end of the old log when it installs a snapshot from the leader. Nothing needs those entries.
	if gapEnd > 0 {
		if err := s.Bolt.DeleteRange(first, gapEnd); errors.Is(err, ErrWriteFailed) {
			return err
		} else if err != nil {
			log.Warn("failed to delete the log entries that a snapshot has replaced", "error", err)
		}
	}
	s.Found.Index = max(snapshot.Index, last)
	s.Found.Voters = VotersOf(servers)
	if s.Found.Term, err = s.Votes.GetUint64(CurrentTermKey); err != nil && !errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return err
	}
	return s.setSnapshotsAside(bad, log)
}

func (s *DB) setSnapshotsAside(names []string, log hclog.Logger) error {
	if len(names) == 0 {
		return nil
	}
	aside, err := makeAside(s.Dir, time.Now())
	if err != nil {
		return err
	}
	for _, name := range names {
		log.Warn("moved a damaged snapshot away; an older snapshot and the log have the same state",
			"snapshot", name, "to", aside)
		if err := os.Rename(filepath.Join(s.Snapshots.dir, name), filepath.Join(aside, name)); err != nil {
			return err
		}
	}
	return vfs.OS().SyncDir(s.Snapshots.dir)
}

func (s *DB) loadServerID(name vtop.NodeName) (raft.ServerID, error) {
	id, err := s.Votes.Get([]byte(serverIDKey))
	switch {
	case err == nil && len(id) > 0:
		return raft.ServerID(id), nil
	case err != nil && !errors.Is(err, raftboltdb.ErrKeyNotFound):
		return "", DamageError(s.Path(), err)
	case s.HasState.Load():
		return "", DamageError(s.Path(), errors.New("it holds Raft state but no server id"))
	}
	var raw [8]byte
	_, _ = rand.Read(raw[:]) // it never fails
	fresh := string(name) + "/" + hex.EncodeToString(raw[:])
	if err := s.Votes.Set([]byte(serverIDKey), []byte(fresh)); err != nil {
		return "", fmt.Errorf("store the Raft server id: %w", err)
	}
	return raft.ServerID(fresh), nil
}

// Path returns the path of raft.db.
func (s *DB) Path() string { return filepath.Join(s.Dir, FileName) }

// Close closes raft.db.
func (s *DB) Close() error {
	if s.Damage != nil {
		return nil
	}
	return s.Bolt.Close()
}

// SetAside durably moves raft.db and the snapshots into a new subdirectory, where an operator can examine them.
// The DB must be closed. The next Open creates a new server.
func SetAside(dir string, now time.Time) (string, error) {
	aside, err := makeAside(dir, now)
	if err != nil {
		return "", err
	}
	// raft.db is moved first. After a crash, the next attempt moves the snapshots; but a raft.db without its snapshots
	// would count as damaged.
	for _, name := range []string{FileName, SnapshotsName} {
		err := os.Rename(filepath.Join(dir, name), filepath.Join(aside, name))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return "", fmt.Errorf("move %s away: %w", name, err)
		}
	}
	return aside, errors.Join(vfs.OS().SyncDir(aside), vfs.OS().SyncDir(dir))
}

func makeAside(dir string, now time.Time) (string, error) {
	aside := filepath.Join(dir, asidePrefix+now.UTC().Format("20060102T150405.000000000"))
	return aside, vfs.MkdirAllSync(vfs.OS(), aside)
}

// openBolt verifies every page of an existing file before the file is used. Otherwise a torn page would cause a
// panic in Raft's loop hours later.
func openBolt(path string) (*raftboltdb.BoltStore, error) {
	options := func() *bbolt.Options {
		return &bbolt.Options{Timeout: boltTimeout, NoFreelistSync: true, FreelistType: bbolt.FreelistMapType}
	}
	if err := readBack(path); err != nil {
		return nil, fmt.Errorf("read %s from the disk: %w", path, err)
	}
	if err := checkBolt(path, options()); err != nil {
		return nil, err
	}
	var store *raftboltdb.BoltStore
	err := Guard(func() (err error) {
		store, err = raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: options()})
		return err
	})
	switch {
	case err == nil:
		return store, nil
	case isDiskError(err): // the pages were intact, so the first transaction has failed
		return nil, writeError(path, err)
	}
	return nil, boltError(path, err)
}

// isDiskError reports whether a system call has failed for another reason than a full disk or a permission.
func isDiskError(err error) bool {
	_, fromKernel := errors.AsType[syscall.Errno](err)
	return fromKernel && !diskreserve.IsFull(err) && !errors.Is(err, os.ErrPermission)
}

// checkBolt verifies the file without writing to it, while bbolt has it open read-only and holds the lock. It
// does this first, because bbolt reads the pages on its own goroutine when it opens a file for writing without a
// stored free list, and a panic there can't be recovered.
func checkBolt(path string, options *bbolt.Options) error {
	options.ReadOnly = true
	// An empty file was being created when the power failed. It never had any contents.
	if info, err := os.Stat(path); errors.Is(err, os.ErrNotExist) || err == nil && info.Size() == 0 {
		return nil
	}
	err := Guard(func() error {
		db, err := bbolt.Open(path, 0o600, options)
		if err != nil {
			return err
		}
		defer db.Close()
		return checkPages(path)
	})
	if err != nil {
		return boltError(path, err)
	}
	return nil
}

// Guard converts a panic into an error without a stack trace. bbolt panics on damaged pages, and the process gets
// a page fault beyond the end of a file that is too short.
func Guard(fn func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%w: %v", errDamagedPage, r)
		}
	}()
	return fn()
}

func boltError(path string, err error) error {
	switch {
	case errors.Is(err, bbolterrors.ErrTimeout):
		return fmt.Errorf("%s: %w", path, ErrLocked)
	case errors.Is(err, os.ErrPermission):
		return err
	}
	return DamageError(path, err)
}

// DamageError returns an error of one line that matches ErrDamaged, unless the cause is a full disk or a failed write.
func DamageError(path string, cause error) error {
	if errors.Is(cause, ErrWriteFailed) {
		return cause
	}
	if diskreserve.MentionsFull(cause) {
		return fmt.Errorf("%s: %w: the file is not damaged; free space and restart", path, cause)
	}
	text, _, _ := strings.Cut(cause.Error(), "\n")
	return fmt.Errorf("%s: %w (%s)", path, ErrDamaged, text)
}

// Bootstrap writes the first log entry, which is the configuration with the founders, if the log is empty. It
// does the same as raft.BootstrapCluster, but can be repeated after a crash. It is safe on every founder, because
// the entry at index 1 in term 1 is the same on all of them, and none of them gets another one.
func (s *DB) Bootstrap(founders []raft.Server) error {
	if s.Found.Index > 0 {
		return nil
	}
	if s.Found.Term == 0 {
		if err := s.Votes.SetUint64(CurrentTermKey, 1); err != nil {
			return err
		}
	}
	config := raft.Configuration{Servers: founders}
	s.HasState.Store(true)
	first := &raft.Log{
		Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(config), AppendedAt: time.Unix(0, 0),
	}
	first.Extensions = entrySum(first)
	return s.Bolt.StoreLog(first)
}
