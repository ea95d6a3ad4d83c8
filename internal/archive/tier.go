package archive

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/objstore"
	"github.com/vtop-log/vtop/storage/manifest"
)

// Loan says that a point was taken while a restore was still copying tiered objects into the point's cluster. Those
// that it has not copied are only among the objects of the restored point.
type Loan struct {
	// Store is the URL of the restored point's store, and Key names that point.
	Store string `cbor:"1,keyasint,omitempty"`
	Key   string `cbor:"2,keyasint,omitempty"`
	// Topics has the ids that each tiered topic has in the two points.
	Topics []fsm.RestoredTopic `cbor:"3,keyasint,omitempty"`
}

// LoanOf returns what a cluster has borrowed for its restore, or nil.
func LoanOf(r fsm.Restore) *Loan {
	loan := &Loan{Store: r.Store, Key: r.Key}
	for _, t := range r.Topics {
		if t.Tiered != 0 && r.Running() {
			loan.Topics = append(loan.Topics, fsm.RestoredTopic{Source: t.Source, ID: t.ID})
		}
	}
	if loan.Topics == nil {
		return nil
	}
	return loan
}

// Source returns the id that a range has in the restored point. The loan may be nil.
func (l *Loan) Source(id vtop.Range) (_ vtop.Range, borrowed bool) {
	if l != nil {
		if i := slices.IndexFunc(l.Topics, func(t fsm.RestoredTopic) bool { return t.ID == id.Topic }); i >= 0 {
			return vtop.Range{Topic: l.Topics[i].Source, Index: id.Index}, true
		}
	}
	return id, false
}

// ObjectOf returns the reference to the object of a tiered segment.
func ObjectOf(seg fsm.StoredSegment) Object {
	return Object{RestoredSegment: seg.RestoredSegment, Index: seg.Index, Nonce: seg.Nonce, Size: seg.Size}
}

// TieredKey returns the key of a tiered segment's object.
func TieredKey(cluster vtop.ClusterID, seg *fsm.TieredSegment) string {
	return ObjectOf(seg.StoredSegment).Key(cluster, seg.Range)
}

// Start returns the first offset that clients can read.
func (r *Range) Start() vtop.Offset {
	if len(r.Tier) > 0 {
		return r.TierStart
	}
	return r.LogStart
}

// TieredBytes returns the size of the tiered segments.
func (r *Range) TieredBytes() (bytes int64) {
	for _, seg := range r.Tier {
		bytes += seg.Bytes
	}
	return bytes
}

// SetTier gives the range the tier that it has in a state.
func (r *Range) SetTier(st *fsm.State, rg *fsm.Range) {
	r.TierStart, r.Tier = rg.Tier.Start, nil
	for seg := range st.TieredFrom(rg.ID, 0) {
		r.Tier = append(r.Tier, seg.StoredSegment)
	}
}

// Index reads the rest of the object, and verifies every chunk and every batch. It returns the index of the manifest,
// also for a segment that was sealed without one. It calls pace before each read.
func (r *Reader) Index(pace func(bytes int) error) ([]manifest.IndexEntry, error) {
	m := r.Manifest
	computed, err := manifest.ComputeIndexed(sequential{r.body, pace}, m.Size, m.Base, nil)
	if err == nil && !slices.Equal(computed.Chunks, m.Chunks) {
		err = fmt.Errorf("%w: a chunk does not match its hash", vtop.ErrDamaged)
	}
	if err != nil {
		return nil, fmt.Errorf("object %s: %w", r.key, err)
	}
	return computed.Index, nil
}

// sequential is an io.ReaderAt for a caller that reads every byte once, in order.
type sequential struct {
	io.Reader
	pace func(bytes int) error
}

func (s sequential) ReadAt(p []byte, _ int64) (int, error) {
	err := s.pace(len(p))
	if err == nil {
		err = ReadPart(s.Reader, p)
	}
	if err != nil {
		return 0, err
	}
	return len(p), nil
}

// ReadPart fills buf with the next bytes of an object.
func ReadPart(r io.Reader, buf []byte) error {
	_, err := io.ReadFull(r, buf)
	return truncated(err)
}

// CopyObject stores an object under another key, perhaps in another store. It verifies each chunk on the way, and calls
// pace with its size. The errors are those of OpenObject.
func CopyObject(ctx context.Context, from objstore.Store, fromKey string, to objstore.Store, toKey string, o Object,
	pace func(bytes int) error) error {
	var pipes []*io.PipeReader
	defer func() {
		for _, pipe := range pipes {
			_ = pipe.Close()
		}
	}()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	err := to.Put(ctx, toKey, o.Size, func() io.Reader {
		r, w := io.Pipe()
		pipes = append(pipes, r)
		go func() {
			err := sendObject(ctx, from, fromKey, o, w, pace)
			if Lost(err) {
				fail(err) // the store's client would hide the cause
			}
			_ = w.CloseWithError(err)
		}()
		return r
	})
	if cause := context.Cause(ctx); err != nil && cause != nil {
		return cause
	}
	return err
}

func sendObject(ctx context.Context, store objstore.Store, key string, o Object, w io.Writer,
	pace func(bytes int) error) error {
	r, err := OpenObject(ctx, store, key, o)
	if err != nil {
		return err
	}
	defer r.Close()
	if _, err := w.Write(r.Header.encode()); err != nil {
		return err
	}
	return r.Chunks(func(i int, chunk []byte) error {
		if err := pace(len(chunk)); err != nil {
			return err
		}
		if err := r.Manifest.VerifyChunk(i, chunk); err != nil {
			return err
		}
		_, err := w.Write(chunk)
		return err
	})
}
