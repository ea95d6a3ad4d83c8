// Package release lists the released versions of vtop, and builds them from the repository's history. Tests take from
// them what users have stored, and what programs may rely on.
package release

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/test/external"
)

// Release is a released commit.
type Release struct {
	Commit string
	// Format is its data format. A cluster of format 1 must stop for an upgrade.
	Format int
	// Level is the highest feature level that it understands.
	Level uint32
}

// All lists the releases, oldest first. A new line adds a release to all tests of upgrades and compatibility.
var All = []Release{
	{Commit: "991e954", Format: 1, Level: 1},
	{Commit: "617dbfb", Format: 2, Level: 1},
}

// Rolling returns the releases whose nodes can run next to nodes of this build.
func Rolling() []Release {
	var out []Release
	for _, r := range All {
		if r.Format > 1 {
			out = append(out, r)
		}
	}
	return out
}

// Latest returns the newest release.
func Latest() Release { return All[len(All)-1] }

// String returns the commit.
func (r Release) String() string { return r.Commit }

// Source returns a directory with the release's files. All tests share it, so they must not write to it. The test is
// skipped if this copy of the repository lacks the commit, except in CI.
func (r Release) Source(t testing.TB) string {
	t.Helper()
	root := r.repository(t)
	dir, err := external.Cached("release-"+r.Commit+"-source", nil, func(dir string) error {
		archive := filepath.Join(dir, "source.tar")
		if err := external.Run(root, "git", "archive", "-o", archive, r.Commit); err != nil {
			return err
		}
		if err := external.Run(dir, "tar", "-xf", archive); err != nil {
			return err
		}
		return os.Remove(archive)
	})
	if err != nil {
		t.Fatalf("check out release %s: %v", r, err)
	}
	return dir
}

// Binaries returns a directory with the release's vtopd and vtopctl.
func (r Release) Binaries(t testing.TB) string {
	t.Helper()
	source := r.Source(t)
	dir, err := external.Cached(fmt.Sprintf("release-%s-%s", r.Commit, runtime.Version()), nil, func(dir string) error {
		return external.Download(source, "env", "CGO_ENABLED=0", external.GoFlags("-buildvcs=false"), "go", "build", "-o",
			dir+"/", "./cmd/vtopd", "./cmd/vtopctl")
	})
	if err != nil {
		t.Fatalf("build release %s: %v", r, err)
	}
	return dir
}

// repository returns the root of the checkout that the test runs in.
func (r Release) repository(t testing.TB) string {
	t.Helper()
	root, err := exec.Command("git", "rev-parse", "--show-toplevel").Output()
	if err == nil {
		err = exec.Command("git", "cat-file", "-e", r.Commit+"^{commit}").Run()
	}
	if err != nil {
		report := t.Skipf
		if os.Getenv("CI") != "" {
			report = t.Fatalf
		}
		report("release %s is not in the Git history here (%v): use a complete clone, or run git fetch --unshallow", r, err)
	}
	return strings.TrimSpace(string(root))
}
