package storage

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/iolock"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/producers"
)

// Log is one replica of one range. It is safe for concurrent use.
//
// Invariants: base ≤ start ≤ end and durable ≤ end, where base is the base of the first segment (tests check this
// with checkLocked). Every record in [durable, end) is in buffer, and every record below durable is in a file or
// in buffer.
type Log struct {
	// Set once.
	store *Store
	replicaDir
	replicaID vtop.ReplicaID
	log       hclog.Logger
	// inherited is true if an earlier process created the directory.
	inherited bool

	// opMu serializes all file changes other than appends: truncation, reset, reopen, retention and sealing. It is
	// held across I/O, and is taken before the lease lock and mu.
	opMu  iolock.Mutex
	names nameCheck

	// mu is the append lock. It is never held across I/O or a wait.
	mu sync.Mutex
	// mu guards all remaining fields.

	condition
	exclusive exclusive
	// ledEpoch is the last epoch in which this log assigned offsets. bannedEpoch is the last such epoch that ended
	// with a disk error. The log refuses to lead that epoch again: the error discarded unsynced batches, so their
	// offsets would be assigned twice in one epoch.
	ledEpoch, bannedEpoch vtop.Epoch
	promised              vtop.Epoch
	// generation counts truncations, resets and reopens. Each of them invalidates the reads in progress.
	generation uint64

	start, end, durable vtop.Offset
	// segs are the segments in order; the last is the tail. Never empty while the log is open.
	segs segments
	// bytes is the size of all segments.
	bytes     int64
	runs      epochRuns
	producers *producers.Table
	segLimit  int64
	// intoReserve: see FollowIntoReserve.
	intoReserve bool
	// restoredEnd: see SetRestoredEnd.
	restoredEnd vtop.Offset
	// tailSince is the time at which Roll first found the tail non-empty. The tail's age counts from then.
	tailSince   time.Time
	sealer      sealer
	checkpoints checkpointer

	// buffer holds the batches that are not synced in their files yet.
	buffer    writeBuffer
	flusher   flusher
	progress  progress
	onDurable func(end vtop.Offset, err error)
	// inline is true if the committer may call onDurable on its own goroutine.
	inline bool
	// noted belongs to changes.noteOnce.
	noted uint64
	// marked is the durable mark last written to the journal, and markedEpochs is its checksum.
	marked       vtop.Offset
	markedEpochs journal.Epochs
	// sealedEnd is the end of the last sealed segment, or 0. markedSealed is its value in the journal.
	sealedEnd, markedSealed vtop.Offset
	// suspect is where recovery found bytes that were neither records nor zeros; -1 if the log ended cleanly.
	suspect vtop.Offset
	// unmarked is true if the journal had no durable mark for this replica when it was opened.
	unmarked bool
	hints    readHints
}

// Range returns the range.
func (l *Log) Range() vtop.Range { return l.rng }

// ReplicaID returns the replica id stored in the directory.
func (l *Log) ReplicaID() vtop.ReplicaID { return l.replicaID }

// Start returns the log start offset. Clients cannot read below it.
func (l *Log) Start() vtop.Offset { l.mu.Lock(); defer l.mu.Unlock(); return l.start }

// Base returns the base offset of the first segment. It is below Start while that segment has deleted records.
func (l *Log) Base() vtop.Offset { l.mu.Lock(); defer l.mu.Unlock(); return l.segs[0].base }

// End returns the log end: the offset that the next record will have, synced or not.
func (l *Log) End() vtop.Offset { l.mu.Lock(); defer l.mu.Unlock(); return l.end }

// Durable returns the offset below which everything was synced by this replica.
func (l *Log) Durable() vtop.Offset { l.mu.Lock(); defer l.mu.Unlock(); return l.durable }

// Promised returns the highest promised epoch, even if the promise is not durable yet, or NoEpoch.
func (l *Log) Promised() vtop.Epoch { l.mu.Lock(); defer l.mu.Unlock(); return l.promised }

