package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport"
)

// Source is the source side of repair. It seals and lists segments (seal.go), serves them to other nodes, and verifies
// the segments that those nodes report as damaged (damage.go).
type Source struct {
	*env
	pressure *Pressure
	suspects *suspects
	served   chan struct{} // one entry per segment that is open for another node
}

var _ transport.SegmentHandler = (*Source)(nil)

func newSource(e *env, pressure *Pressure) *Source {
	return &Source{env: e, pressure: pressure, suspects: newSuspects(), served: make(chan struct{}, maxServed)}
}

// maxServed bounds the segments that are read for others at once (I13); more are refused with vtop.ErrOverloaded.
const maxServed = 64

// OpenSegment opens a sealed segment for another node, from a healthy replica: a leader's or a follower's. A hole is
// refused, and so is a replica that may have forgotten, is in quarantine, or is being received itself. It implements
// transport.SegmentHandler.
func (src *Source) OpenSegment(_ context.Context, _ transport.Caller,
	seg transport.SegmentRef) (*transport.SegmentBytes, error) {
	if err := src.mayServe(seg); err != nil {
		return nil, err
	}
	select {
	case src.served <- struct{}{}:
	default:
		return nil, fmt.Errorf("%w: node %q reads %d segments for others", vtop.ErrOverloaded, src.self, maxServed)
	}
	reader, err := src.store.OpenSealed(seg.Range, seg.Base, seg.Root)
	if err != nil {
		<-src.served
		return nil, onWire(err)
	}
	return &transport.SegmentBytes{Bytes: wireReader{reader}, Size: reader.Size(), Pressure: src.pressure.Level(),
		Release: func() {
			_ = reader.Close()
			<-src.served
		}}, nil
}

// OpenManifest opens the manifest of what OpenSegment would open. It implements transport.SegmentHandler.
func (src *Source) OpenManifest(_ context.Context, _ transport.Caller,
	seg transport.SegmentRef) (*transport.SegmentBytes, error) {
	if err := src.mayServe(seg); err != nil {
		return nil, err
	}
	raw, err := src.store.ReadManifest(seg.Range, seg.Base, seg.Root)
	if err != nil {
		return nil, onWire(err)
	}
	return &transport.SegmentBytes{Bytes: bytes.NewReader(raw), Size: int64(len(raw)), Pressure: src.pressure.Level()}, nil
}

// mayServe looks whether this node may be a source of the range for whoever asks under that epoch.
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
			Reason: "the repair is of an earlier lease"}
	}
	mine, ok := rg.On(src.self)
	if !ok {
		if why, lost := lostOn(rg, src.self); lost {
			return fmt.Errorf("%w: range %s on node %q: %s", vtop.ErrReplicaLost, seg.Range, src.self, why)
		}
		return fmt.Errorf("%w: range %s has no replica on node %q", vtop.ErrUnknownRange, seg.Range, src.self)
	}
	if seg.Replica != 0 && seg.Replica != mine.ID {
		return fmt.Errorf("%w: replica %d of range %s is asked for, replica %d is here", vtop.ErrFenced, seg.Replica,
			seg.Range, mine.ID)
	}
	return src.wholeEnough(st, rg, mine)
}

func (src *Source) wholeEnough(st *fsm.State, rg *fsm.Range, mine fsm.Replica) error {
	if src.receiving(st, rg, mine) {
		return fmt.Errorf("%w: replica %d of range %s is being received itself", vtop.ErrNotReady, mine.ID, rg.ID)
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
		return fmt.Errorf("%w: the directory of range %s is replica %d's, not replica %d's", vtop.ErrReplicaLost, rg.ID,
			log.ReplicaID(), mine.ID)
	}
	return nil
}

// onWire gives the errors of the store the sentinels that cross the wire.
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

// wireReader is a reader of the store whose errors cross the wire.
type wireReader struct{ *storage.SealedReader }

// ReadAt implements io.ReaderAt.
func (w wireReader) ReadAt(p []byte, off int64) (int, error) {
	n, err := w.SealedReader.ReadAt(p, off)
	return n, onWire(err)
}
