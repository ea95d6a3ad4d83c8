package raftdb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop/internal/base/diskreserve"
)

// SnapshotStore is Raft's file store with an additional header. The file store verifies the checksum of a
// snapshot's state whenever the snapshot is opened. But it reads index, term and Raft configuration from a JSON
// file without a checksum. So these are also written in front of the state, and Open compares them.
//
//	4 bytes   length of the rest of the header, big endian
//	n bytes   index, term and index of the configuration, 8 bytes each, big endian; then the configuration as Raft
//	          encodes it
type SnapshotStore struct {
	*raft.FileSnapshotStore
	dir string
	// fail, if set, receives an error after which the node must stop.
	fail func(error)
}

const maxSnapshotHeader = 1 << 20

// OpenSnapshots opens or creates dir/snapshots.
func OpenSnapshots(dir string, log hclog.Logger) (SnapshotStore, error) {
	files, err := raft.NewFileSnapshotStoreWithLogger(dir, SnapshotsKept, log.Named("snapshot"))
	if err != nil {
		return SnapshotStore{}, fmt.Errorf("open Raft snapshots in %s: %w", dir, err)
	}
	return SnapshotStore{FileSnapshotStore: files, dir: filepath.Join(dir, SnapshotsName)}, nil
}

func snapshotHeader(index, term, configurationIndex uint64, c raft.Configuration) []byte {
	conf := raft.EncodeConfiguration(c)
	out := binary.BigEndian.AppendUint32(nil, uint32(24+len(conf)))
	for _, n := range []uint64{index, term, configurationIndex} {
		out = binary.BigEndian.AppendUint64(out, n)
	}
	return append(out, conf...)
}

// Create implements raft.SnapshotStore.
func (s SnapshotStore) Create(version raft.SnapshotVersion, index, term uint64, c raft.Configuration,
	configurationIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	files, err := s.FileSnapshotStore.Create(version, index, term, c, configurationIndex, trans)
	if err != nil {
		return nil, errors.Join(err, s.removeUnfinished(fmt.Sprintf("%d-%d-", term, index)))
	}
	sink := tidySink{SnapshotSink: files, store: s}
	sink.state, err = os.OpenFile(filepath.Join(s.dir, files.ID()+unfinishedSuffix, "state.bin"), os.O_WRONLY, 0)
	if err == nil {
		_, err = sink.Write(snapshotHeader(index, term, configurationIndex, c))
	}
	if err != nil {
		return nil, errors.Join(err, sink.Cancel())
	}
	return sink, nil
}

// unfinishedSuffix ends the name of a snapshot that is being written.
const unfinishedSuffix = ".tmp"

// removeUnfinished removes the unfinished snapshots whose names have a prefix. Raft's file store never does that after
// a failed write or a crash, so each attempt on a full disk would keep the space that had been freed for it.
func (s SnapshotStore) removeUnfinished(prefix string) error {
	entries, err := os.ReadDir(s.dir)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), prefix) && strings.HasSuffix(e.Name(), unfinishedSuffix) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(s.dir, e.Name())))
		}
	}
	return err
}

// tidySink leaves no files behind when it fails.
type tidySink struct {
	raft.SnapshotSink
	store SnapshotStore
	// state is opened a second time, to empty it after a failure. Raft does not close it then, so removing it would free
	// no space until the next garbage collection.
	state *os.File
}

func (t tidySink) Close() error  { return t.tidy(t.SnapshotSink.Close()) }
func (t tidySink) Cancel() error { return t.tidy(t.SnapshotSink.Cancel()) }

func (t tidySink) tidy(err error) error {
	defer t.state.Close() // nothing was written through it
	if err == nil {
		return nil
	}
	// Close can also fail after the snapshot has got its final name. It is complete then.
	if _, missing := os.Stat(filepath.Join(t.store.dir, t.ID())); errors.Is(missing, os.ErrNotExist) {
		err = errors.Join(err, t.state.Truncate(0))
	} else if isFailedSync(err) && t.store.fail != nil {
		// An unfinished snapshot is simply discarded. This one is in use, although a power cut may undo its name.
		t.store.fail(writeError(t.store.dir, err))
	}
	return errors.Join(err, t.store.removeUnfinished(t.ID()))
}

