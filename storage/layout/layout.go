// Package layout names the files and directories of a data directory. docs/internals/format.md describes their
// contents.
package layout

import (
	"encoding/hex"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/vfs"
)

// Names at the top of the data directory. The two journals name their own files.
const (
	IdentityFile = "identity"
	LockFile     = "lock"
	ProbeFile    = "probe"
	StoppedFile  = "stopped"
	RangesDir    = "ranges"
	StagingDir   = "staging"
	AsideDir     = "aside"
	TrashDir     = "trash"
	// DeletedDir takes the place of TrashDir once a level is recorded. TrashDir is then a file with TrashText.
	DeletedDir = "deleted"
	TrashText  = "This file keeps old versions of vtopd from opening the directory. Do not delete it.\n"
	// AcceptLossFile is created by an operator to start a node whose write journal is lost.
	AcceptLossFile = "accept-journal-loss"
)

// Names in a replica's directory. See FileName for the suffixes.
const (
	ReplicaFile    = "replica"
	CheckpointFile = "checkpoint"
	Log            = manifest.LogSuffix
	Index          = ".index"
	Manifest       = manifest.ManifestSuffix
	Producers      = ".producers"
	Hole           = ".hole"
)

// Additional names in a staging area. A partly received segment has a Part file for its data and a Want file for its
// manifest. The segment is complete once both have been renamed, to Log and Manifest.
const (
	StageFile = "stage"
	Part      = ".part"
	Want      = ".want"
)

// StageMagic begins the file `stage`, which identifies a staging area. Its payload is: 16 bytes cluster id, 16 bytes
// topic id, 4 bytes range index.
const StageMagic = "vtopstge"

// Why is the suffix of the note that explains why a directory was moved to AsideDir.
const Why = ".why"

// FileName returns the name of a file that has no generation. See manifest.Name for those of compacted segments.
func FileName(base vtop.Offset, suffix string) string { return manifest.Name{Base: base}.File(suffix) }

// ParseFileName is the inverse of FileName.
func ParseFileName(name, suffix string) (vtop.Offset, bool) {
	n, ok := manifest.ParseName(name, suffix)
	return n.Base, ok && n.Generation == 0
}

// PreparedName returns the name of the Part or Want file of a prepared segment.
func PreparedName(root manifest.Hash, suffix string) string {
	return hex.EncodeToString(root[:]) + suffix
}

// ParsePreparedName is the inverse of PreparedName.
func ParsePreparedName(name, suffix string) (root manifest.Hash, ok bool) {
	decoded, err := hex.DecodeString(strings.TrimSuffix(name, suffix))
	copy(root[:], decoded)
	return root, err == nil && PreparedName(root, suffix) == name
}

// DirName returns the name of a range's directory: topic id and index.
func DirName(r vtop.Range) string { return r.Topic.String() + "-" + strconv.Itoa(int(r.Index)) }

// ParseDirName is the inverse of DirName.
func ParseDirName(name string) (vtop.Range, bool) {
	if len(name) < 38 || name[36] != '-' {
		return vtop.Range{}, false
	}
	topic, err := vtop.ParseUUID(name[:36])
	if err != nil {
		return vtop.Range{}, false
	}
	index, err := strconv.ParseInt(name[37:], 10, 32)
	r := vtop.Range{Topic: topic, Index: int32(index)}
	return r, err == nil && index >= 0 && DirName(r) == name
}

// ReadManifest reads a manifest file and checks that it belongs to the segment at base.
func ReadManifest(fsys vfs.FS, name string, base vtop.Offset) (*manifest.Manifest, error) {
	m, err := manifest.ReadFile(fsys, name)
	if err == nil && m.Base != base {
		err = fmt.Errorf("%w: the manifest belongs to segment %d", vtop.ErrDamaged, m.Base)
	}
	return m, err
}

// StagingPath returns the directory of a range's staging area.
func StagingPath(dataDir string, r vtop.Range) string {
	return filepath.Join(dataDir, StagingDir, DirName(r))
}

// RangePath returns the directory of a range's replica.
func RangePath(dataDir string, r vtop.Range) string {
	return filepath.Join(dataDir, RangesDir, DirName(r))
}
