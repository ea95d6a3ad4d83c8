package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
)

const (
	deletesInFlight = 32
	// maxFailedDeletes in a row end the work on a folder. Locked objects don't count.
	maxFailedDeletes = 100
	// samples is about the number of objects that a sweep tries among many that are probably locked.
	samples = 64
)

// Deleted counts objects.
type Deleted struct {
	Objects int
	Bytes   int64
}

// deletion is the result of a deleter.
type deletion struct {
	Deleted
	// left has the keys that may still exist. lock is the first refusal for a locked one, and failure the first other.
	left          []string
	lock, failure error
}

// stillListed is the error for an object whose deletion has seemed to succeed.
func stillListed(key string) error {
	return fmt.Errorf("the store still lists %s after its deletion: check any proxy in front of it", key)
}

// deleter deletes the objects of one folder. The oldest go first, because locks protect young ones.
type deleter struct {
	store   objstore.Store
	objects []*doomed

	mu sync.Mutex
	deletion
	// failures counts those since the last deletion.
	failures int
}

type doomed struct {
	objstore.Entry
	index          uint64
	tried, deleted bool
}

// deleteWhere lists a folder, and then deletes the objects that match. The error is that of the list.
func deleteWhere(ctx context.Context, store objstore.Store, folder string, match func(string) bool) (deletion, error) {
	d, err := newDeleter(ctx, store, folder, match)
	if err != nil {
		return deletion{}, err
	}
	d.try(ctx, d.objects, false)
	return d.result(), nil
}

// sweepWhere is deleteWhere for work that is repeated. A lock can protect thousands of objects, so after the first
// refusal it tries only a random sample, and the neighbours of those that it could delete.
func sweepWhere(ctx context.Context, store objstore.Store, folder string, match func(string) bool) (deletion, error) {
	d, err := newDeleter(ctx, store, folder, match)
	if err != nil {
		return deletion{}, err
	}
	d.try(ctx, d.objects, true)
	rest := slices.DeleteFunc(slices.Clone(d.objects), func(o *doomed) bool { return o.tried })
	step := len(rest)/samples + 1
	var sample, near []*doomed
	for i := rand.N(step); i < len(rest); i += step {
		sample = append(sample, rest[i])
	}
	d.try(ctx, sample, false)
	for i, covered := 0, 0; i < len(rest); i++ {
		if end := min(i+step, len(rest)); rest[i].deleted {
			near, covered = append(near, rest[max(i-step+1, covered):end]...), end
		}
	}
	d.try(ctx, near, false)
	return d.result(), nil
}

func newDeleter(ctx context.Context, store objstore.Store, folder string, match func(string) bool) (*deleter, error) {
	d := &deleter{store: store}
	err := store.List(ctx, folder, func(e objstore.Entry) {
		if match(e.Key) {
			key, _ := archive.ParseObjectKey(e.Key) // other keys begin with their time
			d.objects = append(d.objects, &doomed{Entry: e, index: key.Index})
		}
	})
	slices.SortFunc(d.objects, func(a, b *doomed) int {
		return cmp.Or(cmp.Compare(a.index, b.index), cmp.Compare(a.Key, b.Key))
	})
	return d, err
}

// try deletes those of some objects that have not been tried. With untilLocked, it begins no more after a lock.
func (d *deleter) try(ctx context.Context, objects []*doomed, untilLocked bool) {
	parallel.For(len(objects), deletesInFlight, func(i int) {
		o := objects[i]
		d.mu.Lock()
		skip := o.tried || d.failures >= maxFailedDeletes || untilLocked && d.lock != nil
		d.mu.Unlock()
		if !skip && ctx.Err() == nil {
			d.record(o, d.store.Delete(ctx, o.Key))
		}
	})
	d.failure = cmp.Or(d.failure, context.Cause(ctx))
}

func (d *deleter) record(o *doomed, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch o.tried = true; {
	case err == nil:
		o.deleted, d.failures = true, 0
	case errors.Is(err, objstore.ErrLocked):
		d.lock = cmp.Or(d.lock, err)
	default:
		d.failure, d.failures = cmp.Or(d.failure, err), d.failures+1
	}
}

func (d *deleter) result() deletion {
	for _, o := range d.objects {
		if o.deleted {
			d.Deleted = Deleted{d.Objects + 1, d.Bytes + o.Size}
		} else {
			d.left = append(d.left, o.Key)
		}
	}
	return d.deletion
}
