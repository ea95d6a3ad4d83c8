package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/pace"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/wait"
)

// A node uploads at most largeUploads packs, large segments and large slices at a time (I13). It works on at most
// smallUploads small segments, or ranges with new slices.
const largeUploads, smallUploads = 4, 16

// uploader writes the records of this node's replicas to the store.
type uploader struct {
	*Config
	large, small *semaphore.Weighted
	pacer        *pace.Pacer
	// writing counts the running calls of write. wrote is set by each, and cleared every second.
	writing atomic.Int32
	wrote   atomic.Bool
	// quiet says that no producer wrote to this node in the last second.
	quiet atomic.Bool
	// anchored is the index of the last order whose anchor the store had.
	anchored atomic.Uint64
	states   producerStates
}

func newUploader(cfg *Config) *uploader {
	return &uploader{Config: cfg, large: semaphore.NewWeighted(largeUploads), small: semaphore.NewWeighted(smallUploads),
		pacer: pace.New(cfg.Engine.Pressure.Level)}
}

// followProducers lets the uploads keep up with the producers. Each backup starts with a new budget.
func (u *uploader) followProducers(ctx context.Context) {
	for counted := uint64(0); wait.Sleep(ctx, wait.UntilTick(time.Second)) == nil; {
		if !u.wrote.Swap(false) && u.writing.Load() == 0 {
			u.pacer.Restart()
		}
		appended := u.Engine.Pressure.Appended()
		u.pacer.Wrote(int64(appended - counted))
		u.quiet.Store(appended == counted)
		counted = appended
	}
}

// yield waits until the node's clients allow some bytes of work. Without clients, there is no limit. Nor is there one
// while the disk is full: it takes no writes, and tiering can free it only after the uploads.
func (u *uploader) yield(ctx context.Context, bytes int) error {
	if u.quiet.Load() && (u.Engine.Pressure.Level() == 0 || u.Disk.Admits() != nil) {
		return ctx.Err()
	}
	return u.pacer.Take(ctx, bytes, 0)
}

// uploadSegment writes the object of a sealed segment. The reader verifies every chunk (I9).
func (u *uploader) uploadSegment(ctx context.Context, o *order) (archive.Object, error) {
	seg := *o.Segment
	slots := u.large
	if seg.Bytes <= maxPacked { // a restored range has dozens of these
		slots = u.small
	}
	if err := slots.Acquire(ctx, 1); err != nil {
		return seg, err
	}
	defer slots.Release(1)
	data, err := u.Disk.OpenSealed(o.Range, seg.Base, seg.Root)
	if err != nil {
		return seg, err
	}
	defer data.Close()
	h, err := u.headerOf(o.Range, seg)
	if err != nil {
		return seg, err
	}
	return u.write(ctx, o, seg, h, data)
}

func (u *uploader) headerOf(id vtop.Range, seg archive.Object) (h archive.Header, _ error) {
	encoded, err := u.Disk.ReadManifest(id, seg.Base, seg.Root)
	if err == nil {
		h.Manifest, err = manifest.Decode(encoded)
	}
	if err != nil || seg.Generation > 0 { // a compacted segment is never replayed
		return h, err
	}
	log, err := u.logOf(id)
	if err == nil {
		h.Before, err = producersAt(log, seg.Base)
	}
	return h, err
}

// producersAt adds the remedy to an error. No repair replaces the producer state at the beginning of a log.
func producersAt(log *storage.Log, base vtop.Offset) ([]byte, error) {
	state, err := log.ProducersAt(base)
	if errors.Is(err, vtop.ErrDamaged) {
		err = fmt.Errorf("producer state at offset %d: %w. To use another replica, run vtopctl lease transfer", base, err)
	}
	return state, err
}

func (u *uploader) logOf(id vtop.Range) (*storage.Log, error) {
	if log := u.Disk.Get(id); log != nil {
		return log, nil
	}
	return nil, fmt.Errorf("%w: no replica of %s", vtop.ErrUnknownRange, id)
}

// write stores an object under a new key unless the order has sameKey, and returns its complete reference.
func (u *uploader) write(ctx context.Context, o *order, object archive.Object, h archive.Header,
	data io.ReaderAt) (archive.Object, error) {
	if !o.sameKey {
		object.Index, object.Nonce = o.Index, rand.Uint64()
	}
	err := u.paced(ctx, o, data, func(source io.ReaderAt) error {
		return object.Write(ctx, u.Store, u.Cluster(), o.Range, h, source)
	})
	return object, err
}

// paced calls put, which uploads some data for an order.
func (u *uploader) paced(ctx context.Context, o *order, data io.ReaderAt, put func(source io.ReaderAt) error) error {
	if err := u.findAnchor(ctx, o); err != nil {
		return err
	}
	u.writing.Add(1)
	defer u.writing.Add(-1)
	defer u.wrote.Store(true)
	source := &pacedReader{data: data, yield: func(bytes int) error { return u.yield(ctx, bytes) }}
	if err := put(source); err != nil {
		return cmp.Or[error](source.failure, storeError{err})
	}
	return nil
}

// pacedReader reads the bytes of an upload no faster than the node's clients allow.
type pacedReader struct {
	yield func(bytes int) error
	data  io.ReaderAt
	// failure is the first error of a read, which is not the store's fault.
	failure error
}

// ReadAt implements io.ReaderAt.
func (p *pacedReader) ReadAt(b []byte, off int64) (n int, err error) {
	if err = p.yield(len(b)); err == nil {
		n, err = p.data.ReadAt(b, off)
	}
	p.failure = cmp.Or(p.failure, err)
	return n, err
}
