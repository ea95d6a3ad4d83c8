package budget

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// drain takes bytes as fast as the throttle allows for the duration d, and returns bytes per second.
func drain(t *testing.T, b *Throttle, d time.Duration, each func()) float64 {
	t.Helper()
	began, total := time.Now(), 0
	for time.Since(began) < d {
		if err := b.Take(context.Background(), chunkSize); err != nil {
			t.Fatal(err)
		}
		total += chunkSize
		if each != nil {
			each()
		}
	}
	return float64(total) / time.Since(began).Seconds()
}

func TestThrottle_HoldsItsRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewThrottle(3 << 20)
		if rate := drain(t, b, 20*time.Second, nil); rate < 2.9*(1<<20) || rate > 3.2*(1<<20) {
			t.Errorf("rate %.0f", rate)
		}
		b.setRate(100 << 20)
		if rate := drain(t, b, 20*time.Second, nil); rate < 97*(1<<20) || rate > 103*(1<<20) {
			t.Errorf("rate %.0f", rate)
		}
		// Case: returned bytes are available to other callers, and a cancelled wait takes nothing.
		b.setRate(1)
		ctx, cancel := context.WithCancelCause(context.Background())
		why := errors.New("over")
		cancel(why)
		before := b.taken
		if err := b.Take(ctx, chunkSize); !errors.Is(err, why) {
			t.Errorf("take: %v", err)
		}
		if b.taken != before {
			t.Errorf("a cancelled wait took %d bytes", b.taken-before)
		}
	})
}

// L3: the rate reaches its maximum within seconds on an idle node, falls to the minimum on a busy one, and recovers
// slowly afterwards.
func TestBudget_YieldsToClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New()
		pressure := 0
		look := func() { b.Observe(pressure) }
		drain(t, b.Throttle, 3*time.Second, look)
		if rate := b.Rate(); rate < 1<<30 {
			t.Errorf("after 3 s of idleness the rate is %.0f", rate)
		}
		pressure = 90
		drain(t, b.Throttle, 10*time.Second, look)
		if rate := b.Rate(); rate != rateFloor {
			t.Errorf("after 10 s of pressure the rate is %.0f", rate)
		}
		pressure = 50
		drain(t, b.Throttle, 5*time.Second, look)
		if rate := b.Rate(); rate != rateShared {
			t.Errorf("with moderate client load the rate went to %.0f", rate)
		}
		pressure = 90
		drain(t, b.Throttle, 10*time.Second, look)
		pressure = 10
		drain(t, b.Throttle, time.Second, look)
		if rate := b.Rate(); rate < rateFloor+2*rateStep || rate > rateFloor+11*rateStep {
			t.Errorf("a second after the pressure the rate is %.0f", rate)
		}
		// Case: clients arrive at an idle node.
		drain(t, b.Throttle, 20*time.Second, look)
		pressure = 25
		look()
		if rate := b.Rate(); rate != rateShared {
			t.Errorf("the rate is %.0f after the first client arrived", rate)
		}
		// Case: the pressure is unknown.
		before := b.Rate()
		pressure = -1
		drain(t, b.Throttle, 5*time.Second, look)
		if b.Rate() != before {
			t.Error("an unknown pressure changed the rate")
		}
	})
}

// A rate that is not fully used does not grow. Otherwise pressure would first have to lower it from a value that was
// never reached.
func TestBudget_GrowsOnlyWhileItIsTheBottleneck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New()
		for range 1000 {
			time.Sleep(100 * time.Millisecond) // another bottleneck allows only 10 MiB/s
			if err := b.Take(context.Background(), chunkSize); err != nil {
				t.Fatal(err)
			}
			b.Observe(0)
		}
		if rate := b.Rate(); rate != rateIdle {
			t.Errorf("the rate went to %.0f", rate)
		}
		b.Observe(100)
		if rate := b.Rate(); rate > 0.7*10*(1<<20) {
			t.Errorf("the rate is %.0f under pressure, with a throughput of 10 MiB/s", rate)
		}
	})
}
