package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/semaphore"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/verify"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/transport"
)

// Source is the source side of repair. It seals and lists segments (seal.go), serves them to other nodes, and verifies
// the segments that those nodes report as damaged (damage.go).
type Source struct {
	*env
	pressure *Pressure
	suspects suspects
	served   *semaphore.Weighted // counts the segments that are open for another node
}

var _ transport.SegmentHandler = (*Source)(nil)

func newSource(e *env, pressure *Pressure) *Source {
	return &Source{env: e, pressure: pressure, suspects: suspects{of: map[suspect]*verification{}},
		served: semaphore.NewWeighted(maxServed)}
}

// maxServed limits the segments that are open for other nodes (I13). Further requests fail with vtop.ErrOverloaded.
const maxServed = 64

// OpenSegment opens a sealed segment for another node. Any healthy replica can serve it, leader or follower.
// OpenSegment refuses a hole, and a replica that may have lost data, is quarantined, or is still being received. It
// implements transport.SegmentHandler.
func (src *Source) OpenSegment(_ context.Context, _ transport.Caller,
	seg transport.SegmentRef) (*transport.SegmentBytes, error) {
	if err := src.mayServe(seg); err != nil {
		return src.openSetAside(seg, layout.Log, err)
	}
	if !src.served.TryAcquire(1) {
		return nil, src.errTooMany()
	}
	reader, err := src.store.OpenSealed(seg.Range, seg.Base, seg.Root)
	if err != nil {
		src.served.Release(1)
		return nil, onWire(err)
	}
	return &transport.SegmentBytes{Bytes: wireReader{reader}, Size: reader.Size(), Pressure: src.pressure.Level(),
		Release: func() {
			_ = reader.Close()
			src.served.Release(1)
		}}, nil
}

// OpenManifest opens a segment's manifest, under the same conditions as OpenSegment. It implements
// transport.SegmentHandler.
func (src *Source) OpenManifest(_ context.Context, _ transport.Caller,
	seg transport.SegmentRef) (*transport.SegmentBytes, error) {
	if err := src.mayServe(seg); err != nil {
		return src.openSetAside(seg, layout.Manifest, err)
	}
	raw, err := src.store.ReadManifest(seg.Range, seg.Base, seg.Root)
	if err != nil {
		return nil, onWire(err)
	}
	return &transport.SegmentBytes{Bytes: bytes.NewReader(raw), Size: int64(len(raw)), Pressure: src.pressure.Level()}, nil
}

// openSetAside opens a file of a catalogued segment in a replica that this node has set aside. That is only for a
// caller that accepts any replica, and only if the node has no present one. Otherwise it returns mayServe's refusal.
func (src *Source) openSetAside(seg transport.SegmentRef, suffix string,
	refusal error) (*transport.SegmentBytes, error) {
	listed, ok := src.machine.State().Segment(seg.Range, seg.Base)
	if !errors.Is(refusal, vtop.ErrUnknownRange) || seg.Replica != 0 || !ok || listed.Root != seg.Root {
		return nil, refusal
	}
	if !src.served.TryAcquire(1) {
		return nil, src.errTooMany()
	}
	f, size, found := verify.OpenSetAside(src.store, listed, suffix)
	if !found {
		src.served.Release(1)
		return nil, refusal
	}
	return &transport.SegmentBytes{Bytes: f, Size: size, Pressure: src.pressure.Level(), Release: func() {
		_ = f.Close()
		src.served.Release(1)
	}}, nil
}

func (src *Source) errTooMany() error {
	return fmt.Errorf("%w: node %q is already serving %d segments", vtop.ErrOverloaded, src.self, maxServed)
}

// mayServe checks that this node may serve the requested range, replica and epoch.
func (src *Source) mayServe(seg transport.SegmentRef) error {
	if !src.caughtUp() {
		return src.errBehind()
	}
	st := src.machine.State()
	rg, ok := st.Range(seg.Range)
	if !ok {
		return fmt.Errorf("%w: %s", vtop.ErrUnknownRange, seg.Range)
	}
	if seg.Epoch != 0 && seg.Epoch < rg.LastEpoch {
		return &vtop.FencedError{Range: seg.Range, Claimed: seg.Epoch, Applied: rg.Lease,
			Reason: "the repair uses an earlier lease"}
	}
	mine, ok := rg.On(src.self)
	if !ok {
		if why, lost := lostOn(rg, src.self); lost {
			return fmt.Errorf("%w: range %s on node %q: %s", vtop.ErrReplicaLost, seg.Range, src.self, why)
		}
		return fmt.Errorf("%w: range %s has no replica on node %q", vtop.ErrUnknownRange, seg.Range, src.self)
	}
	if seg.Replica != 0 && seg.Replica != mine.ID {
		return fmt.Errorf("%w: replica %d of range %s was requested, but this node has replica %d", vtop.ErrFenced,
			seg.Replica,
			seg.Range, mine.ID)
	}
	return src.checkHealthy(st, rg, mine)
}

func (src *Source) checkHealthy(st *fsm.State, rg *fsm.Range, mine fsm.Replica) error {
	if src.receiving(st, rg, mine) {
		return fmt.Errorf("%w: replica %d of range %s is still being received", vtop.ErrNotReady, mine.ID, rg.ID)
	}
	if s := src.slots.get(rg.ID, false); s != nil {
		s.mu.Lock()
		why := s.contradiction
		s.mu.Unlock()
		if why != "" {
			return &storage.QuarantineError{Range: rg.ID, Reason: why}
		}
	}
	if log := src.store.Get(rg.ID); log != nil && log.ReplicaID() != mine.ID {
		return fmt.Errorf("%w: the directory of range %s belongs to replica %d, not to replica %d", vtop.ErrReplicaLost,
			rg.ID,
			log.ReplicaID(), mine.ID)
	}
	return nil
}

// onWire wraps an error of the store with the sentinel that package transport can send to another node.
func onWire(err error) error {
	for _, row := range []struct{ is, as error }{
		{storage.ErrNoSegment, transport.ErrNoSegment},
		{storage.ErrWrongRoot, transport.ErrWrongRoot},
		{storage.ErrNeverWritten, transport.ErrNeverWritten},
	} {
		if errors.Is(err, row.is) {
			return fmt.Errorf("%w: %w", row.as, err)
		}
	}
	return err
}

// wireReader applies onWire to the errors of a segment reader.
type wireReader struct{ *storage.SealedReader }

// ReadAt implements io.ReaderAt.
func (w wireReader) ReadAt(p []byte, off int64) (int, error) {
	n, err := w.SealedReader.ReadAt(p, off)
	return n, onWire(err)
}
