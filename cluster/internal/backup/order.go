package backup

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/limits"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// order is the request of transport.BackUp. One of Segment, Cut, Pack and Look is set.
type order struct {
	Range vtop.Range `cbor:"1,keyasint"`
	// Index is a Raft index that the receiver applies first, and puts into the keys.
	Index   uint64          `cbor:"2,keyasint"`
	Segment *archive.Object `cbor:"3,keyasint,omitempty"`
	Cut     *cutOrder       `cbor:"4,keyasint,omitempty"`
	// Anchor is a key that the receiver's store must have.
	Anchor string `cbor:"5,keyasint,omitempty"`
	// Look only asks for the anchor. It needs the feature StoreViews.
	Look bool `cbor:"6,keyasint,omitempty"`
	// Pack has Range and other ranges of its topic. It needs the feature Packs.
	Pack []packCut `cbor:"7,keyasint,omitempty"`

	// sameKey writes Segment under the key that it has. It is never sent.
	sameKey bool
}

// result is the response.
type result struct {
	Segment archive.Object `cbor:"1,keyasint,omitempty"`
	// Slices are all those up to the cut, or up to a failure; new ones have no SealedAt. Epochs is the leader's table.
	Slices []archive.Object `cbor:"2,keyasint,omitempty"`
	Epochs vtop.EpochTable  `cbor:"3,keyasint,omitempty"`
	// Failure is the text of an error. Gone and Store say whether it is errGone or errStore.
	Failure string `cbor:"4,keyasint,omitempty"`
	Gone    bool   `cbor:"5,keyasint,omitempty"`
	Store   bool   `cbor:"6,keyasint,omitempty"`
	// End is not below the cut, and committed. It is also set after a failure, if it is known.
	End vtop.Offset `cbor:"7,keyasint,omitempty"`
	// OtherStore answers only Look: the node's store lacks the anchor, or this process has never found a point in it.
	OtherStore bool `cbor:"8,keyasint,omitempty"`
	// Packed answers the first ranges of Pack, at least one. The others need another order.
	Packed []packedCut `cbor:"9,keyasint,omitempty"`

	// node has sent the result. It is not encoded.
	node vtop.NodeName
}

var (
	// errGone means that retention or compaction has deleted records before they were uploaded.
	errGone = errors.New("records were deleted during the backup")
	// errStore matches an error of the store. It concerns the attempt, while other errors concern only one range.
	errStore    = errors.New("the store failed")
	errNoLeader = errors.New("the range has no leader")
)

// storeError makes an error match errStore.
type storeError struct{ error }

func (storeError) Is(target error) bool { return target == errStore }

// nodeError is the failure of a result.
type nodeError struct{ *result }

func (e nodeError) Error() string { return fmt.Sprintf("node %s: %s", e.node, e.Failure) }

// Is recognizes an outage by its text, because the result has no field for it.
func (e nodeError) Is(target error) bool {
	return target == errGone && e.Gone || target == errStore && e.Store ||
		target == objstore.ErrUnavailable && e.Store && strings.Contains(e.Failure, target.Error())
}

// send gives an order to a node, which may be this one.
func (s *Service) send(ctx context.Context, node vtop.NodeName, o *order) (res *result, err error) {
	ctx, cancel := context.WithTimeout(ctx, limits.LongCall)
	defer cancel()
	if node == s.Self {
		res = s.obey(ctx, o)
	} else if res, err = s.call(ctx, node, o); err != nil {
		return nil, err
	}
	if res.node = node; res.Failure != "" {
		return nil, nodeError{res}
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
		return nil, errNoLeader
	}
	ctx, stop := parallel.While(ctx, func() bool { return lease() == held })
	defer stop()
	res, err := s.send(ctx, held.Holder, o)
	if err != nil && lease() != held {
		return nil, errors.New("the range has lost its leader")
	}
	return res, err
}

// handle answers transport.BackUp.
func (s *Service) handle(ctx context.Context, _ transport.Caller,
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
	case s.Store == nil:
		err = storeError{errNoStore}
	case o.Look:
		err = s.look(ctx, o.Anchor)
	case o.Segment != nil:
		res.Segment, err = s.uploader.uploadSegment(ctx, o)
	case o.Cut != nil:
		err = s.uploader.cut(ctx, o, res)
	case len(o.Pack) > 0:
		res.Packed, err = s.uploader.pack(ctx, o)
	default:
		err = fmt.Errorf("%w: the order is empty", transport.ErrInvalid)
	}
	if err == nil {
		return res
	}
	res = &result{Failure: err.Error(), Slices: res.Slices, End: res.End,
		Store:      errors.Is(err, errStore) && ctx.Err() == nil,
		OtherStore: o.Look && (!s.sawStore.Load() || errors.Is(err, errNotShared))}
	for _, cause := range []error{errGone, storage.ErrNoSegment, storage.ErrWrongRoot, storage.ErrCompacted,
		vtop.ErrOffsetOutOfRange} {
		res.Gone = res.Gone || errors.Is(err, cause)
	}
	return res
}
