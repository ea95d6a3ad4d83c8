package storage

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/inside"
	"github.com/vtop-log/vtop/storage/internal/salvage"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/writejournal"
)

// The write journal has this node's only durable copy of the latest records. Their segment cannot take them if its file
// is missing, or if an earlier block is damaged. They are then set aside before the journal releases them. If the file
// returns, a later start completes it.

// salvageLeft sets aside the blocks that replay has left, if their replica is lost. Otherwise they were never
// acknowledged, or were deleted on purpose.
func (s *Store) salvageLeft(left map[vtop.Range][]writejournal.Block) {
	for r := range left {
		s.Get(r) // recovery decides whether it is lost
	}
	for _, info := range s.List() {
		if info.State == StateLost {
			s.salvage.Keep(info.Range, left[info.Range])
		}
	}
}

// salvageAll saves what is left of the write journal when all replicas are lost.
func (s *Store) salvageAll() error {
	s.salvageLeft(s.leftOver(byRange(s.writes.Scavenge(inside.Key{}))))
	if err := s.salvage.Flush(); err != nil {
		return fmt.Errorf("%w. Check the disk and its free space, and start again", err)
	}
	s.returnSalvaged()
	return nil
}

// salvageUnreplayed is for a replica that ends before its replay has succeeded.
func (s *Store) salvageUnreplayed(r vtop.Range) {
	s.mu.Lock()
	blocks := s.unreplayed[r]
	s.mu.Unlock()
	if blocks == nil {
		return
	}
	s.salvage.Keep(r, s.rangeDir(r).leftOver(blocks))
	s.mu.Lock()
	delete(s.unreplayed, r)
	s.mu.Unlock()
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

func (f *flusher) blocksLocked(extents []extent) (blocks []writejournal.Block) {
	for _, e := range extents {
		blocks = append(blocks, writejournal.Block{Tag: f.tag, Segment: e.seg.base, Pos: e.pos, Data: bytes.Clone(e.data)})
	}
	return blocks
}

// returnSalvaged moves the records that were set aside into the segments that have returned since. After an error they
// stay aside, and recovery finds that the replica is short.
func (s *Store) returnSalvaged() {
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

// continues reports whether a block leaves no gap in its patched segment, and overwrites no other bytes (I2).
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
	return bytes.HasPrefix(b.Data, have), err
}

func (s *Store) leftOver(blocks map[vtop.Range][]writejournal.Block) map[vtop.Range][]writejournal.Block {
	left := map[vtop.Range][]writejournal.Block{}
	for r := range blocks {
		if rest := s.rangeDir(r).leftOver(blocks[r]); len(rest) > 0 {
			left[r] = rest
		}
	}
	return left
}

// leftOver returns the blocks that are not in the replica's files after a replay, and are not known to be stale.
func (d *replicaDir) leftOver(blocks []writejournal.Block) (left []writejournal.Block) {
	meta, err := d.readMeta()
	if err != nil {
		return blocks
	}
	sizes := map[vtop.Offset]int64{}
	for _, b := range blocks {
		if _, known := sizes[b.Segment]; !known {
			info, _ := d.fs.Stat(d.path(b.Segment, layout.Log)) // a missing file has no bytes
			sizes[b.Segment] = info.Size
		}
		if b.Tag == meta.tag && b.Segment >= meta.base && b.Pos+int64(len(b.Data)) > sizes[b.Segment] {
			left = append(left, b)
		}
	}
	return left
}
