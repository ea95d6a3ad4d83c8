//go:build cluster

package chaos

import (
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// awaitWell is the last check of a run.
func (w *world) awaitWell() error {
	for _, n := range w.c.Nodes {
		keepOldCopies(n)
		if n.Bin != "" {
			n.KeepsAside("*", "it runs a release, which deletes nothing there")
		} else if w.release != "" {
			if err := keepEarlierAside(n); err != nil {
				return err
			}
			keepUnverifiable(n)
		}
	}
	return w.c.AwaitWell(waitLimit)
}

// keepOldCopies lets a node keep the replicas from a rollback of its disk that it could not match with the cluster's
// records, for example because compaction has replaced those.
func keepOldCopies(n *harness.Node) {
	notes, _ := filepath.Glob(filepath.Join(n.Dir, "store", layout.AsideDir, "*"+layout.Why))
	for _, name := range notes {
		if note, _ := os.ReadFile(name); strings.Contains(string(note), "keep: the disk counted as an old copy") {
			n.KeepsAside(strings.TrimSuffix(filepath.Base(name), layout.Why), "its disk was rolled back")
		}
	}
}

// keepUnverifiable lets a node keep the old replicas of ranges whose voters all run a release that verifies nothing.
func keepUnverifiable(n *harness.Node) {
	var list adminapi.SetAsideList
	n.CtlJSON(&list, "aside", "list", "--node", n.Name)
	for _, item := range list.Items {
		if strings.Contains(item.Reason, "a release that cannot verify") {
			n.KeepsAside(filepath.Base(item.Path), item.Reason)
		}
	}
}

// keepEarlierAside lets a node keep what was set aside before its start. At the feature level of a release, it cannot
// tell that from the files of the release.
func keepEarlierAside(n *harness.Node) error {
	seconds, err := n.Metric("process_start_time_seconds")
	started := time.Unix(int64(seconds)+2, 0) // the kernel's time of the boot has entire seconds
	names, _ := filepath.Glob(filepath.Join(n.Dir, "store", layout.AsideDir, "*"))
	for _, name := range names {
		note, missing := os.Stat(strings.TrimSuffix(name, layout.Why) + layout.Why)
		if missing != nil || note.ModTime().Before(started) {
			n.KeepsAside(filepath.Base(name), "an earlier process of a mixed run has set it aside")
		}
	}
	return err
}
