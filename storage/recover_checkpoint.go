package storage

import (
	"io"
	"path/filepath"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/storage/codec"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/pace"
	"github.com/vtop-log/vtop/storage/producers"
	"github.com/vtop-log/vtop/storage/vfs"
)

// verifyRate is how many bytes per second the store reads to verify the records that recovery skipped.
const verifyRate = 128 << 20

// readCheckpoint loads the replica's checkpoint, unless it is damaged or belongs to another replica.
func (r *recovery) readCheckpoint() {
	l := r.log
	var c checkpoint
	data, err := vfs.ReadFile(l.fs, filepath.Join(l.dir, layout.CheckpointFile), codec.MaxFile)
	if err == nil {
		c, err = decodeCheckpoint(data, l.store.opt.IndexBytes)
	}
	if err != nil { // expected after a power failure, because the file is not synced
		l.log.Info("cannot read the checkpoint; scanning the unsealed segments instead", "error", err)
	} else if c.key == l.key() {
		r.checkpoint = c
	}
}

// skipPrefix takes the state of a segment's first records from the checkpoint, so that the scan can begin after them.
// It changes nothing if the checkpoint does not match the file, or if it ends above the offset synced, where a
// crash may have torn the records.
func (r *recovery) skipPrefix(s *segment, f vfs.File, fileSize int64, synced vtop.Offset) {
	c := &r.checkpoint
	i := slices.IndexFunc(c.prefixes, func(p prefix) bool { return p.base == s.base })
	if i < 0 {
		return
	}
	p := c.prefixes[i]
	if p.end > synced || p.size > fileSize || p.runs[0].Epoch < r.runs.last() || !p.endsIn(f) {
		return
	}
	var state *producers.Table
	var aborts []producers.Abort
	var err error
	if i == len(c.prefixes)-1 {
		state, aborts, err = producers.DecodeWith(r.log.store.opt.producers(), c.producers)
	} else { // the segment was closed there
		state, aborts, err = r.savedProducers(p.end)
	}
	if state == nil || err != nil {
		return
	}
	r.producers, s.aborts = state, packAborts(aborts)
	r.runs.addAll(p.runs)
	s.end, s.size, s.index, s.checkpointed, s.skipped = p.end, p.size, p.index, p.size, p.size
}

// endsIn reports whether the file has the prefix's last batch in the expected place. An epoch and an offset identify a
// record and all records before it (I2, I5), so this rejects a checkpoint of records that were truncated and replaced.
func (p *prefix) endsIn(f io.ReaderAt) bool {
	header := make(batch.Batch, batch.HeaderSize)
	_, err := f.ReadAt(header, p.index.last)
	return err == nil && header.LastOffset()+1 == p.end && header.Epoch() == p.runs.last() &&
		p.index.last+int64(header.Size()) == p.size
}

// verifySkipped reads the records that recovery skipped, to find damage before the records are needed (I10). The logs
// serve meanwhile, because every read verifies the batches that it returns (I9).
func (s *Store) verifySkipped() {
	pacer := pace.New(verifyRate)
	for _, l := range s.table.all() {
		c := scrubber{ctx: s.stopped, log: l, take: pacer.Take}
		for s.stopped.Err() == nil && c.verifyNextSkipped() {
		}
	}
}

// verifyNextSkipped verifies the skipped part of one segment. It returns false if none is left.
func (c *scrubber) verifyNextSkipped() bool {
	plan, f, err := c.openSkipped()
	if plan.seg == nil {
		return false
	}
	if err == nil {
		defer f.Close()
	}
	_ = c.walkUnsealed(&plan, f, err) // the log has recorded what went wrong
	return true
}

// openSkipped opens the next segment that has skipped records. Segments that were sealed or recovered again since the
// start have been read completely.
func (c *scrubber) openSkipped() (plan readPlan, f vfs.File, err error) {
	l := c.log
	l.opMu.Lock() // a truncation in progress would look like damage
	defer l.opMu.Unlock()
	l.mu.Lock()
	for _, s := range l.segs {
		if s.skipped > 0 && s.state != SegmentSealed && l.usableLocked() == nil {
			plan = l.planLocked(s)
			plan.fileEnd, s.skipped = s.skipped, 0
			break
		}
	}
	l.mu.Unlock()
	if plan.seg != nil {
		f, err = l.fs.Open(plan.seg.path)
	}
	return plan, f, err
}
