package storage

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/internal/salvage"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/writejournal"
)

// The write journal has this node's only durable copy of the latest records. Their segment cannot take them if its file
// is missing, or if an earlier block is damaged. They are then set aside before the journal releases them. If the file
// returns, a later start completes it.

// salvageLeft sets aside the blocks that replay has left, if their replica is lost. If it has recovered or is unknown,
// they were never acknowledged, or were deleted on purpose.
func (u *startup) salvageLeft(left map[vtop.Range][]writejournal.Block) {
	s := u.store
	for r := range left {
		s.Get(r) // recovery decides whether it is lost
	}
	for _, info := range s.List() {
		switch blocks := left[info.Range]; {
		case info.State == StateLost:
			s.salvage.Keep(info.Range, blocks)
		case info.State == StateFailed && blocks != nil:
			s.unreplayed.set(info.Range, blocks) // a later recovery decides
		}
	}
}

// returnSalvaged moves the records that were set aside into the segments that have returned since. After an error they
// stay aside, and recovery finds that the replica is short.
func (u *startup) returnSalvaged() {
	s := u.store
	for _, r := range s.salvage.Ranges() {
		d := s.rangeDir(r)
		blocks, _, err := d.salvaged(s.salvage)
		if err == nil {
			_, err = d.replay(blocks)
		}
		for i := 0; i < len(blocks) && err == nil; i++ {
			err = s.salvage.Remove(blocks[i])
		}
		if err != nil {
			s.log.Error("failed to return records that were set aside", "range", r.String(), "error", err)
		}
	}
}

// checkWritten follows a job that has synced journaled bytes. If an operator has moved their file to another disk, the
// open one has no name, and the copy lacks them.
func (f *flusher) checkWritten(job *flushJob) {
	l, seg := f.log, job.extents[0].seg
	why, _ := l.store.files.missing(seg) // as in CheckNames, an I/O error is no loss
	if why == "" {
		return
	}
	l.mu.Lock()
	blocks, known := f.blocksLocked(job.extents), l.state == StateLost
	l.mu.Unlock()
	if !known {
		_ = l.markLost(fmt.Sprintf("segment %d: %s", seg.base, why))
	}
	l.store.salvage.Keep(l.rng, blocks)
}

// abandon sets aside the journaled bytes of a failed log that will never be reopened.
func (f *flusher) abandon() {
	l := f.log
	var blocks []writejournal.Block
	l.mu.Lock()
	rounds := f.rounds.ended
	if f.rounds.synced < rounds {
		blocks = f.blocksLocked(l.buffer.journaled(nil))
	}
	l.mu.Unlock()
	l.store.salvage.Keep(l.rng, blocks)
	l.mu.Lock()
	f.rounds.synced = rounds
	l.mu.Unlock()
}

// settle leaves the acknowledged records of a lost log in its files, or sets them aside.
func (f *flusher) settle(ctx context.Context) error {
	l := f.log
	l.opMu.Lock()
	defer l.opMu.Unlock()
	l.mu.Lock()
	err := f.drainLocked(ctx)
	l.mu.Unlock()
	if err == nil {
		f.abandon() // only a failed log still has journaled bytes
		l.store.unreplayed.setAside(l.rng)
	}
	return err
}

func (f *flusher) blocksLocked(extents []extent) (blocks []writejournal.Block) {
	for _, e := range extents {
		blocks = append(blocks, writejournal.Block{Tag: f.tag, Segment: e.seg.base, Pos: e.pos, Data: bytes.Clone(e.data)})
	}
	return blocks
}

// salvaged returns the blocks that were set aside and continue the replica's segments, and the range's other ones.
func (d *replicaDir) salvaged(area *salvage.Area) (fitting, others []writejournal.Block, err error) {
	blocks, err := area.List(d.rng)
	if err != nil {
		return nil, nil, err
	}
	for _, b := range blocks {
		plan, err := d.planReplay([]writejournal.Block{b})
		fits := false
		if len(plan.files) > 0 {
			if b.Data, err = area.Read(b); err == nil {
				fits, err = d.continues(b, patchesOf(slices.Clone(fitting), b.Tag)[b.Segment])
			}
		}
		switch {
		case err != nil:
			return nil, nil, err
		case fits:
			fitting = append(fitting, b)
		default:
			others = append(others, b)
		}
	}
	return fitting, others, nil
}

// continues reports whether a block leaves no gap in its patched segment, and overwrites no other bytes (I2) than
// the zeros of a power cut.
func (d *replicaDir) continues(b writejournal.Block, patches []patch) (bool, error) {
	f, err := d.fs.Open(d.path(b.Segment, layout.Log))
	if err != nil {
		return false, err
	}
	defer f.Close()
	patched, err := withPatches(f, patches)
	if err != nil || patched.size < b.Pos {
		return false, err
	}
	have := make([]byte, min(patched.size-b.Pos, int64(len(b.Data))))
	_, err = patched.ReadAt(have, b.Pos)
	for i, c := range have {
		if c != 0 && c != b.Data[i] {
			return false, err
		}
	}
	return true, err
}

// leftOver returns the replayed blocks that lie beyond the end of their files.
func (d *replicaDir) leftOver(blocks []writejournal.Block) []writejournal.Block {
	sizes := map[vtop.Offset]int64{}
	return d.currentExcept(blocks, func(b writejournal.Block) bool {
		if _, known := sizes[b.Segment]; !known {
			info, _ := d.fs.Stat(d.path(b.Segment, layout.Log)) // a missing file has no bytes
			sizes[b.Segment] = info.Size
		}
		return b.Pos+int64(len(b.Data)) <= sizes[b.Segment]
	})
}

// absent is leftOver for blocks that may not have been replayed. It is slower, because it compares their bytes.
func (d *replicaDir) absent(blocks []writejournal.Block) []writejournal.Block {
	return d.currentExcept(blocks, func(b writejournal.Block) bool {
		f, err := d.fs.Open(d.path(b.Segment, layout.Log))
		if err != nil {
			return false
		}
		defer f.Close()
		have := make([]byte, len(b.Data))
		n, _ := f.ReadAt(have, b.Pos)
		return bytes.Equal(have[:n], b.Data)
	})
}

// currentExcept returns the blocks that are not known to be stale or stored.
func (d *replicaDir) currentExcept(blocks []writejournal.Block,
	stored func(writejournal.Block) bool) (rest []writejournal.Block) {
	meta, err := d.readMeta()
	for _, b := range blocks {
		if err != nil || b.Tag == meta.tag && b.Segment >= meta.base && !stored(b) {
			rest = append(rest, b)
		}
	}
	return rest
}
