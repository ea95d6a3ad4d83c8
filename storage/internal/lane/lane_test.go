package lane

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const (
	probeBytes = 128 << 10
	roundBytes = 4 << 20
)

// disk transfers bytes in the order of arrival. Each sync then takes a fixed time, which overlaps with other work.
type disk struct {
	mu      sync.Mutex
	rate    float64
	latency time.Duration
	free    time.Time
	// round is the size of the large writes of load. The default is roundBytes.
	round int64
}

func (d *disk) transfer(bytes int64) time.Duration {
	return time.Duration(float64(bytes) / d.rate * float64(time.Second))
}

func (d *disk) sync(bytes int64) time.Duration {
	d.mu.Lock()
	queue := max(time.Until(d.free), 0) + d.transfer(bytes)
	d.free = time.Now().Add(queue)
	took := queue + d.latency
	d.mu.Unlock()
	time.Sleep(took)
	return took
}

// load runs eight large writers for each lane, next to one small writer. It returns the used part of the disk's rate,
// and the p99 of the small syncs.
func (d *disk) load(t *testing.T, length time.Duration, lanes ...*Lane) (used float64, p99 time.Duration) {
	var writers sync.WaitGroup
	var written atomic.Int64
	began := time.Now()
	for i := range 8 * len(lanes) {
		l, dirty := lanes[i%len(lanes)], int64(0)
		l.NoteSmall()
		writers.Go(func() {
			time.Sleep(time.Duration(i) * 7 * time.Millisecond)
			for time.Since(began) < length {
				err := l.Write(cmp.Or(d.round, roundBytes), func(n int64) error { dirty += n; return nil },
					func() error { d.sync(dirty); written.Add(dirty); dirty = 0; return nil })
				if err != nil || dirty != 0 {
					t.Errorf("Write left %d bytes unsynced, and returned %v", dirty, err)
				}
			}
		})
	}
	var small []time.Duration
	for ; time.Since(began) < length; time.Sleep(3 * time.Millisecond) {
		small = append(small, d.sync(0))
		for _, l := range lanes {
			l.NoteSmall()
		}
	}
	writers.Wait()
	slices.Sort(small)
	return float64(written.Load()) / time.Since(began).Seconds() / d.rate, small[len(small)*99/100]
}

// Without the lane, a small sync would wait for 32 MiB of each node.
func TestWrite_KeepsSmallSyncsFastAndTheDiskBusy(t *testing.T) {
	for _, c := range []struct {
		name    string
		rate    float64
		latency time.Duration
		nodes   int
	}{
		{"local SSD", 2e9, 50 * time.Microsecond, 1},
		{"slow network volume", 125e6, time.Millisecond, 1},
		{"fast network volume", 1e9, 2 * time.Millisecond, 1},
		{"spinning disk", 150e6, 15 * time.Millisecond, 1},
		{"three nodes on one disk", 600e6, 200 * time.Microsecond, 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := &disk{rate: c.rate, latency: c.latency}
				var lanes []*Lane
				for range c.nodes {
					lanes = append(lanes, New(probeBytes))
				}
				used, p99 := d.load(t, 30*time.Second, lanes...)
				if limit := 4*c.latency + d.transfer(int64(c.nodes)<<20); used < 0.6 || p99 > limit {
					t.Errorf("large writes got %.2f of the rate, and small ones took %s; want 0.6 and %s", used, p99, limit)
				}
			})
		})
	}
}

func TestWrite_FollowsADiskThatBecomesSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, l := &disk{rate: 200e6, latency: 100 * time.Microsecond}, New(probeBytes)
		d.load(t, 5*time.Second, l)
		d.latency = 20 * time.Millisecond
		d.load(t, 10*time.Second, l)
		if used, _ := d.load(t, 10*time.Second, l); used < 0.6 {
			t.Errorf("large writes got %.2f of the rate, want 0.6", used)
		}
	})
}

// The window must not settle where it has room for one write and most of a second.
func TestWrite_KeepsASlowDiskBusyAtEverySize(t *testing.T) {
	for round := int64(1 << 20); round <= 8<<20; round += 1 << 19 {
		synctest.Test(t, func(t *testing.T) {
			d := &disk{rate: 200e6, latency: 20 * time.Millisecond, round: round}
			if used, _ := d.load(t, 10*time.Second, New(probeBytes)); used < 0.7 {
				t.Errorf("writes of %d KiB got %.2f of the rate, want 0.7", round>>10, used)
			}
		})
	}
}

func discard(int64) error { return nil }

func countSyncs(t *testing.T, l *Lane) (syncs int) {
	if err := l.Write(roundBytes, discard, func() error { syncs++; return nil }); err != nil {
		t.Fatal(err)
	}
	return syncs
}

func TestWrite_SyncsOnceWithoutSmallWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(probeBytes)
		before := countSyncs(t, l)
		l.NoteSmall()
		during := countSyncs(t, l)
		time.Sleep(2 * yieldFor)
		if after := countSyncs(t, l); before != 1 || during < 2 || after != 1 {
			t.Errorf("%d syncs before a small write, %d next to it and %d later; want 1, several and 1", before, during, after)
		}
	})
}

func TestWrite_PassesAStuckFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, stuck := New(probeBytes), make(chan error)
		defer close(stuck)
		l.NoteSmall()
		go func() { _ = l.Write(roundBytes, discard, func() error { return <-stuck }) }()
		synctest.Wait()
		began := time.Now()
		if syncs := countSyncs(t, l); syncs != 1 || time.Since(began) != maxDelay {
			t.Errorf("%d syncs after %s, want 1 after %s", syncs, time.Since(began), maxDelay)
		}
	})
}

// A file must never be synced again after an error (E10).
func TestWrite_EndsAtTheFirstError(t *testing.T) {
	for failing := 1; failing <= 6; failing++ {
		t.Run(fmt.Sprint("call ", failing), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, calls, broken := New(probeBytes), 0, errors.New("broken")
				call := func() error {
					if calls++; calls == failing {
						return broken
					}
					return nil
				}
				l.NoteSmall()
				err := l.Write(roundBytes, func(int64) error { return call() }, call)
				if !errors.Is(err, broken) || calls != failing {
					t.Errorf("got %v after %d calls", err, calls)
				}
				if !l.room.TryAcquire(shares) || l.busy != 0 {
					t.Error("the failed piece is still in the lane")
				}
			})
		})
	}
}