// Runs returns a copy of the log's epoch runs, in order from the first segment's base. Runs and End are the inputs of
// EpochTable.Cut. Flush before reporting them to another node (I4).
func (l *Log) Runs() []vtop.EpochRun {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append([]vtop.EpochRun(nil), l.runs...)
}

// LastEpoch returns the epoch of the last record, NoEpoch if the log has none.
func (l *Log) LastEpoch() vtop.Epoch {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.runs.last()
}

// Producers lists up to limit idempotent producers, as producers.Table.List does. It includes uncommitted records.
func (l *Log) Producers(limit int) []producers.Info {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.producers.List(limit)
}

// Position returns a consistent snapshot of the log end, the durable end and the epoch runs.
func (l *Log) Position() (end, durable vtop.Offset, runs []vtop.EpochRun) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.end, l.durable, append([]vtop.EpochRun(nil), l.runs...)
}

// Info returns a consistent snapshot of the replica's state.
func (l *Log) Info() ReplicaInfo {
	l.mu.Lock()
	defer l.mu.Unlock()
	return ReplicaInfo{
		Range: l.rng, ReplicaID: l.replicaID, State: l.state, Reason: l.reason,
		Start: l.start, End: l.end, Durable: l.durable, Promised: l.promised, Bytes: l.bytes,
	}
}

// Err returns nil if the replica may vote, lead and follow (StateHealthy, StateHoles). Otherwise it returns the
// reason, wrapping vtop.ErrReplicaLost, vtop.ErrStorage (failed; see Reopen) or vtop.ErrDamaged (quarantined).
func (l *Log) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.usableLocked()
}

func (l *Log) usableLocked() error {
	if l.shut {
		return fmt.Errorf("range %s: %w", l.rng, vtop.ErrClosed)
	}
	switch l.state {
	case StateHealthy, StateHoles:
		return nil
	case StateFailed:
		return fmt.Errorf("range %s: %w: %w", l.rng, vtop.ErrStorage, l.failure)
	case StateQuarantined:
		return &QuarantineError{Range: l.rng, Reason: l.reason}
	}
	return fmt.Errorf("range %s replica %d: %w: %s", l.rng, l.replicaID, vtop.ErrReplicaLost, l.reason)
}

// OnDurable sets the log's only callback. It receives the durable end when that advances, and also vtop.ErrStorage
// when the log fails. It is not called for a truncation or reset. It is called without holding locks and
// never concurrently for one log. A slow callback delays only this log's next sync.
func (l *Log) OnDurable(fn func(end vtop.Offset, err error)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.onDurable, l.inline = fn, false
}

// OnDurableInline is like OnDurable, but starts no goroutine for a small write. So fn must not block, because all logs
// would wait. Its calls may overlap, and arrive out of order.
func (l *Log) OnDurableInline(fn func(end vtop.Offset, err error)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.onDurable, l.inline = fn, true
}

// SetSegmentBytes sets the size at which this log's tail is closed by a leader: the topic's segment.bytes. It is
// clamped to 1 KiB … 1 GiB; 0 restores the store's default.
func (l *Log) SetSegmentBytes(n int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n == 0 {
		n = l.store.opt.SegmentBytes
	}
	l.segLimit = min(max(n, 1<<10), maxSegmentBytes)
}

// progress lets goroutines wait until the flusher advances, fails or exits. The log's mu guards it.
type progress struct {
	// changed is closed by the next broadcast. It is nil if there are no waiters.
	changed chan struct{}
}

// broadcast wakes all goroutines in wait.
func (p *progress) broadcast() {
	if p.changed != nil {
		close(p.changed)
		p.changed = nil
	}
}

// wait waits for the next broadcast or for ctx to end. It releases mu while it waits.
func (p *progress) wait(ctx context.Context, mu *sync.Mutex) error {
	if p.changed == nil {
		p.changed = make(chan struct{})
	}
	changed := p.changed
	mu.Unlock()
	defer mu.Lock()
	select {
	case <-changed:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
