package jq

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
)

// The exit codes of a process that has reached a limit.
const (
	exitTime   = 10
	exitMemory = 11
	// exitCrash is the code of the runtime, which fails in several ways if the kernel refuses it memory.
	exitCrash = 2
)

// limitMemory lets Linux refuse a large allocation, which can be filled before the watchdog runs again. The kernel also
// counts memory that the runtime has given back, so its limit is higher. The limit is on addresses, because
// RLIMIT_DATA lets the runtime map any amount of memory over addresses that it has reserved.
func limitMemory() error {
	debug.SetMemoryLimit(maxMemory * 3 / 4) // so that garbage does not count
	if runtime.GOOS != "linux" {
		return nil
	}
	self, err := procfs.Self()
	if err != nil {
		return err
	}
	status, err := self.NewStatus()
	if err != nil {
		return err
	}
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_AS, &limit); err != nil {
		return err
	}
	limit.Cur = min(limit.Cur, status.VmSize+2*maxMemory)
	return syscall.Setrlimit(syscall.RLIMIT_AS, &limit)
}

func timeFor(value, key []byte) time.Duration {
	return maxTime * time.Duration(1+(len(value)+len(key))>>20)
}

const tick = 20 * time.Millisecond

// watchdog ends the process at a limit. It counts time in ticks, so that a suspended machine does not use it up.
type watchdog struct {
	// ticks is the time that is left. It is zero unless the filter runs.
	ticks atomic.Int64
}

func (w *watchdog) watch() {
	memory := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	for range time.Tick(tick) {
		ticks := w.ticks.Load()
		if ticks == 0 {
			continue
		}
		if metrics.Read(memory); memory[0].Value.Uint64()-memory[1].Value.Uint64() > maxMemory {
			os.Exit(exitMemory)
		}
		if w.ticks.CompareAndSwap(ticks, ticks-1) && ticks == 1 {
			os.Exit(exitTime)
		}
	}
}
