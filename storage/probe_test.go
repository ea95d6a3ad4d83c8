package storage

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop/storage/vfs"
)

// With a second disk, a probe has two syncs. Their sum would look like one that hangs.
func TestProbeTimes_AreThoseOfOneSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newJournaled(t, 1, secondDisk)
		j.fs.SetHook(func(op vfs.Op) error {
			if op.Kind.IsSync() {
				time.Sleep(time.Second)
			}
			return nil
		})
		defer j.fs.SetHook(nil)
		go func() { _ = j.s.Probe(bg) }()
		time.Sleep(1500 * time.Millisecond)
		if longest, running, _ := j.s.ProbeTimes(); longest != time.Second || running != time.Second/2 {
			t.Errorf("in the second sync: longest %s, running %s, want 1s and 500ms", longest, running)
		}
		time.Sleep(time.Second)
		if longest, running, since := j.s.ProbeTimes(); longest != time.Second || running != 0 ||
			since != time.Second/2 {
			t.Errorf("afterwards: longest %s, running %s, ended %s ago, want 1s, 0s and 500ms", longest, running, since)
		}
	})
}
