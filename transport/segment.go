package transport

import (
	"context"
	"io"

	"github.com/vtop-log/vtop"
)

// SegmentHandler answers requests for sealed segments, with which other nodes repair their replicas. The transfer
// allowlist (Options.AllowTransfer) was checked before any of the request was read.
type SegmentHandler interface {
	// OpenSegment opens the data of a sealed segment whose root hash is seg.Root. Errors: ErrNoSegment, ErrWrongRoot,
	// vtop.ErrDamaged, and vtop.ErrFenced if the replica or epoch is not the present one.
	OpenSegment(ctx context.Context, from Caller, seg SegmentRef) (*SegmentBytes, error)
	// OpenManifest opens the encoded manifest of the segment.
	OpenManifest(ctx context.Context, from Caller, seg SegmentRef) (*SegmentBytes, error)
}

// SegmentRef identifies a sealed segment, and the replica and lease for the request.
type SegmentRef struct {
	Range vtop.Range
	Base  vtop.Offset
	// Root is the root hash in the catalogue. It must not be zero.
	Root [32]byte
	// Size is the size in the catalogue, in bytes; 0 if the caller does not know it. It is not sent, but a response with
	// another size is refused.
	Size int64
	// Replica is the source's replica, and Epoch the lease of the repair; 0 accepts any. The source may refuse others
	// than the present ones.
	Replica vtop.ReplicaID
	Epoch   vtop.Epoch
}

// SegmentBytes is the data that a SegmentHandler has opened for one request.
type SegmentBytes struct {
	// Bytes is read in order, in steps that end at multiples of SegmentStep. So a reader that verifies chunks of that
	// size reads each chunk once. Reads may block for a few seconds at a time: in this way a source limits the rate of a
	// transfer.
	Bytes io.ReaderAt
	// Size is the size of the whole segment, whatever part is requested.
	Size int64
	// Pressure is the load that clients cause on the node, from 0 (idle) to 100, or PressureUnknown. It is sent to the
	// caller, which may slow down.
	Pressure int
	// Release is called once, after the last read. It may be nil.
	Release func()
}

const (
	// SegmentStep is the number of bytes that are read and sent at a time. It is the chunk size of manifests.
	SegmentStep = 1 << 20
	// PressureUnknown means that the source does not report its load.
	PressureUnknown = -1
	// MaxSegmentSize is the largest size of a segment that is accepted, in bytes.
	MaxSegmentSize = 1 << 40
)
