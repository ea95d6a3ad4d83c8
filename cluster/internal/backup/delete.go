package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/objstore"
	"github.com/vtop-log/vtop/internal/parallel"
)

const (
	deletesInFlight = 32
	// maxFailedDeletes in a row end the work on a folder. Locked objects don't count.
	maxFailedDeletes = 100
	// After lockedRun locked objects in a row, the younger ones are probably locked too. Ever fewer of them are tried, at
	// random, so that holds on old objects cannot keep the others permanently.
	lockedRun = 32
)

// Deleted counts objects.
type Deleted struct {
	Objects int
	Bytes   int64
}

// deletion is the result of deleteWhere.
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

// deleteWhere lists a folder, and then deletes the objects that match. The error is that of the list. The oldest go
// first, because a store may refuse young ones without saying that they are locked.
func deleteWhere(ctx context.Context, store objstore.Store, folder string,
	match func(key string) bool) (d deletion, _ error) {
	type object struct {
		objstore.Entry
		index   uint64
		deleted bool
	}
	var objects []*object
	if err := store.List(ctx, folder, func(e objstore.Entry) {
		if match(e.Key) {
			key, _ := archive.ParseObjectKey(e.Key) // other keys begin with their time
			objects = append(objects, &object{Entry: e, index: key.Index})
		}
	}); err != nil {
		return d, err
	}
	slices.SortFunc(objects, func(a, b *object) int {
		return cmp.Or(cmp.Compare(a.index, b.index), cmp.Compare(a.Key, b.Key))
	})
	var mu sync.Mutex
	var failures, locked, skips int // since the last deletion; and the objects to pass over next
	skip := func() bool {
		mu.Lock()
		defer mu.Unlock()
		if skips == 0 {
			return false
		}
		skips, locked = skips-1, locked+1
		return true
	}
	stopped := parallel.Each(ctx, objects, deletesInFlight, func(ctx context.Context, o *object) error {
		if skip() {
			return nil
		}
		err := store.Delete(ctx, o.Key)
		mu.Lock()
		defer mu.Unlock()
		switch {
		case err == nil:
			o.deleted, failures, locked, skips = true, 0, 0, 0
		case errors.Is(err, objstore.ErrLocked):
			if d.lock, locked = cmp.Or(d.lock, err), locked+1; locked > lockedRun {
				skips += rand.N(locked / 4)
			}
		default:
			if d.failure, failures = cmp.Or(d.failure, err), failures+1; failures >= maxFailedDeletes {
				return d.failure
			}
		}
		return nil
	})
	d.failure = cmp.Or(d.failure, stopped)
	for _, o := range objects {
		if o.deleted {
			d.Deleted = Deleted{d.Objects + 1, d.Bytes + o.Size}
		} else {
			d.left = append(d.left, o.Key)
		}
	}
	return d, nil
}
