package storage

import (
	"path/filepath"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/codec"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

// A checkpoint saves the next start from reading a log's unsealed segments. It is made in two steps, because the
// producer state in memory is that of the log end, which is usually not durable yet. takeCheckpoint encodes the state,
// and saveCheckpoint writes it once all its records are synced. Neither step syncs anything or waits for the flusher.
// recover_checkpoint.go reads the checkpoints.
const (
	// checkpointTicks is the number of ticks between two checkpoints of a busy log.
	checkpointTicks = 5
	// checkpointGain is how many bytes of reading a periodic checkpoint must save for each byte that it writes.
	checkpointGain = 64
)

// checkpointState is a log's progress in writing checkpoints. The log's mu guards it.
type checkpointState struct {
	// pending is an encoded checkpoint that is not written yet, or nil. Its records end at the offset end.
	pending []byte
	end     vtop.Offset
	// size is the size of the last checkpoint that was taken, but at least one block of the disk.
	size int64
}

// unsealed returns the segments after the last sealed one. They always include a log's tail.
func unsealed(segs []*segment) []*segment {
	i := len(segs)
	for i > 0 && segs[i-1].state != SegmentSealed {
		i--
	}
	return segs[i:]
}

// steadyLocked reports whether the state in memory describes the files and the write buffer.
func (l *Log) steadyLocked() bool { return l.state <= StateHoles && l.gate == nil }

// takeCheckpoint captures the state at the log end, if the log has grown enough since the last checkpoint. Set final
// when the store closes.
func (l *Log) takeCheckpoint(final bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var grown int64
	for _, s := range unsealed(l.segs) {
		grown += s.size - s.checkpointed
	}
	periodic := !l.shut && l.checkpoint.pending == nil && grown >= checkpointGain*l.checkpoint.size
	if !l.steadyLocked() || grown < l.store.opt.CheckpointBytes || !periodic && !final {
		return
	}
	c := checkpoint{key: l.key(), producers: l.producers.Encode()}
	for _, s := range unsealed(l.segs) {
		s.checkpointed = s.size
		if s.size > 0 {
			c.prefixes = append(c.prefixes, prefix{base: s.base, end: s.end, size: s.size, index: s.index,
				runs: runsFrom(l.runs.before(s.end), s.base, s.end)})
		}
	}
	data := c.encode()
	l.checkpoint = checkpointState{pending: data, end: l.end, size: max(int64(len(data)), 4<<10)}
}

func (l *Log) checkpointPending() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.checkpoint.pending != nil
}

// checkpointDue reports whether a checkpoint is pending, and its records are synced and below the durable mark.
func (l *Log) checkpointDue() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.checkpoint.pending != nil && l.steadyLocked() && l.marked >= l.checkpoint.end &&
		!slices.ContainsFunc(unsealed(l.segs), func(s *segment) bool { return s.synced < s.checkpointed })
}

// saveCheckpoint writes the pending checkpoint if it is due. A failure only makes the next start slower.
func (l *Log) saveCheckpoint() {
	if !l.checkpointDue() || !l.opMu.TryLock() {
		return
	}
	defer l.opMu.Unlock()
	l.mu.Lock()
	data := l.checkpoint.pending // nil if the log was truncated or removed since the check
	l.checkpoint.pending = nil
	l.mu.Unlock()
	if data == nil || len(data) > codec.MaxFile || l.store.Admits() != nil {
		return
	}
	name := filepath.Join(l.dir, layout.CheckpointFile)
	err := l.writeUnsynced(name+vfs.TempSuffix, data)
	if err == nil {
		err = l.fs.Rename(name+vfs.TempSuffix, name)
	}
	if err != nil {
		l.log.Warn("failed to write a checkpoint; the next start will read more of the log", "error", err)
	}
}
