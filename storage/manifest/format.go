package manifest

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/storage/codec"
	"github.com/vtop-log/vtop/storage/vfs"
)

// The bytes of a manifest file. All integers are big endian.
//
//	offset size field
//	     0    8 magic            "vtopmani"
//	     8    4 version          1; 2 for a compacted segment; 3 with an index
//	    12    8 base             offset of the first record
//	    20    8 end              offset after the last record
//	    28    8 size             bytes of the segment
//	    36    4 chunk size       1048576
//	    40    4 runs             r
//	    44    4 chunks           c: size / chunk size, rounded up
//	    48    4 producers        p: bytes of the producer state at end
//	    52  12r runs             each: epoch 4, start 8; epochs and starts rise, the first start is base
//	       32c chunks            each: hash of the chunk
//	         p producers
//	         4 generation        from version 2, where it is 1 or more
//	       24c index             only in version 3; each: offset 8, position 8, time 8
//	        32 root              hash of all bytes before
//	         4 CRC32C            Castagnoli, of all bytes before
//
// Hashes are 256-bit BLAKE3 in key derivation mode. Chunks and the root use different contexts, so that segment data
// cannot pass as a manifest. A chunk's position is covered by the root, not by the chunk's hash.
const (
	magic            = "vtopmani"
	version          = 1
	versionCompacted = 2
	versionIndexed   = 3
	indexEntrySize   = 24
	headerSize       = 52
	runSize          = 12
	hashSize         = 32
	trailerSize      = hashSize + 4
	chunkContext     = "vtop 2026-11-30 segment chunk v1"
	rootContext      = "vtop 2026-11-30 segment manifest root v1"
)

const (
	// ChunkSize is the size in bytes of every chunk but the last.
	ChunkSize = 1 << 20
	// MaxSegmentSize is the largest segment in bytes that a manifest describes.
	MaxSegmentSize = 1 << 40
	// MaxProducersSize is the largest producer state in bytes that a manifest holds.
	MaxProducersSize = 64 << 20
	// MaxEncodedSize is the size limit of a manifest file.
	MaxEncodedSize = 256 << 20
)

// Hash is the hash of a chunk or of a manifest.
type Hash = [hashSize]byte

// Manifest describes one sealed segment. Treat it as immutable.
type Manifest struct {
	// Base is the offset of the first record, End the one after the last.
	Base, End vtop.Offset
	// Runs are the epochs of the records. The first begins at Base.
	Runs []vtop.EpochRun
	// Size is the size of the segment in bytes. A sealed segment has no zero padding.
	Size int64
	// Chunks are the hashes of the chunks in order.
	Chunks []Hash
	// Producers is the producer state at End, as storage encodes it.
	Producers []byte
	// Generation is 0 for a segment that was never compacted, and otherwise higher than that of all its inputs.
	Generation uint32
	// Index has one entry for each chunk. It is nil unless the manifest comes from ComputeIndexed.
	Index []IndexEntry
	// Root is the hash over all of the above. It identifies the segment in the catalogue.
	Root Hash
}

// appendBody encodes the fields that the root covers.
func (m *Manifest) appendBody(b []byte) []byte {
	b = append(b, magic...)
	b = binary.BigEndian.AppendUint32(b, m.version())
	b = binary.BigEndian.AppendUint64(b, uint64(m.Base))
	b = binary.BigEndian.AppendUint64(b, uint64(m.End))
	b = binary.BigEndian.AppendUint64(b, uint64(m.Size))
	b = binary.BigEndian.AppendUint32(b, ChunkSize)
	b = binary.BigEndian.AppendUint32(b, uint32(len(m.Runs)))
	b = binary.BigEndian.AppendUint32(b, uint32(len(m.Chunks)))
	b = binary.BigEndian.AppendUint32(b, uint32(len(m.Producers)))
	b = codec.AppendRuns(b, m.Runs)
	for i := range m.Chunks {
		b = append(b, m.Chunks[i][:]...)
	}
	b = append(b, m.Producers...)
	if m.version() >= versionCompacted {
		b = binary.BigEndian.AppendUint32(b, m.Generation)
	}
	return appendIndex(b, m.Index)
}

func (m *Manifest) version() uint32 {
	switch {
	case m.Index != nil:
		return versionIndexed
	case m.Generation > 0:
		return versionCompacted
	}
	return version
}

// Encode returns the manifest file. The same manifest gives the same bytes.
func (m *Manifest) Encode() []byte {
	size := headerSize + runSize*len(m.Runs) + hashSize*len(m.Chunks) + len(m.Producers) + 4 +
		indexEntrySize*len(m.Index) + trailerSize
	b := m.appendBody(make([]byte, 0, size))
	b = append(b, m.Root[:]...)
	return binary.BigEndian.AppendUint32(b, codec.Checksum(b))
}

// ReadFile reads and decodes a manifest file.
func ReadFile(fsys vfs.FS, name string) (*Manifest, error) {
	data, err := vfs.ReadFile(fsys, name, MaxEncodedSize)
	if err != nil {
		return nil, err
	}
	return Decode(data)
}

