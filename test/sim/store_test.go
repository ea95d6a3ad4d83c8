package sim

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/sweeptest"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/test/simnet"
)

// runWithStore runs a scenario on three hosts that each lead one range. Only the scenario injects faults.
func runWithStore(t *testing.T, scenario func(ctx context.Context, w *world)) {
	t.Helper()
	runWithShrink(t, 0, scenario)
}

// runWithShrink is runWithStore with the Shrink of archive.Settings.
func runWithShrink(t *testing.T, shrink int, scenario func(ctx context.Context, w *world)) {
	t.Helper()
	const seed = 1
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	cryptotest.SetGlobalRandom(t, seed)
	var res Result
	synctest.Test(t, func(*testing.T) {
		w := newWorld(seed, &plan{hosts: 3, replicas: 3, ranges: 3, config: map[string]string{"segment.ms": "3000"}})
		w.bucket = &bucket{world: w, rng: simnet.Rand(seed, "bucket"), content: objects{}, shrink: shrink}
		res = w.execute(func(ctx context.Context) {
			w.await(ctx, "each host leads its range", settleLimit, func() bool {
				return !slices.ContainsFunc(slices.Collect(w.ledger.now().Ranges()),
					func(rg *fsm.Range) bool { return !rg.Started || rg.Lease.Holder != rg.Target[0] })
			})
			scenario(ctx, w)
			w.bucket.late.Wait()
			w.faults.Wait()
		})
	})
	if len(res.Failures) > 0 {
		t.Errorf("after %s:\n%s\nend of the trace:\n%s", res.Took, strings.Join(res.Failures, "\n"), lastLines(res.Tail, 80))
	}
}

// produceFor writes four records a second to each range.
func (w *world) produceFor(ctx context.Context, d time.Duration) {
	end := time.Now().Add(d)
	w.produceWhile(ctx, func() bool { return time.Now().Before(end) })
}

// produceWhile is like produceFor, and ends when more returns false. Several goroutines call more.
func (w *world) produceWhile(ctx context.Context, more func() bool) {
	var clients sync.WaitGroup
	for i := range w.plan.ranges {
		p := &producer{client: newClient(w, fmt.Sprint("p", i)), r: w.r(i), id: int64(i + 1), idempotent: true}
		clients.Go(func() {
			for seq := int32(0); more() && simnet.Sleep(ctx, 250*time.Millisecond) == nil; seq++ {
				b, values := p.build(seq, 1)
				if base, ok := p.insist(ctx, b); ok {
					p.acknowledged(base, values, -1)
				}
			}
		})
	}
	clients.Wait()
}

func (b *bucket) follow(script func(storeRequest) storeFault) { b.with(func() { b.script = script }) }

// notOfStep matches the receiver in the name of a function, and the numbers of closures.
var notOfStep = regexp.MustCompile(`^\(.*\)\.|\.func.*|-fm$`)

// step names the place in the code that sends a request, such as "PUT points from step.run.finish". It must be called
// on the sender's goroutine.
func (r storeRequest) step() string {
	var path []string
	pcs := make([]uintptr, 64)
	for frames, more := runtime.CallersFrames(pcs[:runtime.Callers(0, pcs)]), true; more; {
		var f runtime.Frame
		f, more = frames.Next()
		_, name, ours := strings.Cut(f.Function, "/internal/backup.")
		if strings.Contains(f.Function, "/internal/base/parallel.") {
			break // the rest depends on the number of items
		}
		if name = notOfStep.ReplaceAllString(name, ""); ours {
			path = append(path, name)
		}
	}
	slices.Reverse(path)
	text := r.verb + " " + strings.Split(r.key, "/")[1]
	if len(path) > 0 {
		text += " from " + strings.Join(slices.Compact(path), ".")
	}
	return text
}

// throughAllSteps takes points until a sweep has reached the objects of an expired one, and then checks the store.
// script receives the requests once a point exists that the next one can build on. The points also go on until done.
func (w *world) throughAllSteps(ctx context.Context, done func() bool, script func(storeRequest) storeFault) {
	var swept atomic.Bool
	w.bucket.follow(func(r storeRequest) storeFault {
		if len(w.ledger.now().Backups().Points) == 0 {
			return succeeds
		}
		if r.verb == "DELETE" && strings.HasPrefix(r.key, archive.SegmentsFolder(w.cluster)) {
			swept.Store(true)
		}
		return script(r)
	})
	// The seed does not fix the time of that sweep, so no fixed duration is sure to include it.
	began := time.Now()
	w.produceWhile(ctx, func() bool {
		took := time.Since(began)
		if !swept.Load() {
			return took < 20*backupKeep
		}
		// Some steps need luck: only the first order of a node after a point looks for its anchor.
		return took < 2*backupKeep || !done() && took < 200*backupKeep
	})
	if !swept.Load() {
		w.oracle.fail("no sweep has deleted a segment or slice in %s", time.Since(began))
		return
	}
	why := ""
	if !w.await(ctx, "healthy replicas", settleLimit, func() bool { why = w.missing(); return why == "" }) {
		w.oracle.fail("missing at the end: %s", why)
		return
	}
	w.compare(ctx)
	w.checkBackups(ctx)
	w.bucket.follow(nil)
}

