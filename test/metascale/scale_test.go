//go:build linux

package metascale

import (
	"bytes"
	"crypto/sha256"
	"io"
	"runtime"
	"runtime/debug"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/controller"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
)

// busySeconds is long enough for several cycles of the garbage collector.
const busySeconds = 3

// BenchmarkLargeCluster prints what the metadata costs when every range is busy. All times are CPU times.
func BenchmarkLargeCluster(b *testing.B) {
	defer debug.SetGCPercent(debug.SetGCPercent(100)) // as in vtopd
	for _, s := range []size{{30, 50_000, 1000}, {100, fsm.MaxRanges, 1000}} {
		b.Run(s.String(), func(b *testing.B) {
			measureAll(b, s)
			b.ReportMetric(0, "ns/op")
		})
	}
}

// The measurements check their own results: no command is refused, and a snapshot restores the same state.
func TestLargeCluster_RunsAtASmallSize(t *testing.T) { measureAll(t, size{10, 500, 50}) }

func measureAll(tb testing.TB, s size) {
	empty := liveHeap()
	w := newWorld(tb, s)
	w.measureFloors()
	tb.Logf("live heap: %.0f MB", (liveHeap()-empty)/1e6)
	w.measureController()
	w.measureSnapshot()
	w.measureFailover()
}

func liveHeap() float64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc)
}

// cpuTime is the CPU time of one goroutine, and of the entire process, which includes the garbage collector.
type cpuTime struct{ goroutine, process time.Duration }

func (c *cpuTime) add(work func()) {
	used := func(clock int32) time.Duration {
		var t unix.Timespec
		if err := unix.ClockGettime(clock, &t); err != nil {
			panic(err)
		}
		return time.Duration(t.Nano())
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	thread, process := used(unix.CLOCK_THREAD_CPUTIME_ID), used(unix.CLOCK_PROCESS_CPUTIME_ID)
	work()
	c.goroutine += used(unix.CLOCK_THREAD_CPUTIME_ID) - thread
	c.process += used(unix.CLOCK_PROCESS_CPUTIME_ID) - process
}

// cpuOf returns the milliseconds of CPU time that the process uses during work.
func cpuOf(work func()) int64 {
	var c cpuTime
	runtime.GC()
	c.add(work)
	return c.process.Milliseconds()
}

func (w *world) measureFloors() {
	var release, now int64
	var commands [][]byte // encoded in advance, so that the garbage of the simulated nodes is not counted
	link := newWire(w.tb)
	for _, reports := range w.busySecond(1) {
		release += link.send(w.tb, w.encode(fsm.FloorCommand(fsm.LevelFirst, reports)))
		now += link.send(w.tb, w.encode(fsm.FloorCommand(fsm.LevelMax, reports)))
		for range busySeconds {
			commands = append(commands, w.encode(fsm.FloorCommand(fsm.LevelMax, reports)))
			advance(reports, 1000)
		}
	}
	runtime.GC()
	var apply cpuTime
	apply.add(func() {
		for second := range busySeconds {
			for i := second; i < len(commands); i += busySeconds {
				w.apply(commands[i])
			}
		}
	})
	w.tb.Logf("apply a second of floors: %d ms on the apply goroutine, %d ms with the garbage collector",
		apply.goroutine.Milliseconds()/busySeconds, apply.process.Milliseconds()/busySeconds)
	followers := float64(w.nodes - 1)
	w.tb.Logf("Raft traffic: %.2f MB/s for each follower, %.0f MB/s for the leader (%.0f MB/s with 617dbfb)",
		float64(now)/1e6, float64(now)*followers/1e6, float64(release)*followers/1e6)
}

func advance(reports []fsm.FloorReport, records vtop.Offset) {
	for i := range reports {
		r := &reports[i]
		r.Floor, r.QuorumPosition, r.LogEnd = r.Floor+records, r.QuorumPosition+records, r.LogEnd+records
		for j := range r.Acked {
			r.Acked[j].End += records
		}
	}
}

func (w *world) measureController() {
	var disks []placement.Disk
	for n := range w.machine.State().Nodes() {
		disks = append(disks, placement.Disk{Name: n.Name, Rack: n.Rack})
	}
	w.tb.Logf("controller: %d ms for an idle second, %d ms to plan a round of balancing",
		cpuOf(func() { time.Sleep(time.Second) }), cpuOf(func() { controller.Moves(w.machine.State(), disks, 8) }))
}

func (w *world) measureSnapshot() {
	var saved bytes.Buffer
	var err error
	saved.Grow(400 * w.ranges)
	save := cpuOf(func() { err = w.machine.State().Save(&saved) })
	if err != nil {
		w.tb.Fatal(err)
	}
	restored := fsm.New(fsm.Options{})
	restore := cpuOf(func() { err = restored.Restore(io.NopCloser(bytes.NewReader(saved.Bytes()))) })
	if err != nil || restored.State().Hash() != sha256.Sum256(saved.Bytes()) {
		w.tb.Fatalf("the restored state differs (error: %v)", err)
	}
	w.tb.Logf("snapshot: %.0f MB, %d ms to save, %d ms to restore", float64(saved.Len())/1e6, save, restore)
}

func (w *world) leasesOf(node vtop.NodeName) (n int) {
	for r := range w.machine.State().Ranges() {
		if r.Lease.Holder == node {
			n++
		}
	}
	return n
}

// measureFailover measures from the evidence that a node is gone until the last of its ranges has a started epoch.
func (w *world) measureFailover() {
	victim := nodeName(w.nodes - 1)
	leases, index, size := w.leasesOf(victim), w.machine.Applied(), w.logSize()
	cpu := cpuOf(func() {
		w.tracker.Lost(victim, 1, true)
		w.control.Wake()
		w.startEpochs(leases)
	})
	if left := w.leasesOf(victim); leases == 0 || left > 0 {
		w.tb.Fatalf("%s had %d leases, and still has %d", victim, leases, left)
	}
	w.tb.Logf("failover of a node with %d leases: %d ms, %d commands, %d KB", leases, cpu, w.machine.Applied()-index,
		(w.logSize()-size)/1000)
}
