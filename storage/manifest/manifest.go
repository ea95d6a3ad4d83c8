package manifest

import (
	"cmp"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/zeebo/blake3"

	"github.com/vtop-log/vtop"
)

// hashChunk returns the hash of a chunk.
func hashChunk(chunk []byte) Hash { return hashOf(chunkContext, chunk) }

func hashOf(context string, data []byte) (sum Hash) {
	h := blake3.NewDeriveKey(context)
	h.Write(data)
	h.Sum(sum[:0])
	return sum
}

// rootOf hashes what appendBody wrote.
func rootOf(body []byte) Hash { return hashOf(rootContext, body) }

// Compute reads a segment of size bytes that begins at offset base, checks every batch as Walk does, and returns its
// manifest. producers is the producer state at the end of the segment; the manifest aliases it. The segment must not
// be empty, and every byte must belong to a batch.
//
// Damage is reported as a *BadBatch or another vtop.ErrDamaged. Read errors are passed through. Memory use is limited
// to one chunk plus the largest batch.
func Compute(r io.ReaderAt, size int64, base vtop.Offset, producers []byte) (*Manifest, error) {
	m, err := ComputeIndexed(r, size, base, producers)
	if err != nil {
		return nil, err
	}
	return m.WithoutIndex(), nil
}

// ComputeIndexed is Compute for a manifest with an index, which only builds of feature level 3 or higher can read.
func ComputeIndexed(r io.ReaderAt, size int64, base vtop.Offset, producers []byte) (*Manifest, error) {
	if size > MaxSegmentSize {
		return nil, fmt.Errorf("segment at %d has %d bytes, want at most %d", base, size, int64(MaxSegmentSize))
	}
	m := &Manifest{Base: base, Size: size, Producers: producers}
	w := &window{r: r, size: size, chunk: func(chunk []byte) { m.Chunks = append(m.Chunks, hashChunk(chunk)) }}
	index := newIndexer()
	found, err := walk(w, base, index.add)
	if err != nil {
		return nil, fmt.Errorf("segment at %d: %w", base, err)
	}
	index.fill(int64(len(m.Chunks)), found.End, size)
	m.End, m.Runs, m.Index = found.End, found.Runs, index.entries
	if err := m.check(); err != nil {
		return nil, fmt.Errorf("%w: segment at %d: %w", vtop.ErrDamaged, base, err)
	}
	m.Root = rootOf(m.appendBody(nil))
	return m, nil
}

// Compacted returns the manifest of the same bytes as a compacted segment, with the producer state at its end.
func (m *Manifest) Compacted(generation uint32, producers []byte) *Manifest {
	out := *m
	out.Generation, out.Producers = generation, producers
	out.Root = rootOf(out.appendBody(nil))
	return &out
}

// ChunkRange returns the byte position and length of chunk i, which must be a valid index of Chunks.
func (m *Manifest) ChunkRange(i int) (pos int64, length int) {
	pos = int64(i) * ChunkSize
	return pos, int(min(ChunkSize, m.Size-pos))
}

// VerifyChunk compares the bytes of chunk i with its hash. Errors wrap vtop.ErrDamaged.
func (m *Manifest) VerifyChunk(i int, data []byte) error {
	if i < 0 || i >= len(m.Chunks) {
		return fmt.Errorf("%w: chunk %d is out of range: the segment has %d chunks", vtop.ErrDamaged, i, len(m.Chunks))
	}
	pos, length := m.ChunkRange(i)
	if len(data) != length {
		return fmt.Errorf("%w: chunk %d has %d bytes, want %d", vtop.ErrDamaged, i, len(data), length)
	}
	if sum := hashChunk(data); sum != m.Chunks[i] {
		return fmt.Errorf("%w: chunk %d (bytes %d to %d) hashes to %x, but the manifest has %x",
			vtop.ErrDamaged, i, pos, pos+int64(length), sum, m.Chunks[i])
	}
	return nil
}

// ReadChunk reads chunk i of a segment into buf, which must have its length, and verifies it. If the chunk is corrupt
// or unreadable, the error wraps vtop.ErrDamaged.
func (m *Manifest) ReadChunk(r io.ReaderAt, i int, buf []byte) error {
	pos, length := m.ChunkRange(i)
	if err := readFull(r, buf, pos); err != nil {
		return fmt.Errorf("%w: chunk %d (bytes %d to %d): %w", vtop.ErrDamaged, i, pos, pos+int64(length), err)
	}
	return m.VerifyChunk(i, buf)
}

// Verify compares a segment of size bytes with the manifest. It returns one vtop.ErrDamaged for each corrupt or
// unreadable chunk, and one if the size differs. It holds one chunk in memory at a time.
func (m *Manifest) Verify(r io.ReaderAt, size int64) (bad []error) {
	if size != m.Size {
		bad = append(bad, fmt.Errorf("%w: segment has %d bytes, but the manifest has %d", vtop.ErrDamaged, size, m.Size))
	}
	buf := make([]byte, min(ChunkSize, m.Size))
	for i := range m.Chunks {
		pos, length := m.ChunkRange(i)
		if pos >= size {
			return append(bad, fmt.Errorf("%w: chunks %d to %d are missing", vtop.ErrDamaged, i, len(m.Chunks)-1))
		}
		if err := m.ReadChunk(r, i, buf[:length]); err != nil {
			bad = append(bad, err)
		}
	}
	return bad
}

// Name identifies the files of a segment within a replica's directory.
type Name struct {
	Base vtop.Offset
	// Generation is 0 for a segment that was never compacted.
	Generation uint32
}

// Name returns the name of the segment's files.
func (m *Manifest) Name() Name { return Name{m.Base, m.Generation} }

// File returns the name of one of the segment's files. The offset has 20 digits, so that names sort by offset.
func (n Name) File(suffix string) string {
	if n.Generation == 0 {
		return fmt.Sprintf("%020d%s", n.Base, suffix)
	}
	return fmt.Sprintf("%020d-g%d%s", n.Base, n.Generation, suffix)
}

// ParseName is the inverse of Name.File.
func ParseName(file, suffix string) (Name, bool) {
	digits, rest, _ := strings.Cut(strings.TrimSuffix(file, suffix), "-g")
	base, _ := strconv.ParseUint(digits, 10, 63) // the comparison below rejects all invalid numbers
	generation, _ := strconv.ParseUint(rest, 10, 32)
	n := Name{vtop.Offset(base), uint32(generation)}
	return n, n.File(suffix) == file
}

// Compare orders names by offset, and then newest generation first. A compacted segment therefore comes before all the
// segments that it replaces.
func (n Name) Compare(other Name) int {
	return cmp.Or(cmp.Compare(n.Base, other.Base), cmp.Compare(other.Generation, n.Generation))
}

// Replaces reports whether m is a compacted segment that makes the segment with the given name obsolete.
func (m *Manifest) Replaces(n Name) bool {
	return n.Generation < m.Generation && m.Base <= n.Base && n.Base < m.End
}
