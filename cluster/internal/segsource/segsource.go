// Package segsource reads sealed segments from outside this node. A segment is identified by its root hash, so it
// does not matter which source has it. No source is trusted: the caller verifies the manifest against the root, and
// each chunk against the manifest (I9).
package segsource

import (
	"context"
	"io"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/manifest"
)

// Segment describes a sealed segment as the catalogue does.
type Segment struct {
	Range     vtop.Range
	Base, End vtop.Offset
	Bytes     int64
	Root      [32]byte
}

// Source is one place that may have sealed segments. It is safe for concurrent use, and limits the time of each call.
type Source interface {
	// Manifest returns the encoded manifest of a segment.
	Manifest(ctx context.Context, seg Segment) ([]byte, error)
	// Read fills buf with the bytes of a segment from pos on. It returns the load that clients cause on the source:
	// 0 to 100, or transport.PressureUnknown.
	Read(ctx context.Context, seg Segment, pos int64, buf []byte) (pressure int, err error)
}

// Copy writes all bytes of a segment to w, one chunk at a time. It calls pace after reading each chunk, and stops if
// pace returns an error.
func Copy(ctx context.Context, w io.Writer, from Source, seg Segment, pace func(bytes, pressure int) error) error {
	buf := make([]byte, min(seg.Bytes, manifest.ChunkSize))
	for pos := int64(0); pos < seg.Bytes; pos += manifest.ChunkSize {
		chunk := buf[:min(seg.Bytes-pos, manifest.ChunkSize)]
		pressure, err := from.Read(ctx, seg, pos, chunk)
		if err != nil {
			return err
		}
		if err := pace(len(chunk), pressure); err != nil {
			return err
		}
		if _, err := w.Write(chunk); err != nil {
			return err
		}
	}
	return nil
}

// The sizes in bytes of the smallest batch, and of the fixed part of a manifest.
const minBatch, manifestFrame = 61, 128

// manifestLimit is the largest manifest in bytes that the segment can have.
func (seg Segment) manifestLimit() int {
	chunks := (seg.Bytes + manifest.ChunkSize - 1) / manifest.ChunkSize
	runs := min(seg.Bytes/minBatch, int64(seg.End-seg.Base))
	return int(min(manifestFrame+32*chunks+12*runs+manifest.MaxProducersSize, manifest.MaxEncodedSize))
}
