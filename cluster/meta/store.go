package meta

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
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bbolterrors "go.etcd.io/bbolt/errors"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/vfs"
)

// ErrBadRaftDB: raft.db or a snapshot does not have the contents that Raft wrote.
var ErrBadRaftDB = errors.New("raft.db is damaged")

// errDamagedPage: data in raft.db can't be read, or was changed.
var errDamagedPage = errors.New("unreadable")

// ErrRaftDBLocked: another process has raft.db open.
var ErrRaftDBLocked = errors.New("raft.db is in use by another process")

const (
	raftDBName    = "raft.db"
	snapshotsName = "snapshots"
	asidePrefix   = "aside-"
	// boltTimeout limits the wait for the lock on raft.db. Otherwise a second process would wait indefinitely.
	boltTimeout = time.Second
	// logCacheEntries is the number of recent Raft entries in memory, so that replication does not have to read
	// them from disk.
	logCacheEntries = 512
	// snapshotsKept is the number of snapshots on disk.
	snapshotsKept = 2
	serverIDKey   = "vtop-server-id"
)

// stores has the durable state of a Raft server. It is opened before the node knows its cluster, because the
// server id is stored in raft.db and is part of a pledge.
type stores struct {
	dir       string
	bolt      *raftboltdb.BoltStore
	log       *timedStore
	votes     *voteRecord
	snapshots snapshotStore
	serverID  raft.ServerID
	// found is the state on the disk when it was opened.
	found raftDisk
	room  reserve
	// damage is set if the state can't be used; see rebuild. Then only dir, log and hasState are set.
	damage error
	// hasState: Raft has written something here before.
	hasState atomic.Bool
}

// openStores opens or creates dir/raft.db and dir/snapshots. The server id is "name/random". It includes the node
// name, so that the Raft configuration shows which node a server belongs to, even if the node is not registered.
func openStores(dir string, name vtop.NodeName, log hclog.Logger) (*stores, error) {
	if err := vfs.MkdirAllSync(vfs.OS(), dir); err != nil {
		return nil, fmt.Errorf("raft directory: %w", err)
	}
	bolt, err := openBolt(filepath.Join(dir, raftDBName))
	if err != nil {
		return nil, err
	}
	s := &stores{dir: dir, bolt: bolt, log: newTimedStore(bolt), room: reserve{path: filepath.Join(dir, raftDBName)}}
	s.refill(log)
	if err := s.init(name, log); err != nil {
		return nil, errors.Join(err, bolt.Close())
	}
	return s, nil
}

func (s *stores) init(name vtop.NodeName, log hclog.Logger) error {
	if err := vfs.OS().SyncDir(s.dir); err != nil {
		return fmt.Errorf("raft directory: %w", err)
	}
	snaps, err := openSnapshots(s.dir, log)
	if err != nil {
		return err
	}
	s.snapshots = snaps
	if s.votes, err = openVoteRecord(s.bolt); err != nil {
		return damagedDB(s.path(), err)
	}
	if err := guard(func() error { return s.checkState(log) }); err != nil {
		return damagedDB(s.path(), err)
	}
	s.hasState.Store(s.found.index > 0 || s.found.term > 0)
	if s.serverID, err = s.loadServerID(name); err != nil {
		return err
	}
	if owner := serverName(s.serverID); owner != name {
		return fmt.Errorf("raft directory %s belongs to node %q, but this node has the name %q: use the old name or "+
			"another data directory",
			s.dir, owner, name)
	}
	return nil
}

// raftDisk is what a Raft server has on its disk: the end of its log, its term, and the voters in its newest
// configuration.
type raftDisk struct {
	index, term uint64
	voters      []raft.Server
}

