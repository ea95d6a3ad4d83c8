// Package backupcheck reads backups from their store alone, as docs/internals/format.md describes them.
package backupcheck

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/limits"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/storage/producers"
)

// Log is one range of a point.
type Log struct {
	// Batches are the verified bytes of all objects. They may begin below the log start.
	Batches []byte
	r       *archive.Range
	// producers is the state at the end.
	producers *producers.Table
}

var producerLimits = producers.Limits{Max: 10_000, Expiry: limits.ProducerExpiry}

// Read downloads a range. It also checks the epoch table, and that each object continues the last one's producer state.
func Read(ctx context.Context, store objstore.Store, p *archive.Point, id vtop.Range, r *archive.Range) (_ *Log,
	err error) {
	log := &Log{r: r}
	var state []byte
	var objects []archive.Object
	for i := range r.Tier {
		objects = append(objects, archive.ObjectOf(&r.Tier[i]))
	}
	for i, o := range append(objects, r.Objects...) {
		object, err := archive.OpenObject(ctx, store, o.Key(p.Cluster, id), o)
		if err != nil {
			return nil, err
		}
		err = object.Chunks(func(chunk []byte) { log.Batches = append(log.Batches, chunk...) })
		if object.Close(); err != nil {
			return nil, err
		}
		if i > 0 && o.Generation == 0 && !sameProducers(state, object.Before) {
			return nil, fmt.Errorf("the producer state changes between the objects at offset %d", o.Base)
		}
		runs := object.Manifest.Runs
		if owner, _ := r.Epochs.At(o.End - 1); owner != runs[len(runs)-1].Epoch {
			return nil, fmt.Errorf("the object at offset %d has the epochs %v, but the table is %v", o.Base, runs, r.Epochs)
		}
		state = object.Manifest.Producers
	}
	log.producers, err = producers.Decode(producerLimits, state)
	return log, err
}

func sameProducers(a, b []byte) bool {
	first, errA := producers.Decode(producerLimits, a)
	second, errB := producers.Decode(producerLimits, b)
	return errA == nil && errB == nil && bytes.Equal(first.Encode(), second.Encode())
}

// Committed calls found for each record that a read_committed consumer would get after a restore, in order.
func (l *Log) Committed(found func(batch.Record)) error {
	var batches []batch.Batch
	for b, err := range batch.All(l.Batches) {
		if err != nil {
			return err
		}
		batches = append(batches, b)
	}
	commits := l.dueOutcomes()
	for i, b := range slices.Backward(batches) {
		if b.IsControl() {
			commits[b.ProducerID()] = b.Marker().Commit
		}
		if b.IsControl() || b.IsTransactional() && !commits[b.ProducerID()] {
			batches[i] = nil
		}
	}
	for _, b := range slices.DeleteFunc(batches, func(b batch.Batch) bool { return b == nil }) {
		if err := b.Records(64<<20, func(rec batch.Record) error {
			if rec.Offset >= l.r.Start() {
				found(rec)
			}
			return nil
		}); err != nil {
			return err
		}
	}
	return nil
}

// dueOutcomes says for each producer whether the first due marker that the log lacks is a commit.
func (l *Log) dueOutcomes() map[int64]bool {
	commits := map[int64]bool{}
	for _, due := range slices.Backward(l.r.Due) {
		if !l.producers.HasMarker(batch.Marker{ProducerID: due.ProducerID, ProducerEpoch: due.Epoch,
			Number: fsm.MarkerNumber(due.Number), Commit: due.Commit}) {
			commits[due.ProducerID] = due.Commit
		}
	}
	return commits
}

// Objects returns the size of every object in a store, by key. That of an unfinished one is -1.
func Objects(ctx context.Context, store objstore.Store) (map[string]int64, error) {
	sizes := map[string]int64{}
	folders, err := store.Folders(ctx)
	for _, folder := range folders {
		err = cmp.Or(err, store.List(ctx, folder, func(e objstore.Entry) {
			if sizes[e.Key] = e.Size; e.Unfinished {
				sizes[e.Key] = -1
			}
		}))
	}
	return sizes, err
}

// Needed returns the objects of a point by their own keys, including those of tiered segments.
func Needed(p *archive.Point) map[string]archive.Object {
	objects := maps.Collect(p.Objects())
	for seg := range p.Tiered() {
		objects[archive.Places(p.Cluster, seg)[0].Key] = archive.ObjectOf(&seg.StoredSegment)
	}
	return objects
}

// Leftovers returns an error unless each reference of each point has its object, and the store has no other object.
func Leftovers(ctx context.Context, store objstore.Store) error {
	stored, err := Objects(ctx, store)
	if err != nil {
		return err
	}
	left := maps.Clone(stored)
	for name := range stored {
		key, isPoint := archive.ParsePointKey(name)
		if !isPoint {
			continue
		}
		p, err := archive.ReadPoint(ctx, store, key)
		if err != nil {
			return err
		}
		delete(left, name)
		for object, o := range Needed(p) {
			if delete(left, object); stored[object] != o.StoredSize() {
				return fmt.Errorf("point %s needs %s with %d bytes, but it has %d", key.Name(), object, o.StoredSize(),
					stored[object])
			}
		}
	}
	if len(left) > 0 {
		return fmt.Errorf("no point refers to %d objects, such as %s", len(left), slices.Sorted(maps.Keys(left))[0])
	}
	return nil
}
