package storage

import (
	"cmp"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/storage/writejournal"
)

// patch is the data of adjacent blocks.
type patch struct {
	pos  int64
	data []byte
	// durable is the highest Block.Durable.
	durable vtop.Offset
}

func (p patch) end() int64 { return p.pos + int64(len(p.data)) }

// patchesOf returns the ordered patches for each segment of one replica.
func patchesOf(blocks []writejournal.Block, tag uint64) map[vtop.Offset][]patch {
	slices.SortFunc(blocks, func(a, b writejournal.Block) int { return cmp.Compare(a.Pos, b.Pos) })
	out := map[vtop.Offset][]patch{}
	for i, b := range blocks {
		if b.Tag != tag {
			continue
		}
		patches := out[b.Segment]
		if n := len(patches); n > 0 && patches[n-1].end() == b.Pos {
			last := &patches[n-1]
			if cap(last.data)-len(last.data) < len(b.Data) {
				last.data = slices.Grow(last.data, adjacentBytes(blocks[i:]))
			}
			last.data, last.durable = append(last.data, b.Data...), max(last.durable, b.Durable)
		} else {
			out[b.Segment] = append(patches, patch{b.Pos, slices.Clip(b.Data), b.Durable})
		}
	}
	return out
}

// adjacentBytes returns the size of the first block, and of the blocks that continue it without a gap.
func adjacentBytes(blocks []writejournal.Block) (bytes int) {
	for _, b := range blocks {
		if b.Segment != blocks[0].Segment || b.Pos != blocks[0].Pos+int64(bytes) {
			break
		}
		bytes += len(b.Data)
	}
	return bytes
}

// patchedFile reads a file as it will be after replay.
type patchedFile struct {
	vfs.File
	patches []patch
	size    int64
}

// withPatches returns a view of f with the patches applied. It stops at a patch that begins beyond the end of the data
// so far, because applying that patch would hide that the file is too short.
func withPatches(f vfs.File, patches []patch) (patchedFile, error) {
	size, err := f.Size()
	n := 0
	for ; n < len(patches) && patches[n].pos <= size; n++ {
		size = max(size, patches[n].end())
	}
	return patchedFile{f, patches[:n], size}, err
}

// apply writes the patches to the file, and syncs it.
func (f patchedFile) apply() error {
	for _, p := range f.patches {
		if _, err := f.WriteAt(p.data, p.pos); err != nil {
			return err
		}
	}
	return f.SyncData()
}

// Size implements vfs.File.
func (f patchedFile) Size() (int64, error) { return f.size, nil }

// ReadAt implements vfs.File. It reads only the bytes between the patches from the disk.
func (f patchedFile) ReadAt(b []byte, off int64) (n int, err error) {
	for _, p := range f.patches {
		if gap := min(p.pos-off, int64(len(b))); gap > int64(n) {
			read, err := f.File.ReadAt(b[n:gap], off+int64(n))
			if n += read; err != nil {
				return n, err
			}
		}
		if at := off + int64(n); p.pos <= at && at < p.end() {
			n += copy(b[n:], p.data[at-p.pos:])
		}
	}
	if n == len(b) {
		return n, nil
	}
	read, err := f.File.ReadAt(b[n:], off+int64(n))
	return n + read, err
}
