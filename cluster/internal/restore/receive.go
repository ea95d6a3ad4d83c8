package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/zeebo/blake3"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/limits"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/staging"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// order is the request of transport.Restore. Either Object or Adopt is set. A repeat of an order writes nothing.
type order struct {
	// Restore is the id of the restore. Index is a Raft index at which it is running.
	Restore uint64     `cbor:"1,keyasint"`
	Index   uint64     `cbor:"2,keyasint"`
	Range   vtop.Range `cbor:"3,keyasint"`
	// Object is to be downloaded into the range's staging area.
	Object *archive.Object `cbor:"4,keyasint,omitempty"`
	Adopt  *adoption       `cbor:"5,keyasint,omitempty"`
	// Slices are set if Object is joined from them. Its root may be unknown then, and the response has it.
	Slices []archive.Object `cbor:"6,keyasint,omitempty"`
}

// adoption turns the staged segments into a replica. It has a hash instead of their list, which can be too long for a
// call.
type adoption struct {
	LogStart vtop.Offset `cbor:"1,keyasint,omitempty"`
	End      vtop.Offset `cbor:"2,keyasint,omitempty"`
	// First is the point's first object, or nil for an empty range. Roots is the hash of the roots of all segments.
	First *archive.Object `cbor:"3,keyasint,omitempty"`
	Roots [32]byte        `cbor:"4,keyasint"`
	// Tiered has the producer state of a range that has only tiered segments. Its Range is not set.
	Tiered *fsm.TieredSegment `cbor:"5,keyasint,omitempty"`
}

func adoptionOf(r *archive.Range, segments []archive.Object) *adoption {
	a, roots := &adoption{LogStart: r.LogStart, End: r.End(), Tiered: lastTiered(vtop.Range{}, r)}, blake3.New()
	for _, o := range segments {
		_, _ = roots.Write(o.Root[:]) // writing to a hash never fails
	}
	if a.Roots = [32]byte(roots.Sum(nil)); len(r.Objects) > 0 {
		a.First = &r.Objects[0]
	}
	return a
}

// send gives an order to a node, which may be this one. It returns the root of a joined segment.
func (s *Service) send(ctx context.Context, node vtop.NodeName, o *order) (root []byte, _ error) {
	ctx, cancel := context.WithTimeout(ctx, limits.LongCall)
	defer cancel()
	if node == s.Self {
		return s.obey(ctx, o)
	}
	encoded, err := archive.Marshal(o)
	if err != nil {
		return nil, err
	}
	switch resp, err := transport.Restore.Call(ctx, s.Peers, node, &peerpb.RestoreRequest{Order: encoded}); {
	case err != nil || resp.GetFailure() == "":
		return resp.GetRoot(), err
	case resp.GetFinal():
		return nil, refusal{errors.New(resp.GetFailure())}
	default:
		return nil, errors.New(resp.GetFailure())
	}
}

// handle answers transport.Restore.
func (s *Service) handle(ctx context.Context, _ transport.Caller,
	req *peerpb.RestoreRequest) (*peerpb.RestoreResponse, error) {
	o, err := archive.Unmarshal[order](req.GetOrder())
	if err != nil {
		return nil, fmt.Errorf("%w: %w", transport.ErrInvalid, err)
	}
	root, err := s.obey(ctx, o)
	if err != nil {
		return &peerpb.RestoreResponse{Failure: fsm.Clip(err.Error()), Final: errors.Is(err, ErrRefused)}, nil
	}
	return &peerpb.RestoreResponse{Root: root}, nil
}

func (s *Service) obey(ctx context.Context, o *order) (root []byte, err error) {
	if err := s.Machine.WaitApplied(ctx, o.Index); err != nil {
		return nil, err
	}
	r := receiver{Service: s, job: s.Machine.State().Restore(), id: o.Range}
	if r.from, r.replica = r.job.ReplicaOn(o.Range, s.Self); r.replica == 0 || r.job.ID != o.Restore {
		return nil, fmt.Errorf("%w: no running restore has this replica", vtop.ErrNotReady)
	}
	joins := o.Object != nil && len(o.Slices) > 0
	if r.adopted() != nil && !joins {
		return nil, nil
	}
	switch r.store, err = s.open(r.job.Store); {
	case err != nil:
	case joins:
		root, err = r.join(ctx, *o.Object, o.Slices)
	case o.Object != nil:
		err = r.download(ctx, *o.Object)
	case o.Adopt != nil:
		err = r.adopt(ctx, o.Adopt)
	default:
		err = fmt.Errorf("%w: the order is empty", transport.ErrInvalid)
	}
	switch {
	case errors.Is(err, vtop.ErrNoSpace) && !r.job.Cluster: // waiting would keep the disk full for the other topics
		return nil, refusef("%w. Free some space, or restore with fewer --replicas", err)
	case errors.Is(err, objstore.ErrNotFound):
		return nil, refusef("%w. Every node must see the same store. %s", err, brokenPointAdvice)
	case archive.Lost(err):
		return nil, refusef("%w. %s", err, brokenPointAdvice)
	}
	return root, classify(err)
}

