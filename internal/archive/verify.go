package archive

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/objstore"
	"github.com/vtop-log/vtop/internal/parallel"
)

// downloads is the number of objects that Verify reads at the same time.
const downloads = 4

// Verdict is the result of Verify.
type Verdict struct {
	// Points and Objects count what was checked, and Bytes is the size of the objects.
	Points  int   `json:"points"`
	Objects int   `json:"objects"`
	Bytes   int64 `json:"bytes"`
	// Problems has one line for each point or object that is missing or damaged.
	Problems []string `json:"problems"`
	// Broken names the points that cannot be restored completely.
	Broken []string `json:"broken_points"`
}

// Lost reports whether an error means that an object is missing or damaged, so that trying again does not help.
func Lost(err error) bool {
	return errors.Is(err, objstore.ErrNotFound) || errors.Is(err, vtop.ErrDamaged)
}

// CheckSize returns an error unless sizes has the object.
func (o Object) CheckSize(key string, sizes map[string]int64) error {
	switch size, ok := sizes[key]; {
	case !ok:
		return fmt.Errorf("object %s: %w", key, objstore.ErrNotFound)
	case size != o.Size:
		return fmt.Errorf("object %s: %w: it has %d bytes, want %d", key, vtop.ErrDamaged, size, o.Size)
	}
	return nil
}

// CheckSizes returns an error for the first object of the point that is missing or has the wrong size. If that is the
// object of a tiered segment, the error is tiered instead: nothing can replace it, and it does not affect the others.
func (p *Point) CheckSizes(ctx context.Context, store objstore.Store) (tiered, err error) {
	sizes, err := Sizes(ctx, store, p.Cluster)
	for id, r := range p.Ranges() {
		for _, o := range r.Objects {
			if err == nil {
				err = o.CheckSize(o.Key(p.Cluster, id), sizes)
			}
		}
		_, borrowed := p.Loan.Source(id)
		for _, seg := range r.Tier {
			if o := ObjectOf(seg); tiered == nil && !borrowed {
				tiered = o.CheckSize(o.Key(p.Cluster, id), sizes)
			}
		}
	}
	return tiered, err
}

// Verify checks that all objects of the points exist with their sizes. With deep, it also reads each object once and
// checks every hash, and calls progress after each. A point that expires meanwhile is left out. An error means that the
// check could not be completed.
func Verify(ctx context.Context, store objstore.Store, keys []PointKey, deep bool,
	progress func(done, total int64)) (*Verdict, error) {
	v := &verifier{store: store, objects: map[string]Object{}, bad: map[string]error{}}
	for _, key := range keys {
		p, err := ReadPoint(ctx, store, key)
		switch {
		case err == nil:
			maps.Insert(v.objects, p.Objects())
		case !Lost(err):
			return nil, err
		}
	}
	if err := v.checkSizes(ctx, keys); err != nil {
		return nil, err
	}
	if deep {
		if err := v.checkHashes(ctx, progress); err != nil {
			return nil, err
		}
	}
	return v.verdict(ctx, keys)
}

type verifier struct {
	store   objstore.Store
	objects map[string]Object
	bytes   int64
	bad     map[string]error
}

func (v *verifier) checkSizes(ctx context.Context, keys []PointKey) error {
	sizes, listed := map[string]int64{}, map[vtop.ClusterID]bool{}
	for _, key := range keys {
		if !listed[key.Cluster] {
			more, err := Sizes(ctx, v.store, key.Cluster)
			if err != nil {
				return err
			}
			maps.Copy(sizes, more)
			listed[key.Cluster] = true
		}
	}
	for key, o := range v.objects {
		if err := o.CheckSize(key, sizes); err != nil {
			v.bad[key] = err
		}
		v.bytes += o.Size
	}
	return nil
}

func (v *verifier) checkHashes(ctx context.Context, progress func(done, total int64)) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var mu sync.Mutex
	var done int64
	keys := slices.Sorted(maps.Keys(v.objects))
	parallel.For(len(keys), downloads, func(i int) {
		if ctx.Err() != nil {
			return
		}
		o := v.objects[keys[i]]
		r, err := OpenObject(ctx, v.store, keys[i], o)
		if err == nil {
			err = r.Chunks(r.Manifest.VerifyChunk)
			r.Close()
		}
		mu.Lock()
		defer mu.Unlock()
		if Lost(err) {
			v.bad[keys[i]] = err
		} else if err != nil {
			fail(err)
		}
		done += o.Size
		progress(done, v.bytes)
	})
	return context.Cause(ctx)
}

// verdict reads the points again. A cluster deletes a point before its objects, so one that still exists is broken.
func (v *verifier) verdict(ctx context.Context, keys []PointKey) (*Verdict, error) {
	out := &Verdict{Objects: len(v.objects), Bytes: v.bytes, Problems: []string{}, Broken: []string{}}
	problems := map[string]bool{}
	for _, key := range keys {
		p, err := ReadPoint(ctx, v.store, key)
		switch {
		case errors.Is(err, objstore.ErrNotFound):
			continue
		case Lost(err):
			problems[err.Error()] = true
		case err != nil:
			return nil, err
		default:
			for object := range p.Objects() {
				if bad := v.bad[object]; bad != nil {
					problems[bad.Error()], err = true, bad
				}
			}
		}
		if err != nil && p != nil && p.Loan != nil {
			problems["a restore was still copying tiered objects from "+p.Loan.Key+": keep that point until it ends"] = true
		}
		if out.Points++; err != nil {
			out.Broken = append(out.Broken, key.Name())
		}
	}
	out.Problems = append(out.Problems, slices.Sorted(maps.Keys(problems))...)
	return out, nil
}
