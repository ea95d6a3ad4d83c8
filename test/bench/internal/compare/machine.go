package compare

import (
	"os"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/dustin/go-humanize"
	"golang.org/x/sys/unix"

	"github.com/vtop-log/vtop/test/bench/internal/measure"
	"github.com/vtop-log/vtop/test/harness"
)

const (
	// maxDiskBytes limits the files of all systems together. A run fails if it finds more.
	maxDiskBytes = 12 * gib

	// The machine is quiet if, for quietWindow, all servers together use less than quietShare of one CPU, and the disk
	// works for less than that share of the time. A turn waits for that until quietLimit.
	quietWindow = 100 * time.Millisecond
	quietShare  = 0.15
	quietLimit  = 5 * time.Second
)

// machine keeps the systems of a row out of each other's turns. It does not suspend those that rest, because they
// would start each turn with elections and with leaders in other places.
type machine struct {
	t       testing.TB
	systems []*System
	// peakDisk is the most that their files have occupied, and restless counts the waits that reached quietLimit.
	peakDisk uint64
	restless int
	// network has the namespaces of the row silent.
	network *harness.Network
}

// pidsExcept returns the processes of all systems, each once.
func (m *machine) pidsExcept(except []int) (pids []int) {
	for _, s := range m.systems {
		for _, pid := range s.PIDs() {
			if !slices.Contains(pids, pid) && !slices.Contains(except, pid) {
				pids = append(pids, pid)
			}
		}
	}
	return pids
}

// settle finishes what earlier turns have left: the servers' work, dirty pages, and the client's garbage.
func (m *machine) settle() {
	runtime.GC()
	m.awaitQuiet() // first, so that the sync need not write files that are being deleted
	unix.Sync()
	m.awaitQuiet()
}

func (m *machine) awaitQuiet() {
	pids := m.pidsExcept(nil)
	read := func() (cpu, disk time.Duration) {
		work, _ := measure.ReadDiskWork(os.TempDir()) // an unknown disk counts as idle
		return measure.CPU(m.t, pids), work.Busy
	}
	for began := time.Now(); time.Since(began) < quietLimit; {
		cpuBefore, diskBefore := read()
		time.Sleep(quietWindow)
		if cpu, disk := read(); max(cpu-cpuBefore, disk-diskBefore).Seconds() < quietShare*quietWindow.Seconds() {
			return
		}
	}
	m.restless++
}

func (m *machine) checkDiskUse() {
	var dirs []string
	for _, s := range m.systems {
		dirs = append(dirs, s.Dirs...)
	}
	slices.Sort(dirs)
	used := measure.DiskUse(slices.Compact(dirs))
	if m.peakDisk = max(m.peakDisk, used); used > maxDiskBytes {
		m.t.Errorf("the systems use %s of disk, but the limit is %s: one of them does not delete its topics",
			humanize.IBytes(used), humanize.IBytes(maxDiskBytes))
	}
}

// share returns which part of all CPUs was used.
func share(used, took time.Duration) float64 {
	return used.Seconds() / took.Seconds() / float64(runtime.NumCPU())
}
