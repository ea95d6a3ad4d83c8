package backup

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// orderTime limits one order. A request to the store that makes no progress fails much earlier.
const orderTime = 2 * time.Hour

// order is the request of transport.BackUp. Exactly one of Segment, Cut and Probe is set.
type order struct {
	Range vtop.Range `cbor:"1,keyasint"`
	// Index is a Raft index that the receiver applies first, and puts into the keys.
	Index   uint64               `cbor:"2,keyasint"`
	Segment *fsm.RestoredSegment `cbor:"3,keyasint,omitempty"`
	Cut     *cutOrder            `cbor:"4,keyasint,omitempty"`
	Probe   uint64               `cbor:"5,keyasint,omitempty"`
}

// result is the response.
type result struct {
	// Objects has the uploaded segment, or all slices up to End.
	Objects []archive.Object `cbor:"1,keyasint,omitempty"`
	End     vtop.Offset      `cbor:"2,keyasint,omitempty"`
	Epochs  vtop.EpochTable  `cbor:"3,keyasint,omitempty"`
	// Failure is the text of an error. Gone and Store say whether it wraps errGone or errStore.
	Failure string `cbor:"4,keyasint,omitempty"`
	Gone    bool   `cbor:"5,keyasint,omitempty"`
	Store   bool   `cbor:"6,keyasint,omitempty"`
}

var (
	// errGone means that retention or compaction has deleted records before they were uploaded.
	errGone = errors.New("records were deleted during the backup")
	// errStore marks an error of the store. It ends an attempt, while other errors concern only one range.
	errStore = errors.New("the store failed")
)

func storeFailed(err error) error {
	if err == nil || errors.Is(err, vtop.ErrDamaged) || errors.Is(err, storage.ErrNoSegment) { // from the local segment
		return err
	}
	return fmt.Errorf("%w: %w", errStore, err)
}

// remoteError is the failure of a result.
type remoteError struct {
	node vtop.NodeName
	*result
}

func (e remoteError) Error() string { return fmt.Sprintf("node %s: %s", e.node, e.Failure) }

func (e remoteError) Is(target error) bool {
	return target == errGone && e.Gone || target == errStore && e.Store
}

// send gives an order to a node, which may be this one.
func (s *Service) send(ctx context.Context, node vtop.NodeName, o *order) (res *result, err error) {
	ctx, cancel := context.WithTimeout(ctx, orderTime)
	defer cancel()
	if node == s.Self {
		res = s.obey(ctx, o)
	} else if res, err = s.call(ctx, node, o); err != nil {
		return nil, fmt.Errorf("node %s: %w", node, err)
	}
	if res.Failure != "" {
		return nil, remoteError{node, res}
	}
	return res, nil
}

func (s *Service) call(ctx context.Context, node vtop.NodeName, o *order) (*result, error) {
	encoded, err := archive.Marshal(o)
	if err != nil {
		return nil, err
	}
	resp, err := transport.BackUp.Call(ctx, s.Peers, node, &peerpb.BackUpRequest{Order: encoded})
	if err != nil {
		return nil, err
	}
	return archive.Unmarshal[result](resp.GetResult())
}

// sendToLeader gives an order to the leader of its range. It gives up when the lease moves.
func (s *Service) sendToLeader(ctx context.Context, o *order) (*result, error) {
	lease := func() vtop.Lease {
		if rg, ok := s.Machine.State().Range(o.Range); ok && rg.Started {
			return rg.Lease
		}
		return vtop.Lease{}
	}
	held := lease()
	if held.Holder == "" {
		return nil, errors.New("the range has no leader")
	}
	ctx, stop := while(ctx, func() bool { return lease() == held })
	defer stop()
	res, err := s.send(ctx, held.Holder, o)
	if err != nil && lease() != held {
		return nil, errors.New("the range has lost its leader")
	}
	return res, err
}

// Handle answers transport.BackUp.
func (s *Service) Handle(ctx context.Context, _ transport.Caller,
	req *peerpb.BackUpRequest) (*peerpb.BackUpResponse, error) {
	o, err := archive.Unmarshal[order](req.GetOrder())
	if err != nil {
		return nil, fmt.Errorf("%w: %w", transport.ErrInvalid, err)
	}
	encoded, err := archive.Marshal(s.obey(ctx, o))
	return &peerpb.BackUpResponse{Result: encoded}, err
}

func (s *Service) obey(ctx context.Context, o *order) *result {
	res := new(result)
	err := s.Machine.WaitApplied(ctx, o.Index)
	switch {
	case err != nil:
	case s.store == nil:
		err = storeFailed(ErrNoStore)
	case o.Segment != nil:
		err = s.uploadSegment(ctx, o, res)
	case o.Cut != nil:
		err = s.cut(ctx, o, res)
	default:
		err = s.probe(ctx, o.Probe)
	}
	if err == nil {
		return res
	}
	gone := errors.Is(err, errGone)
	for _, cause := range []error{storage.ErrNoSegment, storage.ErrWrongRoot, vtop.ErrOffsetOutOfRange} {
		gone = gone || errors.Is(err, cause)
	}
	return &result{Failure: err.Error(), Gone: gone, Store: errors.Is(err, errStore)}
}

func (s *Service) uploadSegment(ctx context.Context, o *order, res *result) (err error) {
	object := archive.Object{RestoredSegment: *o.Segment, Index: o.Index, Nonce: rand.Uint64()}
	object.Size, err = s.upload(ctx, o.Range, object)
	res.Objects = []archive.Object{object}
	return err
}

// upload writes the object of a sealed segment, and returns its size. The reader verifies every chunk (I9).
func (s *Service) upload(ctx context.Context, id vtop.Range, seg archive.Object) (int64, error) {
	if err := s.uploads.Acquire(ctx, 1); err != nil {
		return 0, err
	}
	defer s.uploads.Release(1)
	log := s.Disk.Get(id)
	if log == nil {
		return 0, fmt.Errorf("%w: %s", vtop.ErrUnknownRange, id)
	}
	data, err := s.Disk.OpenSealed(id, seg.Base, seg.Root)
	if err != nil {
		return 0, err
	}
	defer data.Close()
	encoded, err := s.Disk.ReadManifest(id, seg.Base, seg.Root)
	if err != nil {
		return 0, err
	}
	var h archive.Header
	if h.Manifest, err = manifest.Decode(encoded); err != nil {
		return 0, err
	}
	if h.Before, err = log.ProducersAt(seg.Base); err != nil && seg.Generation == 0 { // no other is ever replayed
		return 0, err
	}
	size, err := archive.WriteObject(ctx, s.store, seg.Key(s.cluster(), id), h, paced{ctx, s.pacer, data})
	return size, storeFailed(err)
}
