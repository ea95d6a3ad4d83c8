package storage

import (
	"syscall"
	"testing"

	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

// Release 0.1 must never see the new identity without the file that keeps it out.
func TestSetLevel_SurvivesAFaultAtEveryStep(t *testing.T) {
	for step, done := 0, false; !done; step++ {
		fsys, _ := stoppedLog(t)
		s := openStore(t, fsys)
		calls := 0
		fsys.SetHook(func(vfs.Op) error {
			if calls++; calls > step {
				return syscall.EIO
			}
			return nil
		})
		done = s.SetLevel(feature.Max) == nil
		fsys.SetHook(nil)
		powerCut := fsys.CrashClone(newRand(uint64(step)), vfs.Policy{Names: 0.5})
		for _, disk := range []*vfs.CrashFS{fsys.KillClone(), powerCut, fsys} {
			next := s
			if disk != fsys {
				next = openStore(t, disk)
			}
			if next.Identity().Level > 0 && trashOf(disk, testDir) != layout.DeletedDir {
				t.Fatalf("step %d: the level is recorded, and trash is a directory", step)
			}
			ok(t, next.SetLevel(feature.Max))
			if end := next.Get(testRange(0)).End(); end != 120 || trashOf(disk, testDir) != layout.DeletedDir {
				t.Fatalf("step %d: the log ends at %d, and the trash is %s", step, end, trashOf(disk, testDir))
			}
			ok(t, next.Delete(testRange(0)))
		}
	}
}
