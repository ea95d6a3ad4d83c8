package wait

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		if err := Sleep(t.Context(), time.Minute); err != nil || time.Since(began) != time.Minute {
			t.Errorf("error %v after %s, want nil after a minute", err, time.Since(began))
		}
		cause := errors.New("closed")
		ctx, cancel := context.WithCancelCause(t.Context())
		time.AfterFunc(time.Second, func() { cancel(cause) })
		began = time.Now()
		if err := Sleep(ctx, time.Minute); !errors.Is(err, cause) || time.Since(began) != time.Second {
			t.Errorf("error %v after %s, want the cause of the context after a second", err, time.Since(began))
		}
	})
}

func TestUntilTick_WakesLoopsTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const interval = 200 * time.Millisecond
		time.Sleep(UntilTick(interval))
		for _, work := range []time.Duration{0, time.Nanosecond, 70 * time.Millisecond, interval - 1} {
			tick := time.Now()
			time.Sleep(work)
			if time.Sleep(UntilTick(interval)); time.Since(tick) != interval {
				t.Errorf("after %s of work: woke up %s after the last tick, want %s", work, time.Since(tick), interval)
			}
		}
	})
}

func TestBackoff(t *testing.T) {
	b := Backoff{Min: 20 * time.Millisecond, Max: 100 * time.Millisecond}
	for range 2 {
		for i, most := range []time.Duration{20, 40, 80, 100, 100} {
			most *= time.Millisecond
			if d := b.Next(); d < most/2 || d > most {
				t.Errorf("pause %d is %s, want %s to %s", i, d, most/2, most)
			}
		}
		b.Reset()
	}
}

func TestPause_GrowsAndIsBounded(t *testing.T) {
	for n := range 100 {
		if d := Pause(n, time.Second, 10*time.Minute); d < time.Second/2 || d > 10*time.Minute || n > 9 && d < 5*time.Minute {
			t.Errorf("after %d failures: %s", n, d)
		}
	}
}

func TestSignal_SentTwiceIsReceivedOnce(t *testing.T) {
	s := NewSignal()
	s.Send()
	s.Send()
	<-s
	select {
	case <-s:
		t.Error("received twice")
	default:
	}
}

func TestSignal_WaitAtMost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, began := NewSignal(), time.Now()
		if s.WaitAtMost(t.Context(), time.Minute) || time.Since(began) != time.Minute {
			t.Errorf("without a signal, the wait ended after %s", time.Since(began))
		}
		s.Send()
		if !s.WaitAtMost(t.Context(), time.Minute) {
			t.Error("the signal was not received")
		}
	})
}

func TestTicks_EndWithTheContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3500*time.Millisecond)
		defer cancel()
		n := 0
		for range Ticks(ctx, time.Second) {
			n++
		}
		if n != 3 {
			t.Errorf("%d ticks in 3.5 s, want 3", n)
		}
	})
}

func TestRetry_IsDueAfterThePause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Retry
		for range 3 {
			if r.Left() != 0 {
				t.Fatalf("%s left after %d failures, want 0", r.Left(), r.Failures)
			}
			pause := r.Failed(time.Second, time.Minute)
			if r.Left() != pause || pause < time.Second<<(r.Failures-1)/2 {
				t.Fatalf("pause %s and %s left after %d failures", pause, r.Left(), r.Failures)
			}
			time.Sleep(pause)
		}
	})
}

func TestSpread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for n, wantBurst := range map[int]int{0: 0, 128: 128, 129: 16, 1000: 16, 64_000: 1001} {
			began, seen, burst, at := time.Now(), 0, 0, map[time.Duration]int{}
			for range Spread(t.Context(), make([]int, n), time.Second) {
				at[time.Since(began)]++
				seen, burst = seen+1, max(burst, at[time.Since(began)])
			}
			if took := time.Since(began); seen != n || burst != wantBurst || took >= time.Second || n == burst && took > 0 {
				t.Errorf("got %d of %d items within %s and %d at a time, want %d at a time", seen, n, took, burst, wantBurst)
			}
		}
	})
}
