//go:build cluster

package chaos

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/vtop-log/vtop/test/internal/release"
)

// releaseOfRun returns the release that VTOP_CHAOS_MIXED names, where 1 means the latest one. The release then
// bootstraps the cluster, which stays at its feature level.
func releaseOfRun(t *testing.T) (r release.Release, mixed bool) {
	name := os.Getenv("VTOP_CHAOS_MIXED")
	switch name {
	case "":
		return r, false
	case "1":
		return release.Latest(), true
	}
	rolling := release.Rolling()
	i := slices.IndexFunc(rolling, func(r release.Release) bool { return r.Number == name || r.Commit == name })
	if i < 0 {
		t.Fatalf("VTOP_CHAOS_MIXED=%s: expected 1 or one of %v", name, rolling)
	}
	return rolling[i], true
}

// mixVersions makes two neighbouring nodes run this build, and the others the release. The pair moves on with each
// round, so one node is upgraded and one goes back.
func (w *world) mixVersions(round int) error {
	for i, n := range w.c.Nodes {
		bin := w.release
		if i == round%nodes || i == (round+1)%nodes {
			bin = ""
		}
		if bin == n.Bin {
			continue
		}
		w.claims[i].Lock()
		code := n.Stop(waitLimit)
		n.Bin = bin
		err := (&injection{w: w}).start(n)
		w.claims[i].Unlock()
		if code != 0 || err != nil {
			return errors.Join(fmt.Errorf("%s was stopped to change its version, and ended with %d", n.Name, code), err)
		}
	}
	return nil
}
