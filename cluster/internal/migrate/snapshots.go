package migrate

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"hash/crc64"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop/storage/codec"
)

const (
	snapshotsDir, snapshotMetaFile, snapshotStateFile = "snapshots", "meta.json", "state.bin"
	maxSnapshotBytes                                  = 1 << 40
)

// snapshotMeta is the file meta.json, as Raft's file store writes it.
type snapshotMeta struct {
	raft.SnapshotMeta
	CRC []byte
}

// snapshot is one intact snapshot. The addresses in meta have the form of format 2.
type snapshot struct {
	dir   string
	meta  snapshotMeta
	state []byte
}

func stateSum(state []byte) []byte {
	return binary.BigEndian.AppendUint64(nil, crc64.Checksum(state, crc64.MakeTable(crc64.ECMA)))
}

// readSnapshots omits damaged snapshots. They stay as they are, and the node moves them away when it starts.
func (d Dir) readSnapshots() (intact []snapshot, err error) {
	dirs, err := d.subdirs(raftDir, snapshotsDir)
	if err != nil {
		return nil, err
	}
	for _, dir := range dirs {
		s := snapshot{dir: dir}
		meta, err := d.read(filepath.Join(dir, snapshotMetaFile), codec.MaxFile)
		if err != nil {
			return nil, err
		}
		if s.state, err = d.read(filepath.Join(dir, snapshotStateFile), maxSnapshotBytes); err != nil {
			return nil, err
		}
		if json.Unmarshal(meta, &s.meta) == nil && bytes.Equal(s.meta.CRC, stateSum(s.state)) {
			s.meta.Configuration = withServerIDs(s.meta.Configuration)
			intact = append(intact, s)
		}
	}
	slices.SortFunc(intact, func(a, b snapshot) int { return cmp.Compare(b.meta.Index, a.meta.Index) })
	return intact, nil
}

// convertSnapshot returns the new version of a snapshot's file. The state gets the header of format 2, but keeps
// format 1, because the entries after it need that.
func (r *raftState) convertSnapshot(name string) ([]byte, error) {
	i := slices.IndexFunc(r.snapshots, func(s snapshot) bool { return s.dir == filepath.Dir(name) })
	if i < 0 {
		return nil, nil
	}
	meta := r.snapshots[i].meta
	servers := raft.EncodeConfiguration(meta.Configuration)
	state := binary.BigEndian.AppendUint32(nil, uint32(24+len(servers)))
	for _, n := range []uint64{meta.Index, meta.Term, meta.ConfigurationIndex} {
		state = binary.BigEndian.AppendUint64(state, n)
	}
	state = slices.Concat(state, servers, r.snapshots[i].state)
	if filepath.Base(name) == snapshotStateFile {
		return state, nil
	}
	meta.Size, meta.CRC = int64(len(state)), stateSum(state)
	data, err := json.Marshal(meta)
	return append(data, '\n'), err
}
