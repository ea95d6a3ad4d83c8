package vtop

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"strconv"
)

// This file has the names and numbers by which all packages refer to nodes, topics and ranges.

// NodeName is the name that an operator has given to a node: one vtopd process and its data directory.
type NodeName string

// BrokerID is the number by which Kafka clients know a node. The state machine assigns one to each node name, from 1;
// 0 means none.
type BrokerID int32

// Incarnation counts the starts of one data directory. A lease is valid only for one incarnation (I5). 0 means none.
type Incarnation uint64

// ReplicaID identifies a replica. The state machine assigns it and never reuses it (I10). A replica that is rebuilt
// gets a new one. 0 means none.
type ReplicaID uint64

// Offset is the position of a record in its range.
type Offset int64

// Epoch is the fencing number of a lease; Kafka clients see it as the leader epoch. Epochs start at 1; NoEpoch means
// none.
type Epoch int32

// NoEpoch is the epoch of a range whose lease was never granted.
const NoEpoch Epoch = 0

// UUID is a random id: of a cluster, a data directory or a topic.
type UUID [16]byte

// ClusterID identifies a cluster, StorageID a data directory, and TopicID a topic. A topic that is deleted and created
// again gets another id.
type (
	ClusterID = UUID
	StorageID = UUID
	TopicID   = UUID
)

// NewUUID returns a random UUID of version 4 (RFC 9562).
func NewUUID() (u UUID) {
	_, _ = rand.Read(u[:]) // it never fails
	u[6], u[8] = u[6]&0x0f|0x40, u[8]&0x3f|0x80
	return u
}

// IsZero reports whether u is not set.
func (u UUID) IsZero() bool { return u == UUID{} }

// UnmarshalBinary implements encoding.BinaryUnmarshaler, so that decoders refuse a UUID of the wrong length.
func (u *UUID) UnmarshalBinary(b []byte) error {
	if len(b) != len(u) {
		return fmt.Errorf("uuid has %d bytes: must be %d", len(b), len(u))
	}
	*u = UUID(b)
	return nil
}

// String returns the usual 8-4-4-4-12 form.
func (u UUID) String() string {
	s := hex.EncodeToString(u[:])
	return s[:8] + "-" + s[8:12] + "-" + s[12:16] + "-" + s[16:20] + "-" + s[20:]
}

// ParseUUID parses what String returns, and refuses all other forms.
func ParseUUID(s string) (UUID, error) {
	var u UUID
	if len(s) != 36 || s[8] != '-' || s[13] != '-' || s[18] != '-' || s[23] != '-' {
		return u, fmt.Errorf("invalid uuid %q: must have the form 8-4-4-4-12 in hexadecimal", s)
	}
	raw := s[:8] + s[9:13] + s[14:18] + s[19:23] + s[24:]
	if _, err := hex.Decode(u[:], []byte(raw)); err != nil {
		return UUID{}, fmt.Errorf("invalid uuid %q: %w", s, err)
	}
	return u, nil
}

// Range identifies one range of a topic. It is comparable and can be a map key.
type Range struct {
	Topic TopicID `cbor:"1,keyasint,omitempty"`
	Index int32   `cbor:"2,keyasint,omitempty"`
}

// String returns topic-id/index. It never changes, and the keys of a store contain it. A node replaces it with the name
// of the range in its messages.
func (r Range) String() string { return r.Topic.String() + "/" + strconv.Itoa(int(r.Index)) }

// Compare orders ranges by topic id, then index.
func (r Range) Compare(o Range) int {
	for i := 0; i < len(r.Topic); i += 8 { // eight bytes at a time: every lookup in the metadata compares many ranges
		if a, b := binary.BigEndian.Uint64(r.Topic[i:]), binary.BigEndian.Uint64(o.Topic[i:]); a != b {
			return cmp.Compare(a, b)
		}
	}
	return cmp.Compare(r.Index, o.Index)
}

// Lease is the right to lead a range, as granted by the state machine. The zero Lease means that no node holds it.
type Lease struct {
	Range       Range       `cbor:"1,keyasint,omitempty"`
	Holder      NodeName    `cbor:"2,keyasint,omitempty"`
	Incarnation Incarnation `cbor:"3,keyasint,omitempty"`
	Epoch       Epoch       `cbor:"4,keyasint,omitempty"`
}

// HeldBy reports whether node n holds the lease in incarnation i. After a restart it no longer does (I5).
func (l Lease) HeldBy(n NodeName, i Incarnation) bool {
	return l.Holder != "" && l.Holder == n && l.Incarnation == i
}

// Replica is one node's copy of a range.
type Replica struct {
	Node NodeName  `cbor:"1,keyasint,omitempty"`
	ID   ReplicaID `cbor:"2,keyasint,omitempty"`
}

// DeletionProtection is the topic setting with which the state machine refuses to delete a topic.
const DeletionProtection = "vtop.deletion.protection"
