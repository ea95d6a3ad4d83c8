package measure

import (
	"math"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestMedian(t *testing.T) {
	for want, values := range map[float64][]float64{7: {7}, 2: {9, 1, 2}, 3: {9, 4, 1, 2}} {
		if got := Median(values); got != want {
			t.Errorf("the median of %v is %v, want %v", values, got, want)
		}
	}
}

func TestCPU_IsTheClockOfTheProcess(t *testing.T) {
	own := func() time.Duration {
		var now unix.Timespec
		if err := unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &now); err != nil {
			t.Fatal(err)
		}
		return time.Duration(now.Nano())
	}
	if before, got, after := own(), CPU(t, []int{os.Getpid()}), own(); got < before || got > after {
		t.Errorf("got %s, want %s to %s", got, before, after)
	}
}

func TestCheckDisk_RefusesMemoryAndSmallDisks(t *testing.T) {
	if err := CheckDisk(t.TempDir(), math.MaxUint64); err == nil {
		t.Error("a disk has room for 16 EiB")
	}
	if mounts, _ := os.ReadFile("/proc/mounts"); !strings.Contains(string(mounts), " /dev/shm tmpfs ") {
		t.Skip("/dev/shm is not a tmpfs here")
	}
	if err := CheckDisk("/dev/shm", 0); err == nil || !strings.Contains(err.Error(), "is in memory") {
		t.Errorf("/dev/shm got %v, want an error about memory", err)
	}
}
