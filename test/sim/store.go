package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/test/simnet"
)

// objects is the content of an object store. It implements objstore.Store without faults, for one goroutine.
type objects map[string][]byte

// Put implements objstore.Store.
func (o objects) Put(_ context.Context, key string, _ int64, open func() io.Reader) (err error) {
	o[key], err = io.ReadAll(open())
	return err
}

// Get implements objstore.Store.
func (o objects) Get(_ context.Context, key string, offset, limit int64) (io.ReadCloser, error) {
	if b, ok := o[key]; ok {
		return io.NopCloser(io.LimitReader(bytes.NewReader(b[min(offset, int64(len(b))):]), limit)), nil
	}
	return nil, objstore.ErrNotFound
}

// List implements objstore.Store.
func (o objects) List(_ context.Context, folder string, found func(objstore.Entry)) error {
	for _, key := range slices.Sorted(maps.Keys(o)) {
		if strings.HasPrefix(key, folder+"/") {
			found(objstore.Entry{Key: key, Size: int64(len(o[key]))})
		}
	}
	return nil
}

// Folders implements objstore.Store. A cluster knows its own folder.
func (o objects) Folders(context.Context) ([]string, error) { return nil, errors.ErrUnsupported }

// Delete implements objstore.Store.
func (o objects) Delete(_ context.Context, key string) error {
	delete(o, key)
	return nil
}

// bucket is the object store of a run. It loses, delays and repeats requests, and kills the processes that send them.
type bucket struct {
	world *world
	late  sync.WaitGroup // requests that are still on their way
	// shrink is that of archive.Settings. With 0, every point lists the store.
	shrink int

	mu      sync.Mutex
	rng     *rand.Rand
	content objects
	// faulty is set while the plan injects faults.
	faulty bool
	// script chooses the fault of each request instead, if it is set. It runs on the sender's goroutine, without mu.
	script func(storeRequest) storeFault
	// points has the finished points, and acked the end of each range's acknowledged records when the last one began.
	points []finishedPoint
	acked  []int64
	// tiered has the keys of the tiered segments.
	tiered map[string]bool
}

// storeFault is what happens to one request. All other values mean that it succeeds.
type storeFault int

const (
	requestLost storeFault = iota
	answerLost
	arrivesLate
	arrivesTwice
	diesBefore
	diesAfter
	succeeds
	storeOutcomes = 200
)

// storeRequest is one request. Its effect needs the bucket's lock.
type storeRequest struct {
	from      *process
	verb, key string
	effect    func()
}

var errStoreTimeout = errors.New("the store did not answer")

func (b *bucket) with(fn func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	fn()
}

// bucketClient is one process's connection to the bucket.
type bucketClient struct {
	*bucket
	objects // only for Folders
	p       *process
}

// send carries out one request. It can take effect up to latest after its sender has given up.
func (c bucketClient) send(ctx context.Context, verb, key string, latest time.Duration, effect func()) error {
	fault, delay, lateness := succeeds, time.Duration(0), time.Duration(0)
	var script func(storeRequest) storeFault
	c.with(func() {
		delay, lateness = time.Duration(c.rng.IntN(40))*time.Millisecond, time.Duration(c.rng.Int64N(int64(latest)+1))
		if script = c.script; c.faulty {
			fault = storeFault(c.rng.IntN(storeOutcomes))
		}
	})
	if script != nil && !c.p.dead.Load() {
		fault = script(storeRequest{c.p, verb, key, effect})
	}
	if err := errors.Join(simnet.Sleep(ctx, delay), c.p.host.thaw(ctx)); err != nil || c.p.dead.Load() {
		return errStoreTimeout
	}
	if fault != requestLost && fault != arrivesLate && fault != diesBefore {
		c.with(effect)
	}
	switch fault {
	case arrivesLate, arrivesTwice:
		if latest > 0 {
			c.late.Go(func() {
				time.Sleep(lateness)
				c.with(effect)
			})
		}
	case diesBefore, diesAfter:
		c.world.trace.note("%s: dies in a request to the store", c.p.name())
		c.p.host.killIfCurrent(c.p, false)
		c.late.Go(func() { c.world.revive(context.Background(), c.p.host, 20*delay) })
	}
	if fault <= diesAfter && fault != arrivesTwice {
		if delay%(2*time.Millisecond) == 0 { // a point waits for this kind, and is abandoned after the other
			return fmt.Errorf("%w: %w", objstore.ErrUnavailable, errStoreTimeout)
		}
		return errStoreTimeout
	}
	return nil
}

// Put implements objstore.Store.
func (c bucketClient) Put(ctx context.Context, key string, _ int64, open func() io.Reader) error {
	data, err := io.ReadAll(open())
	if err != nil {
		return err
	}
	return c.send(ctx, "PUT", key, backupKeep/2, func() { c.content[key] = data })
}

// Get implements objstore.Store.
func (c bucketClient) Get(ctx context.Context, key string, offset, limit int64) (r io.ReadCloser, err error) {
	if failed := c.send(ctx, "GET", key, 0, func() { r, err = c.content.Get(ctx, key, offset, limit) }); failed != nil {
		return nil, failed
	}
	return r, err
}

// List implements objstore.Store.
func (c bucketClient) List(ctx context.Context, folder string, found func(objstore.Entry)) error {
	return c.send(ctx, "LIST", folder, 0, func() { _ = c.content.List(ctx, folder, found) })
}

// Delete implements objstore.Store.
func (c bucketClient) Delete(ctx context.Context, key string) error {
	return c.send(ctx, "DELETE", key, 4*backupKeep, func() {
		c.checkDeletionLocked(key)
		delete(c.content, key)
	})
}
