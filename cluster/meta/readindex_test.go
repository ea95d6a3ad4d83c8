package meta

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// Concurrent callers share requests. Each gets the result of a request that was sent after its call began.
func TestSharedReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		committed, questions := uint64(0), 0
		reads := newSharedReads(func(context.Context) (uint64, error) {
			questions++
			index := committed
			time.Sleep(3 * time.Millisecond)
			return index, nil
		})
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { reads.run(ctx) })
		began, longest := time.Now(), time.Duration(0)
		var callers sync.WaitGroup
		for i := range 1000 {
			time.Sleep(time.Millisecond)
			committed = uint64(i)
			callers.Go(func() {
				came := time.Now()
				if index, err := reads.get(ctx, ctx); err != nil || index < uint64(i) {
					t.Errorf("index %d, error %v, for what was committed at %d", index, err, i)
				}
				longest = max(longest, time.Since(came))
			})
			synctest.Wait()
		}
		callers.Wait()
		if most := int(time.Since(began)/readPause) + 1; questions < 10 || questions > most {
			t.Errorf("%d questions in %s, want at most %d", questions, time.Since(began), most)
		}
		if longest > readPause+6*time.Millisecond {
			t.Errorf("a caller waited %s", longest)
		}
		cancel()
		wg.Wait()
	})
}

// A single caller does not wait for others.
func TestSharedReads_OneCallerIsAnsweredImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reads := newSharedReads(func(context.Context) (uint64, error) { return 7, nil })
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go reads.run(ctx)
		for range 3 {
			time.Sleep(time.Second)
			began := time.Now()
			if index, err := reads.get(ctx, ctx); index != 7 || err != nil || time.Since(began) != 0 {
				t.Errorf("index %d, error %v after %s", index, err, time.Since(began))
			}
		}
	})
}
