//go:build cluster

package chaos

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/vtop-log/vtop/test/internal/release"
)

// releaseOfRun returns the binaries of the latest release if VTOP_CHAOS_MIXED is set, and otherwise "". The release
// then bootstraps the cluster, which stays at its feature level.
func releaseOfRun(t *testing.T) string {
	if os.Getenv("VTOP_CHAOS_MIXED") == "" {
		return ""
	}
	return release.Latest().Binaries(t)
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