// Decode parses a manifest file and checks its CRC, its root and the consistency of its fields. The result does not
// alias data. Errors wrap vtop.ErrDamaged, unless the file is intact and needs a newer build.
func Decode(data []byte) (*Manifest, error) {
	counts, err := checkFrame(data)
	if errors.Is(err, feature.ErrNewer) {
		return nil, err
	}
	if err != nil {
		return nil, fmt.Errorf("%w: manifest: %w", vtop.ErrDamaged, err)
	}
	m := &Manifest{
		Base:      vtop.Offset(binary.BigEndian.Uint64(data[12:])),
		End:       vtop.Offset(binary.BigEndian.Uint64(data[20:])),
		Size:      int64(binary.BigEndian.Uint64(data[28:])),
		Runs:      make([]vtop.EpochRun, counts.runs),
		Chunks:    make([]Hash, counts.chunks),
		Producers: make([]byte, counts.producers),
	}
	rest := data[headerSize:]
	for i := range m.Runs {
		m.Runs[i].Epoch = vtop.Epoch(binary.BigEndian.Uint32(rest))
		m.Runs[i].Start = vtop.Offset(binary.BigEndian.Uint64(rest[4:]))
		rest = rest[runSize:]
	}
	for i := range m.Chunks {
		rest = rest[copy(m.Chunks[i][:], rest):]
	}
	rest = rest[copy(m.Producers, rest):]
	if counts.version >= versionCompacted {
		m.Generation, rest = binary.BigEndian.Uint32(rest), rest[4:]
	}
	if counts.version == versionCompacted && m.Generation == 0 {
		return nil, fmt.Errorf("%w: manifest: a compacted segment has generation 0", vtop.ErrDamaged)
	}
	if counts.version == versionIndexed {
		m.Index, rest = decodeIndex(rest, len(m.Chunks))
	}
	copy(m.Root[:], rest)
	if err := m.check(); err != nil {
		return nil, fmt.Errorf("%w: manifest: %w", vtop.ErrDamaged, err)
	}
	if root := rootOf(data[:len(data)-trailerSize]); root != m.Root {
		return nil, fmt.Errorf("%w: manifest: computed root %x does not match stored root %x", vtop.ErrDamaged, root, m.Root)
	}
	return m, nil
}

type frameCounts struct {
	version                 uint32
	runs, chunks, producers int64
}

// checkFrame validates the header and the checksum, and checks the counts against the file size before they are used.
func checkFrame(data []byte) (c frameCounts, err error) {
	if len(data) < headerSize+trailerSize || len(data) > MaxEncodedSize {
		return c, fmt.Errorf("%d bytes, want %d to %d", len(data), headerSize+trailerSize, MaxEncodedSize)
	}
	if string(data[:8]) != magic {
		return c, fmt.Errorf("magic %q, want %q", data[:8], magic)
	}
	v, body := binary.BigEndian.Uint32(data[8:]), data[:len(data)-4]
	switch sum, stored := codec.Checksum(body), binary.BigEndian.Uint32(data[len(body):]); {
	case v > versionIndexed && sum == stored:
		return c, feature.NewerFormat(v, versionIndexed)
	case v < version || v > versionIndexed:
		return c, fmt.Errorf("unsupported format version %d, want %d to %d", v, version, versionIndexed)
	case sum != stored:
		return c, fmt.Errorf("computed CRC32C %08x does not match stored CRC32C %08x", sum, stored)
	}
	if size := binary.BigEndian.Uint32(data[36:]); size != ChunkSize {
		return c, fmt.Errorf("chunk size %d, want %d", size, ChunkSize)
	}
	c.version = v
	c.runs = int64(binary.BigEndian.Uint32(data[40:]))
	c.chunks = int64(binary.BigEndian.Uint32(data[44:]))
	c.producers = int64(binary.BigEndian.Uint32(data[48:]))
	want := headerSize + runSize*c.runs + hashSize*c.chunks + c.producers + trailerSize
	if v >= versionCompacted {
		want += 4
	}
	if v == versionIndexed {
		want += indexEntrySize * c.chunks
	}
	if int64(len(data)) != want {
		return c, fmt.Errorf("the file has %d bytes, but its header implies %d", len(data), want)
	}
	return c, nil
}

// check verifies that the fields are consistent with each other.
func (m *Manifest) check() error {
	switch {
	case m.Base < 0 || m.End <= m.Base:
		return fmt.Errorf("invalid offsets [%d, %d)", m.Base, m.End)
	case m.Size < batch.HeaderSize || m.Size > MaxSegmentSize:
		return fmt.Errorf("segment of %d bytes, want %d to %d", m.Size, batch.HeaderSize, MaxSegmentSize)
	case int64(len(m.Chunks)) != (m.Size+ChunkSize-1)/ChunkSize:
		return fmt.Errorf("wrong chunk count %d for a segment of %d bytes", len(m.Chunks), m.Size)
	case len(m.Producers) > MaxProducersSize:
		return fmt.Errorf("producer state of %d bytes, want at most %d", len(m.Producers), MaxProducersSize)
	case len(m.Runs) == 0 || m.Runs[0].Start != m.Base:
		return fmt.Errorf("%d epoch runs, and the first must begin at %d", len(m.Runs), m.Base)
	}
	for i, run := range m.Runs {
		if run.Epoch <= vtop.NoEpoch || run.Start >= m.End ||
			i > 0 && (run.Epoch <= m.Runs[i-1].Epoch || run.Start <= m.Runs[i-1].Start) {
			return fmt.Errorf("epoch run %d: epoch %d at offset %d is out of order or not below the end %d", i, run.Epoch,
				run.Start, m.End)
		}
	}
	return m.checkIndex()
}
