package sim

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/objstore"
	"github.com/vtop-log/vtop/storage/producers"
	"github.com/vtop-log/vtop/test/history"
	"github.com/vtop-log/vtop/test/simnet"
)

const backupInterval, backupKeep = time.Second, 6 * time.Second

// RunBackups is like RunTransactions, in a cluster that takes backups all the time, and then restores one.
func RunBackups(seed uint64) Result {
	p := newPlan(seed)
	p.planTransactions(seed)
	if _, set := p.config["segment.ms"]; !set && seed%2 == 0 {
		p.config["segment.ms"] = "2500" // so that segments replace slices
	}
	p.planTiering(seed)
	w := newWorld(seed, p)
	w.history = history.NewTransactions()
	w.bucket = &bucket{world: w, rng: simnet.Rand(seed, "bucket"), content: objects{}}
	return w.execute(func(ctx context.Context) {
		w.bucket.with(func() { w.bucket.faulty = true })
		w.runPlan(ctx)
		w.bucket.late.Wait()
		if len(w.oracle.failed()) == 0 {
			w.checkBackups(ctx)
		}
		if len(w.oracle.failed()) == 0 {
			w.bucket.with(func() { w.bucket.faulty = true })
			w.checkRestore(ctx)
		}
		w.bucket.with(func() { w.bucket.faulty = false })
		w.bucket.late.Wait()
	})
}

func (p *process) backupSettings() (s cluster.BackupSettings) {
	if b := p.host.world.bucket; b != nil {
		s.URL, s.Interval, s.Keep = "/bucket", backupInterval, backupKeep
		s.Access = objstore.Options{Simulated: bucketClient{bucket: b, p: p}}
	}
	return s
}

// finishedPoint is a point with the store as it was when the point was finished.
type finishedPoint struct {
	*archive.Point
	content objects
	acked   []int64
}

// decided notes the beginning or the end of a point.
func (b *bucket) decided(before, after fsm.Backups) {
	w := b.world
	if after.Open.ID != 0 && after.Open.ID != before.Open.ID {
		acked := w.oracle.ackedEnds()
		b.with(func() { b.acked = acked })
	}
	if after.Last.ID == before.Last.ID {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	p, err := archive.ReadPoint(context.Background(), b.content, archive.KeyOf(w.cluster, after.Last))
	if err != nil {
		w.oracle.fail("a finished point: %v", err)
		return
	}
	b.points = append(b.points, finishedPoint{p, maps.Clone(b.content), b.acked})
}

// ackedEnds returns the end of the acknowledged records of each range.
func (o *oracle) ackedEnds() []int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	ends := make([]int64, o.world.plan.ranges)
	for at := range o.acked {
		ends[at.r.Index] = max(ends[at.r.Index], int64(at.offset)+1)
	}
	return ends
}

// checkDeletionLocked fails if a point in the store needs an object.
func (b *bucket) checkDeletionLocked(key string) {
	for _, p := range b.points {
		if _, kept := b.content[p.Key().String()]; !kept {
			continue
		}
		for needed := range p.Objects() {
			if needed == key {
				b.world.oracle.fail("object %s is deleted, but point %s needs it", key, p.Key().Name())
			}
		}
	}
}

// checkBackups waits for a complete point and a clean store, and then checks every point that was ever finished.
func (w *world) checkBackups(ctx context.Context) {
	b, since, why := w.bucket, w.ledger.now().Index(), ""
	if !w.await(ctx, "a complete point and a clean store", settleLimit, func() bool {
		last, _ := w.ledger.now().Backups().LastComplete()
		b.with(func() { why = b.leftoverLocked() })
		return last.Index > since && why == ""
	}) {
		w.oracle.fail("%s; the backups are %+v", why, w.ledger.now().Backups())
	}
	var points []finishedPoint
	b.with(func() { points = b.points })
	all := w.checkPoint(ctx, points[len(points)-1])
	for _, p := range points {
		for name, n := range w.checkPoint(ctx, p) {
			if _, expires := w.plan.config["retention.bytes"]; !expires && p.Stale == 0 && n != all[name] {
				w.oracle.fail("point %s has %d of the %d records of %s", p.Key().Name(), n, all[name], name)
			}
		}
	}
}

// leftoverLocked names an object that is neither a finished point nor a part of one, or that is missing.
func (b *bucket) leftoverLocked() string {
	needed := map[string]bool{}
	for _, p := range b.points {
		if _, needed[p.Key().String()] = b.content[p.Key().String()]; needed[p.Key().String()] {
			for key := range p.Objects() {
				if needed[key] = true; b.content[key] == nil {
					return key + " is missing"
				}
			}
		}
	}
	for key := range b.content {
		if !needed[key] {
			return key + " is left"
		}
	}
	return ""
}

// checkPoint compares the records of a point with what clients saw. It counts the committed ones by transaction.
func (w *world) checkPoint(ctx context.Context, p finishedPoint) map[string]int {
	committed := map[string]int{}
	for id, r := range p.Ranges() {
		data, err := p.restored(ctx, id, r)
		if err != nil || r.Stale == "" && int64(r.End()) < p.acked[id.Index] {
			w.oracle.fail("point %s: range %d ends at %d, and was acknowledged up to %d: %v", p.Key().Name(), id.Index,
				r.End(), p.acked[id.Index], err)
		}
		open := map[int64][]string{}
		for b := range batch.All(data) { // restored has verified them
			if b.IsControl() {
				for _, name := range open[b.ProducerID()] {
					if b.Marker().Commit {
						committed[name]++
					}
				}
				delete(open, b.ProducerID())
				continue
			}
			_ = b.Records(1<<20, func(rec batch.Record) error {
				if name, _, _ := strings.Cut(string(rec.Value), "."); !history.IsTransactional(name) {
					w.oracle.saw("a point", id, rec.Offset, textOf(rec), false)
				} else if b.IsTransactional() {
					open[b.ProducerID()] = append(open[b.ProducerID()], name)
				} else {
					committed[name]++ // compaction has cleared the flag
				}
				return nil
			})
		}
		if len(open) > 0 {
			w.oracle.fail("point %s: range %d would be restored with open transactions: %v", p.Key().Name(), id.Index, open)
		}
	}
	return committed
}

// restored returns the verified batches with which a restore would create a range.
func (p finishedPoint) restored(ctx context.Context, id vtop.Range, r *archive.Range) (data []byte, _ error) {
	var objects []archive.Object
	for _, seg := range r.Tier {
		objects = append(objects, archive.ObjectOf(seg))
	}
	objects = append(objects, r.Objects...)
	for i, o := range objects {
		object, err := archive.OpenObject(ctx, p.content, o.Key(p.Cluster, id), o)
		if err == nil {
			err = object.Chunks(func(i int, chunk []byte) error {
				data = append(data, chunk...)
				return object.Manifest.VerifyChunk(i, chunk)
			})
		}
		if err == nil && i == len(objects)-1 && len(r.Objects) > 0 {
			var ending archive.Ending
			ending, err = r.Ending(object.Manifest, p.At, producers.Limits{Max: 1000, Expiry: time.Hour})
			data = append(data, ending.Markers...)
		}
		if err != nil {
			return nil, fmt.Errorf("offset %d: %w", o.Base, err)
		}
	}
	return data, nil
}
