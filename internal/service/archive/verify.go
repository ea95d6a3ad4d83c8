package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sync"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/objstore"
)

// downloads is the number of objects that Verify reads at the same time.
const downloads = 16

// Verdict is the result of Verify.
type Verdict struct {
	// Objects counts the segments, slices and packs that were checked, and Bytes is their size.
	Objects int   `json:"objects"`
	Bytes   int64 `json:"bytes"`
	// Problems has each point or object that is missing or damaged.
	Problems []Problem `json:"problems"`
	// Broken names the points that are damaged, or refer to such an object.
	Broken []string `json:"broken_points"`
	// Intact names the others, and Partial those of them that are partial. All lists are oldest first.
	Intact  []string `json:"intact_points"`
	Partial []string `json:"partial_points"`
	// Empty names the intact points without records.
	Empty []string `json:"empty_points"`
	// NoPasswords names the intact points that lack the passwords of their users.
	NoPasswords []string `json:"points_without_passwords,omitempty"`
	// Newest is the last intact point, or nil. The caller may say in Lacking which topics of its cluster that lacks.
	Newest  *Point `json:"-"`
	Lacking string `json:"lacking,omitempty"`
}

// Problem is one missing or damaged object. Message includes the key.
type Problem struct {
	Key     string `json:"key"`
	Message string `json:"message"`
}

// Verify checks that all objects of the points exist with their sizes. With deep, it also reads each object once and
// checks every hash, and calls progress as it reads. A point that expires meanwhile is left out. An error means that the
// check could not be completed.
func Verify(ctx context.Context, store objstore.Store, keys []PointKey, deep bool,
	progress func(done, total int64)) (*Verdict, error) {
	v := &verifier{store: store, objects: map[string]Object{}, borrowed: map[string][]Place{}, bad: map[string]error{},
		read: map[PointKey]bool{}}
	if deep {
		v.packs = map[string]packParts{}
	}
	if err := EachPoint(ctx, store, keys, func(_ PointKey, p *Point, err error) error {
		if err == nil {
			v.add(p)
		} else if !Lost(err) {
			return err
		}
		return nil
	}); err != nil {
		return nil, err
	}
	if err := v.checkSizes(ctx); err != nil {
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
	// borrowed has the places of the objects that may not be at their own keys yet.
	borrowed map[string][]Place
	bytes    int64
	bad      map[string]error
	// read has the points whose objects are checked.
	read map[PointKey]bool
	// packs has the slices that the points use of each pack. It is nil unless objects are read.
	packs map[string]packParts
}

func (v *verifier) add(p *Point) {
	v.read[p.Key()] = true
	for key, o := range p.Objects() {
		if v.objects[key] = o; o.IsPacked() && v.packs != nil {
			v.packs[key] = v.packs[key].with(o)
		}
	}
	for seg := range p.Tiered() {
		places := Places(p.Cluster, seg)
		if v.objects[places[0].Key] = ObjectOf(&seg.StoredSegment); len(places) > 1 {
			v.borrowed[places[0].Key] = places
		}
	}
}

func (v *verifier) placesOf(key string) []Place {
	if places := v.borrowed[key]; places != nil {
		return places
	}
	return []Place{{Key: key}}
}

// ReadObject verifies an object at the first of its places in this store that has it. take is that of Reader.Chunks.
func ReadObject(ctx context.Context, store objstore.Store, places []Place, o Object, take func(chunk []byte)) error {
	r, err := OpenObject(ctx, store, places[0].Key, o)
	for _, p := range places[1:] {
		if errors.Is(err, objstore.ErrNotFound) && p.Store == "" {
			r, err = OpenObject(ctx, store, p.Key, o)
		}
	}
	if err != nil {
		return err
	}
	defer r.Close()
	return r.Chunks(take)
}

func (v *verifier) checkSizes(ctx context.Context) error {
	stored := NewListing(v.store)
	for key, o := range v.objects {
		if err := stored.Check(ctx, v.placesOf(key), o.StoredSize()); Lost(err) {
			v.bad[key] = err
		} else if err != nil {
			return err
		}
		v.bytes += o.StoredSize()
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
		err := v.readObject(ctx, keys[i], func(bytes int64) {
			mu.Lock()
			defer mu.Unlock()
			done += bytes
			progress(done, v.bytes)
		})
		mu.Lock()
		defer mu.Unlock()
		if Lost(err) {
			v.bad[keys[i]] = cmp.Or(v.bad[keys[i]], err)
		} else if err != nil {
			fail(err)
		}
	})
	return context.Cause(ctx)
}

