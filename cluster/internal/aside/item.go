package aside

import (
	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/asidenote"
)

// Cause says in one word why an item was set aside. Scripts and metrics rely on the words.
type Cause string

// The causes.
const (
	// Removed: the metadata lists no replica of the range on this node, usually after a move.
	Removed Cause = "removed"
	// Replaced: this node got a new replica of the range.
	Replaced Cause = "replaced"
	// WriteJournal: the latest records of a lost replica.
	WriteJournal Cause = "write_journal"
	// DamagedJournal: a damaged promise journal.
	DamagedJournal Cause = "damaged_journal"
	// Rollback: records or Raft entries that the cluster has lost (package rollback).
	Rollback Cause = "rollback"
	// RaftEntries: entries that a later Raft leader replaced. That is normal after an election.
	RaftEntries Cause = "raft_entries"
	// OldMetadata: Raft's files from before a rebuild or a recovery.
	OldMetadata Cause = "old_metadata"
	// Unknown is everything else.
	Unknown Cause = "unknown"
)

// Fate says whether the rule lets an item go. Scripts and metrics rely on the words.
type Fate string

// The fates.
const (
	// MayGo: the rule lets the item go, except for the files that the verdict keeps.
	MayGo Fate = "may_go"
	// Waits: the item is needed now, but probably not for long.
	Waits Fate = "waits"
	// Stays: the item has records that the cluster lacks, or cannot be checked.
	Stays Fate = "stays"
	// Unchecked: the node has not read the item yet.
	Unchecked Fate = "unchecked"
)

// Fates lists all fates.
var Fates = []Fate{MayGo, Waits, Stays, Unchecked}

// Report describes one item at the end of a round.
type Report struct {
	Path string
	// Range is zero if the item belongs to none.
	Range vtop.Range
	Cause Cause
	// Detail is the cause in the words of the item's note.
	Detail string
	// Bytes is the size of all files, and Deletable the size of those that the rule lets go.
	Bytes, Deletable int64
	Fate             Fate
	Reason           string
	// Automatic is true if the node deletes the item without being asked.
	Automatic bool
	// Deleted is true if this round has deleted the deletable files. Failure says why it could not.
	Deleted bool
	Failure string
	// verifying is that of the verdict.
	verifying bool
}

// item is one file or directory that was set aside.
type item struct {
	path string
	// name is that of its note. It is empty unless the item is a directory in store/aside.
	name  string
	cause Cause
	note  asidenote.Note
	rng   vtop.Range
	// files has all files of a directory, also those in its subdirectories. For a single file, it has one without a name.
	files []file
	// failure is the disk error that kept the item from being listed or read.
	failure error
	// inUse is true if the files are also those of the node's present replica.
	inUse bool
	// pruned is true if a prune has left the item because the voters were still verifying. It then counts as automatic.
	pruned bool
	// content is nil until the item was read.
	content *content
}

type file struct {
	name  string
	bytes int64
	// modified is only compared with its earlier value.
	modified int64
}

// hasSegments reports whether the item is a directory with records of its range.
func (it *item) hasSegments() bool { return it.name != "" && it.rng != vtop.Range{} }

// content is what the files of a range's directory contain.
type content struct {
	// replica is 0 for records from the write journal. unidentified says why a replica's directory has no id.
	replica      vtop.ReplicaID
	unidentified string
	segments     []*segment
}

// segment is one file with records.
type segment struct {
	file string
	// companions are its manifest, its index and the like.
	companions []string
	// base, end and runs describe the records that can be read, which fill the first size bytes.
	base, end vtop.Offset
	runs      []vtop.EpochRun
	size      int64
	// root is zero unless the segment is sealed.
	root       [32]byte
	generation uint32
	// damage says why the rest of the file cannot be read. That rest is below the offset limit.
	damage string
	limit  vtop.Offset
	// compared is the final result of a comparison with this node's present replica.
	compared likeness
}
