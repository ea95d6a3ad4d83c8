// Package tierread reads the records that only the object store has. Section 20 of docs/internals/protocol.md has the
// rules.
//
// A fetch never waits for the store. It gets what the caches have (headers.go, chunks.go), starts the downloads that it
// lacks, and is woken when they arrive. Every byte is verified against the segment's root before it is cached (I9).
package tierread

import (
	"container/list"
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage/producers"
)

const (
	// maxRequests limits the downloads that run at the same time (I13).
	maxRequests = 32
	// maxSearches limits the searches by time that hold records (I13). Each has a chunk's worth, or one larger batch.
	maxSearches = 4
	// failurePause is how long a failed download answers for itself before it is tried again.
	failurePause = time.Second
	// waitTime limits a call that waits for the store, and pollTime the time between its tries.
	waitTime, pollTime = 20 * time.Second, 100 * time.Millisecond
)

// Store has the objects of tiered segments. Its methods are called concurrently.
type Store interface {
	// OpenTiered returns a part of a segment's object, as objstore.Store.Get does, and the object's key.
	OpenTiered(ctx context.Context, seg *fsm.TieredSegment, offset, length int64) (_ io.ReadCloser, key string, _ error)
	// ReportTiered is called with the outcome of each download.
	ReportTiered(seg *fsm.TieredSegment, err error)
}

// Config is what a Reader needs. All fields are required.
type Config struct {
	Store  Store
	Limits producers.Limits
	// Memory is the limit of the Go runtime, in bytes. A low one makes the caches smaller.
	Memory int64
	// Wake makes the waiting fetches of a range read again. It must not block.
	Wake func(vtop.Range)
	// Go runs a download in a goroutine, unless the node is stopping.
	Go func(func()) bool
}

// Reader has the caches of one node. It is safe for concurrent use.
type Reader struct {
	Config
	ctx      context.Context
	requests *semaphore.Weighted
	// searches has an element for each search that holds records.
	searches chan struct{}
	received atomic.Uint64

	mu sync.Mutex
	// headers are also in recent, the last used one in front. loading counts those that have not arrived.
	headers     map[segmentID]*header
	recent      list.List
	headerBytes int64
	loading     int
	// slots has the chunks too, in no order.
	chunks map[chunkID]*chunk
	slots  []*chunk
	// waiting has the ranges of fetches that found no room. changed is closed whenever fetches are woken.
	waiting map[vtop.Range]struct{}
	changed chan struct{}
}

type segmentID struct {
	r    vtop.Range
	root [32]byte
}

func idOf(seg *fsm.TieredSegment) segmentID { return segmentID{seg.Range, seg.Root} }

// errLoading means that a read lacks something that is on its way, or for which the cache has no room yet.
var errLoading = errors.New("the store has not answered yet")

// NewReader returns a reader with empty caches. Its downloads end with ctx.
func NewReader(ctx context.Context, cfg Config) *Reader {
	return &Reader{Config: cfg, ctx: ctx, requests: semaphore.NewWeighted(maxRequests), headers: map[segmentID]*header{},
		chunks: map[chunkID]*chunk{}, waiting: map[vtop.Range]struct{}{}, changed: make(chan struct{}),
		searches: make(chan struct{}, maxSearches)}
}

// Received counts the bytes of segments that were downloaded for readers.
func (r *Reader) Received() uint64 { return r.received.Load() }

// download passes a part of an object to read. The error names the object.
func (r *Reader) download(seg *fsm.TieredSegment, offset, length int64,
	read func(body io.ReadCloser, key string) error) error {
	if err := r.requests.Acquire(r.ctx, 1); err != nil {
		return err
	}
	defer r.requests.Release(1)
	body, key, err := r.Store.OpenTiered(r.ctx, seg, offset, length)
	if err == nil {
		err = read(body, key)
		_ = body.Close()
	}
	r.Store.ReportTiered(seg, err)
	return err
}

// unlockAndWake releases mu, and wakes the fetches of a range and all those that wait for room.
func (r *Reader) unlockAndWake(id vtop.Range) {
	ranges := []vtop.Range{id}
	for waiting := range r.waiting {
		ranges = append(ranges, waiting)
	}
	clear(r.waiting)
	close(r.changed)
	r.changed = make(chan struct{})
	r.mu.Unlock()
	for _, woken := range ranges {
		r.Wake(woken)
	}
}

// await repeats try while it returns errLoading, for at most waitTime.
func (r *Reader) await(try func() error) error {
	for deadline := time.Now().Add(waitTime); ; {
		r.mu.Lock()
		changed := r.changed
		r.mu.Unlock()
		if err := try(); !errors.Is(err, errLoading) || time.Now().After(deadline) {
			return err
		}
		select {
		case <-changed:
		case <-time.After(pollTime):
		case <-r.ctx.Done():
			return vtop.ErrClosed
		}
	}
}
