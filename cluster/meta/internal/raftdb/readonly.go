package raftdb

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
)

// ReadOnly is a raft.db that is open for reading its log.
type ReadOnly struct {
	*raftboltdb.BoltStore
	ServerID raft.ServerID
	// Term is set only by OpenStopped.
	Term uint64
}

// OpenStopped verifies and opens the raft.db of a server that is not running.
func OpenStopped(dir string) (_ *ReadOnly, err error) {
	path := filepath.Join(dir, FileName)
	if _, err := os.Stat(path); err != nil {
		return nil, err
	}
	options := &bbolt.Options{Timeout: boltTimeout, ReadOnly: true}
	if err := checkBolt(path, options); err != nil {
		return nil, err
	}
	bolt, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: options})
	if err != nil {
		return nil, boltError(path, err)
	}
	defer closeAfter(&err, bolt)
	votes, err := openVoteRecord(bolt)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	id, err := votes.Get([]byte(serverIDKey))
	if err != nil {
		return nil, fmt.Errorf("%s: Raft server id: %w", path, err)
	}
	term, err := votes.GetUint64(CurrentTermKey)
	if err != nil {
		return nil, fmt.Errorf("%s: Raft term: %w", path, err)
	}
	return &ReadOnly{BoltStore: bolt, ServerID: raft.ServerID(id), Term: term}, nil
}

// OpenCopy opens a raft.db that CopyLive has written, and so has verified.
func OpenCopy(dir string) (_ *ReadOnly, err error) {
	bolt, err := raftboltdb.New(raftboltdb.Options{Path: filepath.Join(dir, FileName),
		BoltOptions: &bbolt.Options{ReadOnly: true}})
	if err != nil {
		return nil, err
	}
	defer closeAfter(&err, bolt)
	votes, err := openVoteRecord(bolt)
	if err != nil {
		return nil, err
	}
	id, err := votes.Get([]byte(serverIDKey))
	if err != nil {
		return nil, err
	}
	return &ReadOnly{BoltStore: bolt, ServerID: raft.ServerID(id)}, nil
}

// closeAfter closes a file that was only read, if *err is set.
func closeAfter(err *error, bolt *raftboltdb.BoltStore) {
	if *err != nil {
		_ = bolt.Close()
	}
}