// checkState verifies all of Raft's files before Raft runs: that every entry and snapshot is intact, and that
// none is missing. It sets s.found. A damaged snapshot is moved away if an older one and the log replace it, so
// that it is never sent to another node.
func (s *stores) checkState(log hclog.Logger) error {
	snapshot, bad, lost, err := s.snapshots.verify()
	if err != nil {
		return err
	}
	first, err := s.bolt.FirstIndex()
	if err != nil {
		return err
	}
	last, err := s.bolt.LastIndex()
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
		if err := readEntry(s.bolt, i, &entry); errors.Is(err, raft.ErrLogNotFound) && i <= snapshot.Index {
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
		if err := s.bolt.DeleteRange(first, gapEnd); err != nil {
			log.Warn("failed to delete the log entries that a snapshot has replaced", "error", err)
		}
	}
	s.found.index = max(snapshot.Index, last)
	s.found.voters = votersOf(servers)
	if s.found.term, err = s.votes.GetUint64(currentTermKey); err != nil && !errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return err
	}
	return s.setSnapshotsAside(bad, log)
}

func (s *stores) setSnapshotsAside(names []string, log hclog.Logger) error {
	if len(names) == 0 {
		return nil
	}
	aside, err := makeAside(s.dir, time.Now())
	if err != nil {
		return err
	}
	for _, name := range names {
		log.Warn("moved a damaged snapshot away; an older snapshot and the log have the same state",
			"snapshot", name, "to", aside)
		if err := os.Rename(filepath.Join(s.snapshots.dir, name), filepath.Join(aside, name)); err != nil {
			return err
		}
	}
	return vfs.OS().SyncDir(s.snapshots.dir)
}

func (s *stores) loadServerID(name vtop.NodeName) (raft.ServerID, error) {
	id, err := s.votes.Get([]byte(serverIDKey))
	switch {
	case err == nil && len(id) > 0:
		return raft.ServerID(id), nil
	case err != nil && !errors.Is(err, raftboltdb.ErrKeyNotFound):
		return "", damagedDB(s.path(), err)
	case s.hasState.Load():
		return "", damagedDB(s.path(), errors.New("it holds Raft state but no server id"))
	}
	var raw [8]byte
	_, _ = rand.Read(raw[:]) // it never fails
	fresh := string(name) + "/" + hex.EncodeToString(raw[:])
	if err := s.votes.Set([]byte(serverIDKey), []byte(fresh)); err != nil {
		return "", fmt.Errorf("store the Raft server id: %w", err)
	}
	return raft.ServerID(fresh), nil
}

// serverName returns the node name in a server id; empty if the id does not have the format of openStores.
func serverName(id raft.ServerID) vtop.NodeName {
	name, _, ok := cutLast(string(id), '/')
	if !ok {
		return ""
	}
	return vtop.NodeName(name)
}

func cutLast(s string, sep byte) (before, after string, ok bool) {
	if i := strings.LastIndexByte(s, sep); i >= 0 {
		return s[:i], s[i+1:], true
	}
	return s, "", false
}

func (s *stores) path() string { return filepath.Join(s.dir, raftDBName) }

func (s *stores) close() error {
	if s.damage != nil {
		return nil
	}
	return s.bolt.Close()
}

// setAside durably moves raft.db and the snapshots into a new subdirectory, where an operator can examine them.
// The stores must be closed. The next openStores creates a new server.
func setAside(dir string, now time.Time) (string, error) {
	aside, err := makeAside(dir, now)
	if err != nil {
		return "", err
	}
	// raft.db is moved first. After a crash, the next attempt moves the snapshots; but a raft.db without its snapshots
	// would count as damaged.
	for _, name := range []string{raftDBName, snapshotsName} {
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
	err := guard(func() (err error) {
		store, err = raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: options()})
		return err
	})
	if err != nil {
		return nil, boltError(path, err)
	}
	return store, nil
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
	err := guard(func() error {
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

// guard converts a panic into an error without a stack trace. bbolt panics on damaged pages, and the process gets
// a page fault beyond the end of a file that is too short.
func guard(fn func() error) (err error) {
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
		return fmt.Errorf("%s: %w", path, ErrRaftDBLocked)
	case errors.Is(err, os.ErrPermission):
		return err
	}
	return damagedDB(path, err)
}

func damagedDB(path string, cause error) error {
	if noRoom(cause) {
		return fmt.Errorf("%s: %w: the file is not damaged; free space and restart", path, cause)
	}
	text, _, _ := strings.Cut(cause.Error(), "\n")
	return fmt.Errorf("%s: %w (%s)", path, ErrBadRaftDB, text)
}
