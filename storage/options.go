package storage

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/limits"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/producers"
	"github.com/vtop-log/vtop/storage/writejournal"
)

// Fence exposes the leases of the applied state machine. Storage checks it before every change to a log (I3).
type Fence interface {
	// Hold runs fn if epoch e may currently act in this mode, and returns its result. The applied lease of r cannot
	// change while fn runs. Otherwise Hold returns vtop.ErrFenced without running fn. fn must not do I/O or call Hold
	// (I4). Hold is safe for concurrent use.
	Hold(r vtop.Range, e vtop.Epoch, mode vtop.FenceMode, fn func() error) error
}

// Options configure a Store. Fence is required. For other fields, the zero value selects the documented default.
type Options struct {
	// Fence is checked before every change to a log.
	Fence Fence
	// Log receives messages for operators. Default: nothing is logged.
	Log hclog.Logger
	// OnDamage, if set, is called whenever damage is found. It runs on the goroutine that found the damage, outside
	// all locks of the store, and must not block.
	OnDamage func(Damage)
	// OnSync receives the duration of each sync of a tail or the write journal. It must not block. Optional.
	OnSync func(time.Duration)
	// OpenLazily makes Open return before the replicas are recovered. They are recovered in the background, or when
	// Get first asks for them.
	OpenLazily bool

	// SegmentBytes is the size at which a leader closes the tail. Default 256 MiB; at most 1 GiB. Log.SetSegmentBytes
	// overrides it for one log.
	SegmentBytes int64
	// MaxBatchBytes limits the size of a record batch, both on append and on read. Default 64 MiB, of which a
	// leader may use 16 MiB below the level of feature.LargeBatches.
	MaxBatchBytes int
	// LogBufferBytes limits the bytes that one log has accepted but not synced yet. Default 16 MiB.
	LogBufferBytes int64
	// StoreBufferBytes is the same limit for all logs together. Default 64 MiB.
	StoreBufferBytes int64
	// OpenFiles limits how many idle segment files stay open. Default 1024.
	OpenFiles int
	// FlushParallel limits how many flushes do I/O at the same time. Default 128.
	FlushParallel int
	// JournalDir is the directory for the write journal, which may be on another disk. Default: the data directory.
	JournalDir string
	// JournalBytes is the size of each of the write journal's two files. Default 16 MiB.
	JournalBytes int64
	// MaxJournalBytes lets each file grow up to this size while many logs are busy, from the level of
	// feature.GrowingJournal. Default: the files keep the size of JournalBytes.
	MaxJournalBytes int64
	// JournalInterval is the time between two syncs of the write journal while many logs are busy, and their producers
	// don't slow down for it. Default: the journal never waits.
	JournalInterval time.Duration
	// SmallRoundBytes is the largest round of writes that uses the write journal. Larger rounds give way to such rounds.
	// Default and maximum 64 KiB.
	SmallRoundBytes int64
	// Reserve is the free space, in bytes, below which writes are rejected. Default: 5 % of the disk, but between 64
	// MiB and 1 GiB.
	Reserve uint64
	// IndexBytes is the distance in bytes between two entries of an index. Default 32 KiB.
	IndexBytes int64
	// CheckpointBytes is how much a log must grow before it gets another checkpoint. Default 64 KiB.
	CheckpointBytes int64
	// MaxProducers limits how many idempotent producers a log remembers. It must be the same on all nodes, because a
	// segment's root covers the producer state. Default 10 000.
	MaxProducers int
	// TickInterval is how often the store writes durable marks and measures free space. Default 1 s. Tests set a
	// negative value and call Tick themselves; the write journal then stays idle.
	TickInterval time.Duration

	// StageFiles limits the partly received segments in one staging area. Default 16.
	StageFiles int

	// alwaysLeads is the size of the largest batch that a leader appends at every feature level.
	alwaysLeads int
}

// smallBatch is the largest batch that a build without feature.LargeBatches reads.
const smallBatch = 16 << 20