func (v *verifier) readObject(ctx context.Context, key string, advance func(bytes int64)) error {
	o := v.objects[key]
	if !o.IsPacked() {
		return ReadObject(ctx, v.store, v.placesOf(key), o, func(chunk []byte) { advance(int64(len(chunk))) })
	}
	defer advance(o.PackSize)
	return v.packs[key].verify(ctx, v.store, key)
}

// verdict reads the points again. A cluster deletes a point before its objects, so one that still exists is broken.
func (v *verifier) verdict(ctx context.Context, keys []PointKey) (*Verdict, error) {
	out := &Verdict{Objects: len(v.objects), Bytes: v.bytes, Problems: []Problem{}, Broken: []string{}, Intact: []string{},
		Partial: []string{}, Empty: []string{}}
	problems, missing := map[string]string{}, map[PointKey]bool{}
	if err := EachPoint(ctx, v.store, keys, func(key PointKey, p *Point, err error) error {
		switch {
		case errors.Is(err, objstore.ErrNotFound):
			missing[key] = true
			return nil
		case Lost(err):
			problems[key.String()] = err.Error()
		case err != nil:
			return err
		case !v.read[key]:
			return fmt.Errorf("the point %s could not be read at first, so it was not checked: %s", key.Name(), unsteady)
		default:
			for object, message := range v.problemsOf(p) {
				problems[object], err = message, vtop.ErrDamaged
			}
		}
		if err != nil {
			out.Broken = append(out.Broken, key.Name())
		} else {
			out.addIntact(p)
		}
		return nil
	}); err != nil {
		return nil, err
	}
	for _, key := range slices.Sorted(maps.Keys(problems)) {
		out.Problems = append(out.Problems, Problem{key, problems[key]})
	}
	return out, v.checkExpired(ctx, missing)
}

func (v *Verdict) addIntact(p *Point) {
	key := p.Key()
	v.Intact = append(v.Intact, key.Name())
	if v.Newest = p; !p.HasRecords() {
		v.Empty = append(v.Empty, key.Name())
	}
	if p.LacksPasswords() {
		v.NoPasswords = append(v.NoPasswords, key.Name())
	}
	if key.Partial {
		v.Partial = append(v.Partial, key.Name())
	}
}

const unsteady = "the store has changed its answer. Check that it is available, and verify again"

// checkExpired returns an error unless points that were not found have expired. Then their clusters still have others.
// A mount point without its volume has none.
func (v *verifier) checkExpired(ctx context.Context, missing map[PointKey]bool) error {
	listed := map[vtop.ClusterID]bool{}
	for key := range missing {
		if listed[key.Cluster] {
			continue
		}
		listed[key.Cluster] = true
		now, err := ListPoints(ctx, v.store, key.Cluster)
		if err != nil {
			return err
		}
		if len(now) == 0 || slices.ContainsFunc(now, func(k PointKey) bool { return missing[k] }) {
			return fmt.Errorf("a point of cluster %s was not found, but has not expired: %s", key.Cluster, unsteady)
		}
	}
	return nil
}

// problemsOf describes the bad objects of a point.
func (v *verifier) problemsOf(p *Point) iter.Seq2[string, string] {
	return func(yield func(key, message string) bool) {
		names := map[vtop.TopicID]string{}
		for _, t := range p.Contents {
			names[t.ID] = t.Name
		}
		for id, r := range p.Ranges() {
			for o := range r.Segments() {
				key := o.Key(p.Cluster, id)
				if v.bad[key] == nil {
					continue
				}
				what := fmt.Sprintf("%s/%d, offsets %d to %d", names[id.Topic], id.Index, o.Base, o.End-1)
				if o.IsPacked() {
					what += ", and the other slices in its pack"
				}
				if !yield(key, fmt.Sprintf("%s: %v", what, v.bad[key])) {
					return
				}
			}
		}
	}
}
