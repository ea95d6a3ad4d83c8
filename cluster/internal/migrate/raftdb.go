package migrate

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/vtop-log/vtop/storage/vfs"
)

const (
	raftDBFile = "raft.db"
	// In format 1, each of stableKeys is a key in raft.db. In format 2, the value of voteRecordKey has them all.
	serverIDKey, voteRecordKey = "vtop-server-id", "vtop-vote-record"
	// copyAttempts limits how often raft.db is copied while a running node keeps changing it.
	copyAttempts = 200
)

var stableKeys = []string{serverIDKey, "CurrentTerm", "LastVoteTerm", "LastVoteCand"}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// errBadRaft means that the files were read, but are not intact metadata of format 1.
var errBadRaft = errors.New("the metadata is damaged")

func badRaft(dir string, cause error) error {
	return fmt.Errorf("%w: %w. If a majority of the other Raft voters is intact, move %s away and start again: the node "+
		"keeps its records, and gets the metadata from them", errBadRaft, cause, dir)
}

// raftState is everything that a Raft server of format 1 has stored.
type raftState struct {
	dir string
	// exists is false if there is no raft.db, or if its creation was interrupted.
	exists bool
	stable map[string][]byte
	// entries is the end of the log without a gap. Raft leaves older entries before a gap when it installs a snapshot.
	entries []*raft.Log
	// snapshots has the intact ones, newest first.
	snapshots []snapshot
}

// readRaft reads a copy of raft.db, and then the snapshots. In this order, a running node can't have dropped entries
// that no snapshot has.
func (d Dir) readRaft() (*raftState, error) {
	r := &raftState{dir: d.path(raftDir), stable: map[string][]byte{}}
	info, err := d.FS.Stat(d.path(raftDir, raftDBFile))
	if errors.Is(err, fs.ErrNotExist) || err == nil && info.Size == 0 {
		return r, nil
	}
	err = d.withScratch(func(path string) error {
		if err := d.copyRaftDB(path); err != nil {
			return err
		}
		if err := guard(func() error { return r.readDB(path) }); err != nil {
			return badRaft(r.dir, fmt.Errorf("%s: %w", raftDBFile, err))
		}
		return nil
	})
	if err == nil {
		r.snapshots, err = d.readSnapshots()
	}
	return r, err
}

// withScratch calls use with the name of a file that does not exist yet, and deletes that file afterwards.
func (d Dir) withScratch(use func(path string) error) error {
	if d.Scratch == "" {
		return errors.New("no scratch directory is set")
	}
	if err := errors.Join(os.RemoveAll(d.Scratch), os.MkdirAll(d.Scratch, 0o700)); err != nil {
		return err
	}
	return errors.Join(use(filepath.Join(d.Scratch, raftDBFile)), os.RemoveAll(d.Scratch))
}

// copyRaftDB copies raft.db without its lock. bbolt ends each transaction by writing one of the first two pages, and
// until then it overwrites no page that is in use. So a copy is consistent if these pages have not changed meanwhile.
func (d Dir) copyRaftDB(to string) error {
	name := d.path(raftDir, raftDBFile)
	from, err := d.FS.Open(name)
	if err != nil {
		return err
	}
	defer from.Close()
	head := func() []byte {
		pages := make([]byte, 2*os.Getpagesize())
		n, _ := from.ReadAt(pages, 0) // the copy reports an error
		return pages[:n]
	}
	for range copyAttempts {
		before := head()
		size, err := from.Size()
		if err != nil {
			return err
		}
		copied, err := vfs.OS().Create(to)
		if err != nil {
			return err
		}
		if err := errors.Join(vfs.Copy(copied, from, size), copied.Close()); err != nil || bytes.Equal(before, head()) {
			return err
		}
	}
	return fmt.Errorf("%s changed during each of %d attempts to copy it: try again when the node is less busy", name,
		copyAttempts)
}

// guard converts a panic to an error. bbolt panics on damaged pages, and Raft on a damaged configuration.
func guard(do func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%v", cause)
		}
	}()
	return do()
}

func (r *raftState) readDB(path string) error {
	db, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: &bbolt.Options{ReadOnly: true}})
	if err != nil {
		return err
	}
	defer db.Close()
	for _, key := range stableKeys {
		if value, err := db.Get([]byte(key)); err == nil {
			r.stable[key] = value
		} else if !errors.Is(err, raftboltdb.ErrKeyNotFound) {
			return err
		}
	}
	last, err := db.LastIndex()
	if err != nil {
		return err
	}
	if r.exists = len(r.stable[serverIDKey]) > 0; !r.exists && last > 0 {
		return errors.New("it has entries, but no server id of format 1")
	}
	for index := last; index > 0; index-- {
		entry := new(raft.Log)
		if err := db.GetLog(index, entry); errors.Is(err, raft.ErrLogNotFound) {
			break
		} else if err != nil || entry.Index != index {
			return errors.Join(fmt.Errorf("entry %d can't be read, or has index %d", index, entry.Index), err)
		}
		if entry.Type == raft.LogConfiguration {
			entry.Data = raft.EncodeConfiguration(withServerIDs(raft.DecodeConfiguration(entry.Data)))
		}
		r.entries = append(r.entries, entry)
	}
	slices.Reverse(r.entries)
	return nil
}

// withServerIDs returns a configuration whose addresses have the form of format 2: SERVER-ID@HOST:PORT.
func withServerIDs(old raft.Configuration) raft.Configuration {
	c := old.Clone()
	for i, s := range c.Servers {
		c.Servers[i].Address = raft.ServerAddress(string(s.ID) + "@" + hostPort(s.Address))
	}
	return c
}

func hostPort(address raft.ServerAddress) string {
	return string(address[strings.LastIndexByte(string(address), '@')+1:])
}

// servers returns the newest configuration.
func (r *raftState) servers() raft.Configuration {
	for _, entry := range slices.Backward(r.entries) {
		if entry.Type == raft.LogConfiguration {
			return raft.DecodeConfiguration(entry.Data)
		}
	}
	if len(r.snapshots) == 0 {
		return raft.Configuration{}
	}
	return r.snapshots[0].meta.Configuration
}

// encodeRaftDB returns a raft.db of format 2 with the same server id, term, vote and entries.
func (d Dir) encodeRaftDB(r *raftState) (data []byte, err error) {
	if !r.exists {
		return nil, nil
	}
	votes, err := json.Marshal(r.stable)
	if err != nil {
		return nil, err
	}
	for _, entry := range r.entries {
		head := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, entry.Index), entry.Term)
		sum := crc32.Update(crc32.Checksum(append(head, byte(entry.Type)), castagnoli), castagnoli, entry.Data)
		entry.Extensions = binary.BigEndian.AppendUint32(nil, sum)
	}
	err = d.withScratch(func(path string) error {
		db, err := raftboltdb.New(raftboltdb.Options{Path: path, NoSync: true,
			BoltOptions: &bbolt.Options{NoFreelistSync: true, FreelistType: bbolt.FreelistMapType}})
		if err != nil {
			return err
		}
		record := append(binary.BigEndian.AppendUint32(nil, crc32.Checksum(votes, castagnoli)), votes...)
		if err := errors.Join(db.Set([]byte(voteRecordKey), record), db.StoreLogs(r.entries), db.Close()); err != nil {
			return err
		}
		data, err = os.ReadFile(path)
		return err
	})
	return data, err
}
