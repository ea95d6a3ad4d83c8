package cluster

import (
	"math/rand/v2"
	"sync"
	"testing"
	"time"
)

// machine has the three clocks of Linux, as clock_gettime(2) describes them.
type machine struct {
	monotonic, wall, boot time.Duration
	// pause passes right after the next system call.
	pause time.Duration
	calls int
}

func (m *machine) run(d time.Duration)     { m.monotonic += d; m.suspend(d) }
func (m *machine) suspend(d time.Duration) { m.wall += d; m.boot += d }

func (m *machine) clock() *bootClock {
	return bootClockOn(func() (_, _ time.Duration) { return m.monotonic, m.wall }, func() time.Duration {
		defer m.run(m.pause)
		m.calls, m.pause = m.calls+1, 0
		return m.boot
	})
}

func TestBootClock_IncludesSuspensionsButNoStepsOfTheWallClock(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		m := &machine{wall: 1000 * time.Hour, boot: time.Hour}
		c, last := m.clock(), time.Duration(0)
		for step := range 200 {
			switch d := time.Duration(random.Int64N(1 << random.IntN(40))); random.IntN(5) {
			case 0:
				m.suspend(d)
			case 1:
				m.wall += d
			case 2:
				m.wall -= 2*maxLeadAge + d
			case 3:
				m.pause = d
			default:
				m.run(d)
			}
			earliest := max(last, m.boot-maxLeadAge)
			if last = c.Now(); last < earliest || last > m.boot {
				t.Fatalf("seed %d, step %d: got %s, want %s to %s", seed, step, last, earliest, m.boot)
			}
		}
	}
}

func TestBootClock_FindsASuspensionThatTheWallClockHides(t *testing.T) {
	m := &machine{}
	c := m.clock()
	m.suspend(time.Hour)
	m.run(maxLeadAge)
	m.wall = 0
	if got := c.Now(); got != m.boot {
		t.Errorf("got %s, want %s", got, m.boot)
	}
}

func TestBootClock_RarelyAsksTheKernel(t *testing.T) {
	m := &machine{}
	c := m.clock()
	for range 10_000 {
		c.Now()
		m.run(100 * time.Microsecond)
	}
	if m.calls != 100 {
		t.Errorf("%d system calls in a second, want 100", m.calls)
	}
}

func TestBootClock_FollowsTheRealKernel(t *testing.T) {
	c := newBootClock()
	var readers sync.WaitGroup
	for range 4 {
		readers.Go(func() {
			for last, end := c.Now(), kernelTime()+10*maxLeadAge; last < end; {
				earliest := max(last, kernelTime()-maxLeadAge)
				last = c.Now()
				if latest := kernelTime() + time.Microsecond; last < earliest || last > latest { // the clocks round differently
					t.Errorf("got %s, want %s to %s", last, earliest, latest)
					return
				}
			}
		})
	}
	readers.Wait()
}
