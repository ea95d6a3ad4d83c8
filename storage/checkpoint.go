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
// producer state in memory is that of the log end, which is usually not durable yet. take encodes the state, and
// save writes it once all its records are synced. Neither step syncs anything or waits for the flusher.
// recover_checkpoint.go reads the checkpoints.
const (
	// checkpointTicks is the number of ticks between two checkpoints of a busy log.
	checkpointTicks = 5
	// checkpointGain is how many bytes of reading a periodic checkpoint must save for each byte that it writes.
	checkpointGain = 64
)

// checkpointer writes a log's checkpoints. The log's mu guards all fields but log.
type checkpointer struct {
	log *Log
	// pending is an encoded checkpoint that is not written yet, or nil. Its records end at the offset end.
	pending []byte
	end     vtop.Offset
	// size is the size of the last checkpoint that was taken, but at least one block of the disk.
	size int64
}

// steadyLocked reports whether the state in memory describes the files and the write buffer.
func (c *checkpointer) steadyLocked() bool {
	return c.log.state <= StateHoles && c.log.exclusive.gate == nil
}

// take captures the state at the log end, if the log has grown enough since the last checkpoint. Set final
// when the store closes.
func (c *checkpointer) take(final bool) {
	l := c.log
	l.mu.Lock()
	defer l.mu.Unlock()
	var grown int64
	for _, s := range l.segs.unsealed() {
		grown += s.size - s.checkpointed
	}
	periodic := !l.shut && c.pending == nil && grown >= checkpointGain*c.size
	if !c.steadyLocked() || grown < l.store.opt.CheckpointBytes || !periodic && !final {
		return
	}
	state := checkpoint{key: l.key()}
	var aborts packedAborts // of the last prefix
	for _, s := range l.segs.unsealed() {
		s.checkpointed = s.size
		if s.size > 0 {
			state.prefixes = append(state.prefixes, prefix{base: s.base, end: s.end, size: s.size, index: s.index,
				runs: l.runs.between(s.base, s.end)})
			aborts = s.aborts
		}
	}
	state.producers = l.producers.EncodeWith(aborts.all())
	data := state.encode()
	c.pending, c.end, c.size = data, l.end, max(int64(len(data)), 4<<10)
}

func (c *checkpointer) isPending() bool {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	return c.pending != nil
}

// isDue reports whether a checkpoint is pending, and its records are synced and below the durable mark.
func (c *checkpointer) isDue() bool {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	return c.pending != nil && c.steadyLocked() && c.log.marked >= c.end &&
		!slices.ContainsFunc(c.log.segs.unsealed(), func(s *segment) bool { return s.synced < s.checkpointed })
}

// save writes the pending checkpoint if it is due. A failure only makes the next start slower.
func (c *checkpointer) save() {
	l := c.log
	if !c.isDue() || !l.opMu.TryLock() {
		return
	}
	defer l.opMu.Unlock()
	l.mu.Lock()
	data := c.pending // nil if the log was truncated or removed since the check
	c.pending = nil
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
