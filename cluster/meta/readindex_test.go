package meta

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Concurrent callers share requests. Each gets the result of a request that was sent after its call began.
func TestSharedReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var committed, requests atomic.Uint64
		reads := newSharedCall(func(context.Context) (uint64, error) {
			requests.Add(1)
			index := committed.Load()
			time.Sleep(3 * time.Millisecond)
			return index, nil
		}, fixedReadTimeout, readPause)
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { reads.loop(ctx) })
		began := time.Now()
		var callers sync.WaitGroup
		for i := range 1000 {
			time.Sleep(time.Millisecond)
			committed.Store(uint64(i))
			callers.Go(func() {
				came := time.Now()
				if index, err := reads.get(ctx, ctx); err != nil || index < uint64(i) {
					t.Errorf("index %d, error %v, for what was committed at %d", index, err, i)
				}
				if waited := time.Since(came); waited > readPause+6*time.Millisecond {
					t.Errorf("a caller waited %s", waited)
				}
			})
			synctest.Wait()
		}
		callers.Wait()
		if got, most := requests.Load(), uint64(time.Since(began)/readPause)+1; got < 10 || got > most {
			t.Errorf("%d requests in %s, want at most %d", got, time.Since(began), most)
		}
		cancel()
		wg.Wait()
	})
}

// A single caller does not wait for others.
func TestSharedReads_OneCallerIsAnsweredImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reads := newSharedCall(func(context.Context) (uint64, error) { return 7, nil }, fixedReadTimeout, readPause)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go reads.loop(ctx)
		for range 3 {
			time.Sleep(time.Second)
			began := time.Now()
			if index, err := reads.get(ctx, ctx); index != 7 || err != nil || time.Since(began) != 0 {
				t.Errorf("index %d, error %v after %s", index, err, time.Since(began))
			}
		}
	})
}

func fixedReadTimeout() time.Duration { return readTimeout }
