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
	"github.com/vtop-log/vtop/fsm"
)

const timeLayout = "20060102T150405.000Z"

// PointsFolder has the points of a cluster.
func PointsFolder(cluster vtop.ClusterID) string { return cluster.String() + "/points" }

// SegmentsFolder has the segments, slices and packs of a cluster, in one folder for each topic id.
func SegmentsFolder(cluster vtop.ClusterID) string { return cluster.String() + "/segments" }

// TopicFolder has the segments, slices and packs of one topic.
func TopicFolder(cluster vtop.ClusterID, topic vtop.TopicID) string {
	return SegmentsFolder(cluster) + "/" + topic.String()
}

// PointKey names a point in a store. It has what is needed to choose a point without reading it.
type PointKey struct {
	Cluster vtop.ClusterID
	// At, Index and ID are those of fsm.Point.
	At        int64
	Index, ID uint64
	Partial   bool
}

// KeyOf returns the key of a point that a cluster's metadata lists.
func KeyOf(cluster vtop.ClusterID, p fsm.Point) PointKey {
	return PointKey{Cluster: cluster, At: p.At, Index: p.Index, ID: p.ID, Partial: p.Stale > 0}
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
func (k PointKey) String() string { return PointsFolder(k.Cluster) + "/" + k.Name() }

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
	// Size is the length of the object, so a list shows whether it is truncated.
	Size int64
	// Index is that of the state from which the upload was ordered. Nonce is random.
	Index, Nonce uint64
	Slice        bool
	// Pack is set, with Slice, for an object with slices of several ranges. It has no range index, base or root.
	Pack bool
}

// packsFolder takes the place of the range's index in the key of a pack.
const packsFolder = "packs"

// String returns the key.
func (k ObjectKey) String() string {
	if k.Pack {
		return fmt.Sprintf("%s/%s/%d-%d-%016x-slices", TopicFolder(k.Cluster, k.Range.Topic), packsFolder, k.Size, k.Index,
			k.Nonce)
	}
	key := fmt.Sprintf("%s/%s/%020d-%x-%d-%d-%016x", SegmentsFolder(k.Cluster), k.Range.String(), k.Base, k.Root,
		k.Size, k.Index, k.Nonce)
	if k.Slice {
		key += "-slice"
	}
	return key
}

// ParseObjectKey reads what String wrote, and nothing else.
func ParseObjectKey(key string) (k ObjectKey, ok bool) {
	path := strings.Split(key, "/")
	parts := strings.Split(path[len(path)-1], "-")
	if k.Pack = len(path) == 5 && path[3] == packsFolder; k.Pack {
		parts = append([]string{"", ""}, parts...)
	}
	if len(path) != 5 || len(parts) < 5 {
		return k, false
	}
	// A part that fails to parse makes the comparison fail.
	k.Cluster, _ = vtop.ParseUUID(path[0])
	k.Range.Topic, _ = vtop.ParseUUID(path[2])
	index, _ := strconv.ParseInt(path[3], 10, 32)
	base, _ := strconv.ParseInt(parts[0], 10, 64)
	root, _ := hex.DecodeString(parts[1])
	copy(k.Root[:], root)
	k.Size, _ = strconv.ParseInt(parts[2], 10, 64)
	k.Index, _ = strconv.ParseUint(parts[3], 10, 64)
	k.Nonce, _ = strconv.ParseUint(parts[4], 16, 64)
	k.Range.Index, k.Base, k.Slice = int32(index), vtop.Offset(base), len(parts) > 5
	return k, k.String() == key
}
