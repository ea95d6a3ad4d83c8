package raftdb

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// voteRecordKey is the key of the vote record in raft.db.
const voteRecordKey = "vtop-vote-record"

// VoteRecord has what a Raft server must never forget, apart from its log: its id, its term, and its vote in that
// term. They are stored as one value with one checksum, so that a changed or missing term can't make the server
// vote twice. It implements raft.StableStore.
type VoteRecord struct {
	bolt valueStore
	// writing is held during a write. Readers get the last durable values.
	writing sync.Mutex
	values  atomic.Pointer[map[string][]byte]
	// beforeCommit is set by DB.DelaySyncs.
	beforeCommit func()
}

// valueStore is a File, or a raft.db that a tool has opened for reading.
type valueStore interface {
	Get(key []byte) ([]byte, error)
	Set(key, value []byte) error
}

// openVoteRecord reads the record. A new raft.db has none.
func openVoteRecord(bolt valueStore) (*VoteRecord, error) {
	r := &VoteRecord{bolt: bolt}
	values := map[string][]byte{}
	raw, err := bolt.Get([]byte(voteRecordKey))
	switch {
	case errors.Is(err, raftboltdb.ErrKeyNotFound):
	case err != nil:
		return nil, err
	case len(raw) < 4 || binary.BigEndian.Uint32(raw) != crc32.Checksum(raw[4:], castagnoli):
		return nil, fmt.Errorf("vote record of %d bytes: %w", len(raw), errChecksum)
	default:
		if err := json.Unmarshal(raw[4:], &values); err != nil {
			return nil, fmt.Errorf("vote record: %w", err)
		}
	}
	r.values.Store(&values)
	return r, nil
}

// Set implements raft.StableStore.
func (r *VoteRecord) Set(key, val []byte) error {
	r.writing.Lock()
	defer r.writing.Unlock()
	values := maps.Clone(*r.values.Load())
	values[string(key)] = append([]byte(nil), val...)
	body, err := json.Marshal(values)
	if err != nil {
		return err
	}
	raw := binary.BigEndian.AppendUint32(nil, crc32.Checksum(body, castagnoli))
	if r.beforeCommit != nil {
		r.beforeCommit()
	}
	if err := Guard(func() error { return r.bolt.Set([]byte(voteRecordKey), append(raw, body...)) }); err != nil {
		return err
	}
	r.values.Store(&values)
	return nil
}

// Get implements raft.StableStore.
func (r *VoteRecord) Get(key []byte) ([]byte, error) {
	val, ok := (*r.values.Load())[string(key)]
	if !ok {
		return nil, raftboltdb.ErrKeyNotFound
	}
	return val, nil
}

// SetUint64 implements raft.StableStore.
func (r *VoteRecord) SetUint64(key []byte, val uint64) error {
	return r.Set(key, binary.BigEndian.AppendUint64(nil, val))
}

// GetUint64 implements raft.StableStore.
func (r *VoteRecord) GetUint64(key []byte) (uint64, error) {
	val, err := r.Get(key)
	if err != nil {
		return 0, err
	}
	if len(val) != 8 {
		return 0, fmt.Errorf("vote record: %s has %d bytes, want 8", key, len(val))
	}
	return binary.BigEndian.Uint64(val), nil
}

var _ raft.StableStore = (*VoteRecord)(nil)
