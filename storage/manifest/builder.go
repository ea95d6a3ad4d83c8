package manifest

import (
	"fmt"
	"io"

	"github.com/zeebo/blake3"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

// Builder computes the manifest of a segment while it is being written. The result equals that of ComputeIndexed.
type Builder struct {
	base   vtop.Offset
	found  Walked
	index  *indexer
	chunks []Hash
	// open has the bytes of the last chunk, until that is complete.
	open *blake3.Hasher
}

// NewBuilder returns a builder that already has the first size bytes of a segment.
func NewBuilder(r io.ReaderAt, size int64, base vtop.Offset) (*Builder, error) {
	b := &Builder{base: base, found: Walked{End: base}, index: newIndexer(), open: blake3.NewDeriveKey(chunkContext)}
	if _, err := Walk(r, size, base, func(pos int64, one batch.Batch) error { return b.Add(pos, one) }); err != nil {
		return nil, err
	}
	return b, nil
}

// Add adds the next batches, which begin at byte pos. The caller must have verified their CRCs. After an error, the
// builder is unusable.
func (b *Builder) Add(pos int64, batches []byte) error {
	if pos != b.found.Size {
		return fmt.Errorf("batches at byte %d follow a segment of %d bytes", pos, b.found.Size)
	}
	for rest := batches; len(rest) > 0; {
		one, after, err := batch.Parse(rest, MaxBatch)
		if err == nil {
			err = b.found.follows(one)
		}
		if err == nil {
			err = b.index.add(b.found.Size, one)
		}
		if err != nil {
			return &BadBatch{Pos: b.found.Size, Offset: b.found.End, Err: err}
		}
		b.found.take(one)
		rest = after
	}
	for len(batches) > 0 {
		n := min(int64(len(batches)), ChunkSize-pos%ChunkSize)
		b.open.Write(batches[:n])
		if batches, pos = batches[n:], pos+n; pos%ChunkSize == 0 {
			b.closeChunk()
		}
	}
	return nil
}

func (b *Builder) closeChunk() {
	var sum Hash
	b.open.Sum(sum[:0])
	b.open.Reset()
	b.chunks = append(b.chunks, sum)
}

// Manifest ends the builder's use. producers is the producer state at the end of the segment; the manifest aliases it.
func (b *Builder) Manifest(producers []byte) (*Manifest, error) {
	if b.found.Size%ChunkSize != 0 {
		b.closeChunk()
	}
	m := &Manifest{Base: b.base, Size: b.found.Size, Chunks: b.chunks, Producers: producers}
	return m.complete(b.found, b.index)
}