// receiver writes one replica of this node.
type receiver struct {
	*Service
	job   *fsm.Restore
	store objstore.Store
	// id is the new range, and from the one in the point.
	id, from vtop.Range
	replica  vtop.ReplicaID
}

// adopted returns the replica's log, or nil if the node does not have it yet.
func (r receiver) adopted() *storage.Log {
	if log := r.Disk.Get(r.id); log != nil && log.ReplicaID() == r.replica && log.Err() == nil {
		return log
	}
	return nil
}

// download verifies each chunk as it writes it (I9).
func (r receiver) download(ctx context.Context, o archive.Object) error {
	area, err := r.Disk.Stage(r.id)
	if errors.Is(err, vtop.ErrNotReady) {
		return nil // the adoption is committed, and its order finishes it
	} else if err != nil {
		return err
	}
	if area.Has(o.Base, o.Root) {
		return nil
	}
	object, err := archive.OpenObject(ctx, r.store, o.Key(r.job.Source, r.from), o)
	if err != nil {
		return err
	}
	defer object.Close()
	if _, err := area.Begin(o.Base, o.Root, object.Manifest.Encode()); err != nil {
		return err
	}
	if err := object.UnverifiedChunks(func(i int, chunk []byte) error {
		if err := r.Yield(ctx, len(chunk)); err != nil {
			return err
		}
		return area.WriteChunk(o.Base, i, chunk)
	}); err != nil {
		return err
	}
	return area.Finish(o.Base)
}

// join stages the segment that slices form, and returns its root.
func (r receiver) join(ctx context.Context, o archive.Object, sources []archive.Object) (root []byte, err error) {
	var area *staging.Area // nil once the adoption is committed; a new Raft leader then needs only the root
	if log := r.adopted(); log != nil {
		for _, seg := range log.Segments() {
			if seg.Base == o.Base && seg.End == o.End && seg.State == storage.SegmentSealed && seg.Hole == "" {
				return seg.Root[:], nil
			}
		}
	} else if area, err = r.Disk.Stage(r.id); err != nil && !errors.Is(err, vtop.ErrNotReady) {
		return nil, err
	}
	if area != nil && area.Has(o.Base, o.Root) {
		return o.Root[:], nil
	}
	if err := r.Yield(ctx, int(o.Bytes)); err != nil {
		return nil, err
	}
	m, data, err := archive.Join(ctx, r.store, r.job.Source, r.from, sources)
	if err != nil {
		return nil, err
	}
	if area != nil {
		err = stage(area, m, data)
	}
	return m.Root[:], err
}

func stage(area *staging.Area, m *manifest.Manifest, data []byte) error {
	if _, err := area.Begin(m.Base, m.Root, m.Encode()); err != nil {
		return err
	}
	for i := range m.Chunks {
		pos, length := m.ChunkRange(i)
		if err := area.WriteChunk(m.Base, i, data[pos:][:length]); err != nil {
			return err
		}
	}
	return area.Finish(m.Base)
}

// adopt makes the staged segments a replica, which the engine leaves alone until the restore ends.
func (r receiver) adopt(ctx context.Context, o *adoption) error {
	defer r.Engine.WakeRange(r.id) // the restore may have ended meanwhile
	a := storage.Adoption{Base: o.LogStart, LogStart: o.LogStart}
	old := r.Disk.Get(r.id)
	if old != nil { // it is left from a failed restore, or could not be opened
		a.Replaces = old.ReplicaID()
	}
	if o.First != nil && a.Replaces != r.replica {
		area, err := r.Disk.Stage(r.id)
		if err == nil {
			err = r.addSegments(ctx, &a, area, o)
		} else if errors.Is(err, vtop.ErrNotReady) {
			err = nil // Adopt finishes what is committed
		}
		if err != nil {
			return err
		}
	}
	if o.Tiered != nil {
		var err error
		seg := &fsm.TieredSegment{Range: r.from, StoredSegment: o.Tiered.StoredSegment}
		if a.Producers, err = r.producersAfter(ctx, r.store, r.job.Source, seg); err != nil {
			return err
		}
	}
	log, err := r.Disk.Adopt(r.id, r.replica, a)
	if err == nil && log.End() != o.End {
		err = fmt.Errorf("the replica ends at offset %d, want %d", log.End(), o.End)
	}
	return err
}

// addSegments completes an adoption. The area may have other segments from an earlier restore.
func (r receiver) addSegments(ctx context.Context, a *storage.Adoption, area *staging.Area, o *adoption) error {
	next, roots := o.First.Base, blake3.New()
	for _, seg := range area.Segments() {
		if seg.Base == next && next < o.End {
			a.Segments = append(a.Segments, staging.Ref{Base: seg.Base, End: seg.End, Bytes: seg.Bytes, Root: seg.Root})
			_, _ = roots.Write(seg.Root[:]) // writing to a hash never fails
			next = seg.End
		}
	}
	if [32]byte(roots.Sum(nil)) != o.Roots {
		return errors.New("downloaded segments have disappeared")
	}
	h, err := archive.ReadHeader(ctx, r.store, o.First.Key(r.job.Source, r.from), *o.First)
	a.Base, a.Producers = o.First.Base, h.Before
	return cmp.Or(err, ctx.Err())
}