const (
	defaultJournalBytes = 16 << 20
	maxSegmentBytes     = 1 << 30
	// producerExpiry is how long an inactive producer is remembered, measured in batch timestamps. It must be the same
	// on all nodes, like Options.MaxProducers.
	producerExpiry = limits.ProducerExpiry
	// openParallel is how many replicas are recovered in parallel, so that their reads and syncs overlap.
	openParallel = 8
)

// withDefaults fills in the defaults and validates the options.
func (o Options) withDefaults() (Options, error) {
	if o.Log == nil {
		o.Log = hclog.NewNullLogger()
	}
	if o.OnSync == nil {
		o.OnSync = func(time.Duration) {}
	}
	o.SegmentBytes = cmp.Or(o.SegmentBytes, 256<<20)
	o.alwaysLeads = cmp.Or(o.MaxBatchBytes, smallBatch)
	o.MaxBatchBytes = cmp.Or(o.MaxBatchBytes, manifest.MaxBatch)
	o.LogBufferBytes = cmp.Or(o.LogBufferBytes, 16<<20)
	o.StoreBufferBytes = cmp.Or(o.StoreBufferBytes, 64<<20)
	o.OpenFiles = cmp.Or(o.OpenFiles, 1024)
	o.FlushParallel = cmp.Or(o.FlushParallel, 128)
	o.JournalBytes = cmp.Or(o.JournalBytes, defaultJournalBytes)
	o.SmallRoundBytes = cmp.Or(o.SmallRoundBytes, maxSmallRound)
	o.IndexBytes = cmp.Or(o.IndexBytes, 32<<10)
	o.CheckpointBytes = cmp.Or(o.CheckpointBytes, 64<<10)
	o.MaxProducers = cmp.Or(o.MaxProducers, 10_000)
	o.TickInterval = cmp.Or(o.TickInterval, time.Second)
	o.StageFiles = cmp.Or(o.StageFiles, 16)
	switch {
	case o.SegmentBytes < 0 || o.SegmentBytes > maxSegmentBytes:
		return o, fmt.Errorf("storage options: SegmentBytes is %d, want 1 to %d", o.SegmentBytes, maxSegmentBytes)
	case o.SmallRoundBytes < 0 || o.SmallRoundBytes > maxSmallRound:
		return o, fmt.Errorf("storage options: SmallRoundBytes is %d, want 1 to %d", o.SmallRoundBytes, maxSmallRound)
	case o.CheckpointBytes < 0:
		return o, fmt.Errorf("storage options: CheckpointBytes is %d, want at least 1", o.CheckpointBytes)
	case o.MaxBatchBytes < 0 || int64(o.MaxBatchBytes) > maxSegmentBytes:
		return o, fmt.Errorf("storage options: MaxBatchBytes is %d, want 1 to %d", o.MaxBatchBytes, maxSegmentBytes)
	case o.JournalBytes < writejournal.MinFileBytes || o.JournalBytes > writejournal.MaxFileBytes:
		return o, fmt.Errorf("storage options: JournalBytes is %d, want %d to %d", o.JournalBytes,
			writejournal.MinFileBytes, writejournal.MaxFileBytes)
	case o.MaxJournalBytes < 0 || o.MaxJournalBytes > writejournal.MaxFileBytes:
		return o, fmt.Errorf("storage options: MaxJournalBytes is %d, want 0 to %d", o.MaxJournalBytes,
			writejournal.MaxFileBytes)
	case o.LogBufferBytes < 0 || o.StoreBufferBytes < 0 || o.OpenFiles < 0 || o.FlushParallel < 0 ||
		o.IndexBytes < 0 || o.MaxProducers < 0 || o.StageFiles < 0:
		return o, errors.New("storage options: limits must not be negative")
	}
	return o, nil
}

// producers returns the limits of a producer table.
func (o *Options) producers() producers.Limits {
	return producers.Limits{Max: o.MaxProducers, Expiry: producerExpiry}
}
