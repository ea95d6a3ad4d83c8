package compare

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/vtop-log/vtop/test/bench/internal/measure"
	"github.com/vtop-log/vtop/test/bench/internal/volume"
)

// volumes has a modelled cloud volume for each server of a system. Without any, the servers use the machine's disk.
type volumes []*volume.Volume

// mountVolumes returns the volumes of a setup. It skips the row if the machine cannot model them. They must be mounted
// before their servers start, so that they end after those.
func mountVolumes(t testing.TB, how setup) (all volumes) {
	if how != cloudSetup {
		return nil
	}
	for range nodes {
		v, err := volume.New(t, volume.Cloud)
		if err != nil {
			fmt.Fprintf(os.Stderr, "\n  did not run: %v\n", err) // a benchmark does not print why it is skipped
			t.SkipNow()
		}
		all = append(all, v)
	}
	return all
}

// dirs returns a new data directory for each server.
func (all volumes) dirs(t testing.TB) (dirs []string) {
	for i := range nodes {
		if all == nil {
			dirs = append(dirs, t.TempDir())
			continue
		}
		dirs = append(dirs, filepath.Join(all[i].Dir, "server"))
		if err := os.Mkdir(dirs[i], 0o750); err != nil {
			t.Fatal(err)
		}
	}
	return dirs
}

// pids returns the processes of the models.
func (all volumes) pids() (pids []int) {
	for _, v := range all {
		pids = append(pids, v.PID)
	}
	return pids
}

// trim keeps deleted topics from filling the machine's disk.
func (all volumes) trim(t testing.TB) {
	for _, v := range all {
		if err := v.Trim(); err != nil {
			t.Fatal(err)
		}
	}
}

// diskWork returns the sum of the volumes' counters, or the counters of the machine's disk.
func (all volumes) diskWork() (work measure.DiskWork, known bool) {
	if all == nil {
		return measure.ReadDiskWork(os.TempDir())
	}
	for _, v := range all {
		one, known := measure.ReadDiskWork(v.Dir)
		if !known {
			return work, false
		}
		work = work.Plus(one)
	}
	return work, true
}
