//go:build cluster

package badday

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

// resources are what all nodes hold together. A single node's part depends on what it leads.
type resources struct{ heap, resident, goroutines, files float64 }

func (r resources) String() string {
	return fmt.Sprintf("%.0f MiB of heap, %.0f MiB resident, %.0f goroutines, %.0f open files", r.heap/(1<<20),
		r.resident/(1<<20), r.goroutines, r.files)
}

// filledCaches is the heap that all nodes keep once a storm has filled their bounded caches. On each node, the last
// deletions of offsets (fsm.MaxGroupLogDeletions) take 10 MiB. Raft's pools of connections and the descriptors of ended
// goroutines take 4 MiB.
const filledCaches = founders * 14 << 20

// within reports whether nothing is much above an earlier value. The metadata and the logs have grown meanwhile, and
// Go's runtime keeps some of the memory that it has needed once.
func (r resources) within(before resources) bool {
	return r.heap <= 1.5*before.heap+filledCaches && r.resident <= 2*before.resident &&
		r.goroutines <= 1.2*before.goroutines && r.files <= 1.2*before.files
}

// measure returns the lowest values of some seconds, so that a backup or a full write journal does not count.
func (d *day) measure() (lowest resources) {
	const samples = 10
	for i := range samples {
		now := d.sample()
		if i == 0 {
			lowest = now
		}
		lowest = resources{min(lowest.heap, now.heap), min(lowest.resident, now.resident),
			min(lowest.goroutines, now.goroutines), min(lowest.files, now.files)}
		time.Sleep(2 * time.Second)
	}
	d.note("the nodes have %s", lowest)
	return lowest
}

func (d *day) sample() (sum resources) {
	for _, n := range d.members {
		err := n.Get("/debug/pprof/heap?gc=1", nil)
		for series, total := range map[string]*float64{"go_memstats_next_gc_bytes": &sum.heap,
			"process_resident_memory_bytes": &sum.resident, "go_goroutines": &sum.goroutines, "process_open_fds": &sum.files} {
			value, missing := n.Metric(series)
			*total, err = *total+value, errors.Join(err, missing)
		}
		if err != nil {
			d.t.Fatal(err)
		}
	}
	// The next collection is due at twice the live heap. The present size would include the garbage of the profile.
	sum.heap /= 2
	return sum
}

// checkBackTo waits until the nodes hold about as much as in the morning, under the same load.
func (d *day) checkBackTo(morning resources) {
	err := harness.Within(patience, func() error {
		if now := d.measure(); !now.within(morning) {
			return fmt.Errorf("the nodes have %s, but had %s in the morning", now, morning)
		}
		return nil
	})
	if err != nil {
		d.t.Error(err)
		d.saveHeapProfiles()
	}
}

// saveHeapProfiles writes next to the logs, which a failed test keeps.
func (d *day) saveHeapProfiles() {
	for _, n := range d.members {
		file := filepath.Join(filepath.Dir(d.c.CertDir()), n.Name+".heap")
		profile, err := n.Download("/debug/pprof/heap?gc=1")
		if err = errors.Join(err, os.WriteFile(file, profile, 0o600)); err != nil {
			d.t.Error(err)
		}
		d.t.Logf("go tool pprof -top %s", file)
	}
}
