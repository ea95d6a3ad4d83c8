// Package archive is the format of backups in an object store: the keys, the segment objects and the points.
// docs/internals/format.md specifies it. Every later release must read what this one writes.
package archive

import (
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
)

const timeLayout = "20060102T150405.000Z"

// PointKey names a point in a store. It has what is needed to choose a point without reading it.
type PointKey struct {
	Cluster vtop.ClusterID
	// At, Index and ID are those of fsm.Point.
	At        int64
	Index, ID uint64
	Partial   bool
}

// Name is the last part of the key, which operators see.
func (k PointKey) Name() string {
	name := fmt.Sprintf("%s-%d-%016x", time.UnixMilli(k.At).UTC().Format(timeLayout), k.Index, k.ID)
	if k.Partial {
		name += "-partial"
	}
	return name
}

// String returns the key.
func (k PointKey) String() string { return k.Cluster.String() + "/points/" + k.Name() }

// ParsePointKey reads what String wrote, and nothing else.
func ParsePointKey(key string) (k PointKey, ok bool) {
	cluster, name, _ := strings.Cut(key, "/points/")
	parts := strings.Split(name, "-")
	if len(parts) < 3 {
		return k, false
	}
	// A part that fails to parse makes the comparison fail.
	k.Cluster, _ = vtop.ParseUUID(cluster)
	at, _ := time.Parse(timeLayout, parts[0])
	k.Index, _ = strconv.ParseUint(parts[1], 10, 64)
	k.ID, _ = strconv.ParseUint(parts[2], 16, 64)
	k.At, k.Partial = at.UnixMilli(), len(parts) > 3
	return k, k.String() == key
}

// ObjectKey names one upload of a segment. No key is used for two uploads, so a delayed DELETE cannot remove a later
// upload of the same segment.
type ObjectKey struct {
	Cluster vtop.ClusterID
	Range   vtop.Range
	Base    vtop.Offset
	Root    [32]byte
	// Index is a Raft index that was applied when the upload was ordered. Nonce is random.
	Index, Nonce uint64
}

// String returns the key.
func (k ObjectKey) String() string {
	return fmt.Sprintf("%s/segments/%s/%020d-%x-%d-%016x", k.Cluster, k.Range.IDString(), k.Base, k.Root, k.Index, k.Nonce)
}

// ParseObjectKey reads what String wrote, and nothing else.
func ParseObjectKey(key string) (k ObjectKey, ok bool) {
	path := strings.Split(key, "/")
	parts := strings.Split(path[len(path)-1], "-")
	if len(path) != 5 || len(parts) != 4 {
		return k, false
	}
	// A part that fails to parse makes the comparison fail.
	k.Cluster, _ = vtop.ParseUUID(path[0])
	k.Range.Topic, _ = vtop.ParseUUID(path[2])
	index, _ := strconv.ParseInt(path[3], 10, 32)
	base, _ := strconv.ParseInt(parts[0], 10, 64)
	root, _ := hex.DecodeString(parts[1])
	copy(k.Root[:], root)
	k.Index, _ = strconv.ParseUint(parts[2], 10, 64)
	k.Nonce, _ = strconv.ParseUint(parts[3], 16, 64)
	k.Range.Index, k.Base = int32(index), vtop.Offset(base)
	return k, k.String() == key
}
