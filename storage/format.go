package storage

import (
	"encoding/binary"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/codec"
	"github.com/vtop-log/vtop/storage/journal"
)

// Every small file is a payload inside a frame of package codec, with a magic string that identifies the kind of
// file. The table lists each payload's fields; the number before a field is its size in bytes. All integers are big
// endian.
//
//	identity    16 storage id, 16 cluster id (zeros: none), 8 incarnation; in version 2 also 4 feature level
//	replica     16 cluster id, 16 topic id, 4 range index, 8 replica id, 8 base, 8 tag
//	producers   see package producers
//	index       8 base, 8 size of the segment, 4 count, then entries (see index.go)
//	checkpoint  see checkpoint_format.go
//	hole        the reason, as text
//	stage       see layout.StageMagic
const (
	magicIdentity   = "vtopidnt"
	magicReplica    = "vtoprepl"
	magicIndex      = "vtopindx"
	magicHole       = "vtophole"
	magicCheckpoint = "vtopckpt"
)

// replicaMeta is the content of the file `replica`.
type replicaMeta struct {
	cluster   vtop.ClusterID
	rng       vtop.Range
	replicaID vtop.ReplicaID
	// base is the base offset of the first segment. Segments below it were left by an interrupted retention or reset,
	// and recovery removes them.
	base vtop.Offset
	// tag identifies the replica's current blocks in the write journal; see replay.go.
	tag uint64
}

func (m replicaMeta) key() journal.Key { return journal.Key{Range: m.rng, ReplicaID: m.replicaID} }

func (m replicaMeta) encode() []byte {
	b := append([]byte(nil), m.cluster[:]...)
	b = codec.AppendRange(b, m.rng)
	b = binary.BigEndian.AppendUint64(b, uint64(m.replicaID))
	b = binary.BigEndian.AppendUint64(b, uint64(m.base))
	b = binary.BigEndian.AppendUint64(b, m.tag)
	return codec.Encode(magicReplica, b)
}

func decodeReplicaMeta(data []byte) (replicaMeta, error) {
	payload, err := codec.Decode(magicReplica, data)
	if err != nil {
		return replicaMeta{}, err
	}
	r := codec.Reader{Rest: payload}
	m := replicaMeta{cluster: r.UUID(), rng: r.Range(), replicaID: vtop.ReplicaID(r.U64()), base: vtop.Offset(r.U64()),
		tag: r.U64()}
	if err := r.Done(); err != nil {
		return replicaMeta{}, err
	}
	if m.base < 0 || m.rng.Index < 0 {
		return replicaMeta{}, fmt.Errorf("%w: base %d, range index %d", vtop.ErrDamaged, m.base, m.rng.Index)
	}
	return m, nil
}
