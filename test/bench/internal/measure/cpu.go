package measure

import (
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// CPU returns the CPU time that processes have used, in user space and in the kernel.
func CPU(t testing.TB, pids []int) (sum time.Duration) {
	t.Helper()
	for _, pid := range pids {
		// This is the clock that clock_getcpuclockid(3) returns. The times in /proc have steps of 10 ms.
		clock := int32(^pid<<3 | 2)
		var used unix.Timespec
		if err := unix.ClockGettime(clock, &used); err != nil {
			t.Fatalf("read the CPU time of process %d, which may have ended: %v", pid, err)
		}
		sum += time.Duration(used.Nano())
	}
	return sum
}

// WatchSteal returns a function that says which percentage of the CPU time the host of a virtual machine has withheld
// since the call. A few percent are enough to dominate a p99.
func WatchSteal(t testing.TB) (percent func() float64) {
	read := func() float64 {
		proc, err := procfs.NewDefaultFS()
		if err != nil {
			t.Fatal(err)
		}
		stat, err := proc.Stat()
		if err != nil {
			t.Fatal(err)
		}
		return stat.CPUTotal.Steal / float64(len(stat.CPU))
	}
	before, began := read(), time.Now()
	return func() float64 { return 100 * (read() - before) / time.Since(began).Seconds() }
}

// WatchCompilers returns a function that says how much CPU time the compiler threads of some JVMs have used since the
// call. It leaves out threads that end meanwhile, and processes that it may not read.
func WatchCompilers(pids []int) (used func() time.Duration) {
	read := func() map[int]float64 {
		seconds := map[int]float64{}
		for _, pid := range pids {
			threads, _ := procfs.AllThreads(pid)
			for _, thread := range threads {
				if stat, err := thread.Stat(); err == nil && strings.HasSuffix(stat.Comm, " CompilerThre") {
					seconds[thread.PID] = stat.CPUTime()
				}
			}
		}
		return seconds
	}
	before := read()
	return func() (sum time.Duration) {
		for thread, seconds := range read() {
			sum += time.Duration((seconds - before[thread]) * float64(time.Second))
		}
		return sum
	}
}