// stepFaults are injected at one request.
var stepFaults = []struct {
	name   string
	inject func(ctx context.Context, w *world, sender *host) storeFault
}{
	{"the sender dies before", func(context.Context, *world, *host) storeFault { return diesBefore }},
	{"the sender dies after", func(context.Context, *world, *host) storeFault { return diesAfter }},
	{"the sender is paused until it is deposed", func(ctx context.Context, w *world, sender *host) storeFault {
		sender.freeze()
		w.later(ctx, 2*backupKeep, sender.unfreeze)
		return succeeds
	}},
	{"the Raft leader dies", func(ctx context.Context, w *world, _ *host) storeFault {
		w.leader(func(p *process) { w.die(ctx, p.host, time.Second, false) })
		return succeeds
	}},
}

// A first run finds every place from which an upload, a point or a sweep sends a request to the store. Each further run
// injects one fault at one of them (O1). The short form tries only some of the combinations.
func TestStoreSteps_SurviveEveryFault(t *testing.T) {
	var mu sync.Mutex
	found := map[string]bool{}
	runWithShrink(t, 1, func(ctx context.Context, w *world) {
		w.throughAllSteps(ctx, func() bool { return true }, func(r storeRequest) storeFault {
			mu.Lock()
			defer mu.Unlock()
			found[r.step()] = true
			return succeeds
		})
	})
	steps := slices.Sorted(maps.Keys(found))
	for _, want := range []string{"PUT segments from handle.obey.uploadSegment", "PUT segments from handle.obey.cut",
		"PUT segments from handle.obey.pack", "PUT points", "DELETE points", "DELETE segments"} {
		if !slices.ContainsFunc(steps, func(step string) bool { return strings.HasPrefix(step, want) }) {
			t.Fatalf("the run has no step %q, only:\n%s", want, strings.Join(steps, "\n"))
		}
	}
	sample := testing.Short() || sweeptest.Size(t, true, false)
	for i, step := range steps {
		for k, fault := range stepFaults {
			if sample && (k != i%len(stepFaults) || i%5 != 0) {
				continue
			}
			t.Run(step+", and "+fault.name, func(t *testing.T) {
				var injected atomic.Bool
				runWithShrink(t, 1, func(ctx context.Context, w *world) {
					w.throughAllSteps(ctx, injected.Load, func(r storeRequest) storeFault {
						if injected.Load() || r.step() != step || injected.Swap(true) {
							return succeeds
						}
						return fault.inject(ctx, w, r.from.host)
					})
				})
				if !injected.Load() {
					t.Error("the run never reached the step")
				}
			})
		}
	}
}

// A failed upload arrives late, and a sweep deletes it. That DELETE is held back until the segment was lost and
// uploaded a third time. It must not remove that upload (O2).
func TestSweep_LateDeleteSparesANewUploadOfTheSegment(t *testing.T) {
	runWithStore(t, func(ctx context.Context, w *world) {
		b := w.bucket
		var put, del *storeRequest
		b.follow(func(r storeRequest) (fault storeFault) {
			sealed, fault := r.verb == "PUT" && strings.Contains(r.step(), "uploadSegment"), succeeds
			b.with(func() {
				if put == nil && sealed {
					put, fault = &r, requestLost
				} else if put != nil && r.verb == "DELETE" && r.key == put.key {
					del, fault = &r, requestLost
				}
			})
			return fault
		})
		w.produceFor(ctx, 5*time.Second)
		if !w.await(ctx, "the upload", time.Minute, func() (sent bool) { b.with(func() { sent = put != nil }); return }) {
			return
		}
		first, _ := archive.ParseObjectKey(put.key)
		// awaitUpload returns the key with which the last point refers to the segment, once that is not old.
		awaitUpload := func(old string) (key string) {
			w.await(ctx, "a point with a new upload", time.Minute, func() bool {
				b.with(func() {
					for name, o := range b.points[len(b.points)-1].Objects() {
						if o.Root == first.Root && o.SliceEpoch == 0 {
							key = name
						}
					}
				})
				return key != "" && key != old
			})
			return key
		}
		second := awaitUpload(put.key)
		b.with(put.effect)
		if !w.await(ctx, "the DELETE", time.Minute, func() (sent bool) { b.with(func() { sent = del != nil }); return }) {
			return
		}
		b.with(func() { delete(b.content, second) })
		third := awaitUpload(second)
		b.with(func() {
			if del.effect(); b.content[third] == nil || b.content[put.key] != nil {
				w.oracle.fail("the DELETE of %s has left it, or removed %s", put.key, third)
			}
			b.script = nil
		})
		w.checkBackups(ctx)
	})
}

// Each upload takes longer than records are kept. Points must still be finished, from the later log start.
func TestPoint_RetentionOutrunsTheStore(t *testing.T) {
	runWithStore(t, func(ctx context.Context, w *world) {
		w.leader(func(p *process) {
			set := map[string]string{"retention.ms": "4000", "segment.ms": "1000"}
			if _, err := p.core.Load().Backups.Propose(ctx, &fsm.AlterTopicConfig{Topic: w.topic,
				Set: set}); err != nil {
				w.oracle.fail("set the retention: %v", err)
			}
		})
		w.bucket.follow(func(r storeRequest) storeFault {
			if r.verb == "PUT" {
				time.Sleep(7 * time.Second)
			}
			return succeeds
		})
		w.produceFor(ctx, 3*time.Minute)
		if b := w.ledger.now().Backups(); b.Failure != "" || time.Since(time.UnixMilli(b.Complete.At)) > 90*time.Second {
			w.oracle.fail("the backups are %+v", b)
		}
		w.bucket.follow(nil)
	})
}
