package raftdb

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"runtime"

	"github.com/hashicorp/raft"
)

// errChecksum: an entry of Raft's log is not the one that the leader stored.
var errChecksum = errors.New("checksum does not match")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// CheckedLog adds a checksum to every entry of Raft's log when the leader stores it, and verifies it whenever an
// entry is stored or read. So an entry that was changed by a disk or a network is neither applied nor sent (I9).
// The checksum is in the field Extensions, which Raft replicates with the entry.
type CheckedLog struct {
	raft.LogStore
	// Damaged is called for an entry that can't be read. The node must then stop, because Raft would panic.
	Damaged func(error)
	Closed  <-chan struct{}
}

// entrySum returns the checksum of an entry: CRC32C of index, term, type and data.
func entrySum(l *raft.Log) []byte {
	var head [17]byte
	binary.BigEndian.PutUint64(head[:], l.Index)
	binary.BigEndian.PutUint64(head[8:], l.Term)
	head[16] = byte(l.Type)
	sum := crc32.Update(crc32.Checksum(head[:], castagnoli), castagnoli, l.Data)
	return binary.BigEndian.AppendUint32(nil, sum)
}

// verifyEntry checks an entry that was read from disk or came from the leader.
func verifyEntry(l *raft.Log, index uint64) error {
	if want := entrySum(l); l.Index != index || string(want) != string(l.Extensions) {
		return fmt.Errorf("log entry %d: %w: index %d, stored %x, computed %x", index, errChecksum, l.Index, l.Extensions,
			want)
	}
	return nil
}

// StoreLog implements raft.LogStore.
func (c *CheckedLog) StoreLog(l *raft.Log) error { return c.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore. An entry without a checksum was just created by this node as the leader. On
// a follower every entry has one, because a leader always sends it.
func (c *CheckedLog) StoreLogs(logs []*raft.Log) error {
	for _, l := range logs {
		if len(l.Extensions) == 0 {
			l.Extensions = entrySum(l)
		} else if err := verifyEntry(l, l.Index); err != nil {
			return fmt.Errorf("refused an entry from the Raft leader: %w", err)
		}
	}
	return c.stopIfDamaged(func() error { return c.LogStore.StoreLogs(logs) })
}

// GetLog implements raft.LogStore.
func (c *CheckedLog) GetLog(index uint64, l *raft.Log) error {
	return c.stopIfDamaged(func() error { return ReadEntry(c.LogStore, index, l) })
}

// DeleteRange implements raft.LogStore.
func (c *CheckedLog) DeleteRange(first, last uint64) error {
	return c.stopIfDamaged(func() error { return c.LogStore.DeleteRange(first, last) })
}

// ReadEntry reads an entry and verifies its checksum.
func ReadEntry(from raft.LogStore, index uint64, l *raft.Log) error {
	err := from.GetLog(index, l)
	if errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	if err == nil {
		err = verifyEntry(l, index)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errDamagedPage, err)
	}
	return nil
}

// stopIfDamaged runs one operation. If it finds damaged data, it reports this, and ends the calling goroutine of Raft
// when the node closes.
func (c *CheckedLog) stopIfDamaged(do func() error) error {
	err := Guard(do)
	if !errors.Is(err, errDamagedPage) {
		return err
	}
	c.Damaged(err)
	<-c.Closed
	runtime.Goexit()
	return nil
}