func isFailedSync(err error) bool {
	op, ok := errors.AsType[*os.PathError](err)
	return ok && op.Op == "sync" && !diskreserve.IsFull(err)
}

// Open implements raft.SnapshotStore. The reader returns only the state, without the header.
func (s SnapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, source, err := s.FileSnapshotStore.Open(id)
	if err != nil {
		return nil, nil, fmt.Errorf("snapshot %s: %w", id, err)
	}
	length, err := checkHeader(meta, id, source)
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("snapshot %s: %w", id, err), source.Close())
	}
	info, err := os.Stat(filepath.Join(s.dir, id, "state.bin"))
	if err != nil {
		return nil, nil, errors.Join(err, source.Close())
	}
	meta.Size = info.Size() - length
	return meta, source, nil
}

// checkHeader reads the header, compares it with the metadata of the snapshot, and returns its length.
func checkHeader(meta *raft.SnapshotMeta, id string, source io.Reader) (int64, error) {
	var length [4]byte
	if _, err := io.ReadFull(source, length[:]); err != nil {
		return 0, err
	}
	n := binary.BigEndian.Uint32(length[:])
	if n > maxSnapshotHeader {
		return 0, fmt.Errorf("header of %d bytes, at most %d", n, maxSnapshotHeader)
	}
	header := make([]byte, 4+n)
	copy(header, length[:])
	if _, err := io.ReadFull(source, header[4:]); err != nil {
		return 0, err
	}
	if want := snapshotHeader(meta.Index, meta.Term, meta.ConfigurationIndex, meta.Configuration); !bytes.Equal(header,
		want) || meta.ID != id || meta.Version != 1 {
		return 0, fmt.Errorf("meta.json does not match the state: %w: it has index %d and term %d", errChecksum, meta.Index,
			meta.Term)
	}
	return int64(len(header)), nil
}

// verify opens every snapshot. It returns the newest readable one, with index 0 if none is readable. bad are the
// names of the unreadable ones, and lost is their highest index.
func (s SnapshotStore) verify() (newest raft.SnapshotMeta, bad []string, lost uint64, err error) {
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return newest, nil, 0, err
	}
	for _, e := range entries {
		if !e.IsDir() || strings.HasSuffix(e.Name(), unfinishedSuffix) {
			continue
		}
		meta, source, err := s.Open(e.Name())
		if err == nil {
			if meta.Index >= newest.Index {
				newest = *meta
			}
			if err = source.Close(); err != nil {
				return newest, nil, 0, err
			}
			continue
		}
		var term, index, at uint64
		if _, err := fmt.Sscanf(e.Name(), "%d-%d-%d", &term, &index, &at); err != nil {
			continue // not a snapshot
		}
		bad, lost = append(bad, e.Name()), max(lost, index)
	}
	return newest, bad, lost, nil
}

// CheckStates passes the state of each snapshot in a Raft directory to check, without verifying it. It returns the
// first error of check, and the file that caused it. Files that can't be read are skipped.
func CheckStates(dir string, check func(io.Reader) error) (path string, err error) {
	snapshots, _ := os.ReadDir(filepath.Join(dir, SnapshotsName))
	for _, snapshot := range snapshots {
		path := filepath.Join(dir, SnapshotsName, snapshot.Name(), "state.bin")
		if err := checkStateFile(path, check); err != nil {
			return path, err
		}
	}
	return "", nil
}

// checkStateFile skips the header of a snapshot's file, and passes the rest to check.
func checkStateFile(path string, check func(io.Reader) error) error {
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	var length uint32
	if binary.Read(f, binary.BigEndian, &length) != nil {
		return nil
	}
	if _, err := f.Seek(int64(length), io.SeekCurrent); err != nil {
		return nil
	}
	return check(f)
}

var _ raft.SnapshotStore = SnapshotStore{}
