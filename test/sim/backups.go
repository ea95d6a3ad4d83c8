package sim

import (
	"context"
	"maps"
	"strings"
	"time"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/test/history"
	"github.com/vtop-log/vtop/test/internal/backupcheck"
	"github.com/vtop-log/vtop/test/simnet"
)

const backupInterval, backupKeep = time.Second, 6 * time.Second

// runBackups is like RunTransactions, in a cluster that takes backups all the time. In a third of the runs, the topic
// is tiered.
func runBackups(seed uint64) Result {
	p := newPlan(seed)
	p.planTransactions(seed)
	if _, set := p.config["segment.ms"]; !set && seed%2 == 0 {
		p.config["segment.ms"] = "2500" // so that segments replace slices
	}
	p.planTiering(seed)
	w := newWorld(seed, p)
	w.history = history.NewTransactions()
	w.bucket = &bucket{world: w, rng: simnet.Rand(seed, "bucket"), content: objects{},
		shrink: []int{0, 1, 1, 1 << 13, 1 << 15}[seed%5]}
	return w.execute(func(ctx context.Context) {
		w.bucket.with(func() { w.bucket.faulty = true })
		w.runPlan(ctx)
		w.bucket.with(func() { w.bucket.faulty = false })
		w.bucket.late.Wait()
		if len(w.oracle.failed()) == 0 {
			w.checkBackups(ctx)
		}
	})
}

func (p *process) backupSettings() (s archive.Settings) {
	if b := p.host.world.bucket; b != nil {
		s.URL, s.Interval, s.Keep = "/bucket", backupInterval, backupKeep
		s.Store, s.Shrink, s.MergeAfter = bucketClient{bucket: b, p: p}, b.shrink, 2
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

// checkDeletionLocked fails if a point in the store or a tiered segment needs an object.
func (b *bucket) checkDeletionLocked(key string) {
	if b.tiered[key] {
		b.world.oracle.fail("object %s is deleted, but its segment is tiered", key)
	}
	for _, p := range b.points {
		if _, kept := b.content[p.Key().String()]; !kept {
			continue
		}
		for needed := range backupcheck.Needed(p.Point) {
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
		last := w.ledger.now().Backups().Complete
		b.with(func() { why = b.leftoverLocked() })
		return last.Index > since && why == ""
	}) {
		w.oracle.fail("%s; the backups are %+v", why, w.ledger.now().Backups())
		return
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
			for key := range backupcheck.Needed(p.Point) {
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
		log, err := backupcheck.Read(ctx, p.content, p.Point, id, r)
		if err == nil {
			err = log.Committed(func(rec batch.Record) {
				if name, _, _ := strings.Cut(string(rec.Value), "."); history.IsTransactional(name) {
					committed[name]++
				} else {
					w.oracle.saw("a point", id, rec.Offset, textOf(rec), false)
				}
			})
		}
		if err != nil || r.Stale == "" && int64(r.End()) < p.acked[id.Index] {
			w.oracle.fail("point %s: range %d ends at %d, and was acknowledged up to %d: %v", p.Key().Name(), id.Index,
				r.End(), p.acked[id.Index], err)
		}
	}
	return committed
}
