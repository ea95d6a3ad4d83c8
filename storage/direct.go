package storage

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/vfs"
)

// Filling new pages of the page cache is the largest cost of a large write, so large rounds bypass the cache:
//
//  1. While a log's rounds are large, its chunks come from the arena. They lie in their blocks as in the file.
//  2. The flusher completes the first and last block, writes the round with direct I/O, and syncs as usual. The file
//     then ends with zeros, which the format allows. As with the page cache, a block is written again when it grows.
//  3. It hashes the batches on their way, so that sealing need not read them from the disk.
//  4. Followers and consumers read the newest records from the arena (recent.go).

// maxCatchUp is the most bytes that the flusher reads to start hashing in the middle of a segment.
const maxCatchUp = 1 << 20

// isDirectLocked reports whether a round bypasses the page cache. It never follows bytes that are durable only in the
// write journal, because it would write their block again from a file that may have lost them.
func (f *flusher) isDirectLocked(job *flushJob) bool {
	return f.log.buffer.bulk && f.unsynced == nil && f.log.recent.cacheFor <= 0 &&
		!slices.ContainsFunc(job.chunks, func(c *chunk) bool { return c.blocks == nil })
}

// partialBlock is a copy of the bytes that a direct write left in the last block of a segment.
type partialBlock struct {
	end   int64
	bytes []byte
}

// write writes chunks to their segment's file.
func (job *flushJob) write(seg *segment, file vfs.File, chunks []*chunk) error {
	job.hash(seg, file, chunks)
	if direct, ok := file.(vfs.DirectWriter); ok && job.direct && len(chunks) > 0 {
		parts, err := completeBlocks(seg, file, chunks)
		if err == nil {
			err = direct.WriteDirect(parts, chunks[0].pos-int64(chunks[0].gap()))
		}
		if !errors.Is(err, errors.ErrUnsupported) {
			return err
		}
	}
	seg.partial = partialBlock{}
	for _, c := range chunks {
		if _, err := file.WriteAt(c.data, c.pos); err != nil {
			return err
		}
	}
	return nil
}

// completeBlocks returns the blocks that contain the chunks. A block that two chunks share is taken from the second.
func completeBlocks(seg *segment, file vfs.File, chunks []*chunk) (parts [][]byte, err error) {
	first := chunks[0]
	before := first.blocks[:first.gap()]
	if seg.partial.end == first.pos {
		before = seg.partial.bytes
	} else if len(before) > 0 {
		if _, err := file.ReadAt(before, first.pos-int64(len(before))); err != nil {
			return nil, fmt.Errorf("read its last block: %w", err)
		}
	}
	for i, c := range chunks {
		copy(c.blocks, before)
		end := c.gap() + len(c.data)
		complete := end - end%vfs.DirectBlock
		before = c.blocks[complete:end]
		if i == len(chunks)-1 {
			complete = blocksUp(end)
			clear(c.blocks[end:complete])
			seg.partial = partialBlock{c.pos + int64(len(c.data)), append(seg.partial.bytes[:0], before...)}
		}
		if complete > 0 {
			parts = append(parts, c.blocks[:complete])
		}
	}
	return parts, nil
}

// hash adds chunks to the segment's manifest. It begins with a direct round near the start of the segment. After any
// error it gives up, and sealing reads the file.
func (job *flushJob) hash(seg *segment, file vfs.File, chunks []*chunk) {
	if seg.builder == nil && job.direct && len(chunks) > 0 && chunks[0].pos <= maxCatchUp {
		seg.builder, _ = manifest.NewBuilder(file, chunks[0].pos, seg.base)
	}
	for _, c := range chunks {
		if seg.builder != nil && seg.builder.Add(c.pos, c.data) != nil {
			seg.builder = nil
		}
	}
}

// finishHash sets the manifest of a closed segment, if all of it was hashed.
func finishHash(seg *segment) {
	if seg.hashed = nil; seg.builder != nil {
		seg.hashed, _ = seg.builder.Manifest(seg.snapshot)
	}
	seg.builder, seg.partial = nil, partialBlock{}
}
