// Package release lists the released versions of vtop, and builds them from the repository's history. Tests take from
// them what users have stored, and what programs may rely on.
package release

import (
	"crypto/sha256"
	"embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/test/external"
)

// Release is a released commit.
type Release struct {
	// Number is its name, such as 0.3.
	Number string
	Commit string
	// Format is its data format. A cluster of format 1 must stop for an upgrade.
	Format int
	// Level is the highest feature level that it understands.
	Level uint32
}

// All lists the releases, oldest first. A new line adds a release to all tests of upgrades and compatibility. The
// release also needs its files in the directory modules, and cmd/internal/cli/version.go the next number.
var All = []Release{
	{Number: "0.1", Commit: "991e954", Format: 1, Level: 1},
	{Number: "0.2", Commit: "617dbfb", Format: 2, Level: 1},
	{Number: "0.3", Commit: "62ba44a", Format: 2, Level: 3},
	{Number: "0.4", Commit: "81a6100", Format: 2, Level: 9},
	{Number: "0.5", Commit: "f77250d", Format: 2, Level: 15},
	{Number: "0.6", Commit: "539a683", Format: 2, Level: 16},
}

// modules has COMMIT.mod and COMMIT.sum for each release. They replace its go.mod and go.sum, which may require
// hashicorp/raft v1.8.0. That version is not approved for use, so no test may download or build it.
//
//go:embed modules
var modules embed.FS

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

// Tested returns the releases that a test builds to get their stored data: all, or only the latest with -short.
func Tested() []Release {
	if testing.Short() {
		return []Release{Latest()}
	}
	return All
}

// Latest returns the newest release.
func Latest() Release { return All[len(All)-1] }

// Numbered returns the release with a number such as 0.6, which must exist.
func Numbered(number string) Release {
	return All[slices.IndexFunc(All, func(r Release) bool { return r.Number == number })]
}

// LastWithout returns the newest release that lacks a feature.
func LastWithout(f feature.Feature) (last Release) {
	for _, r := range All {
		if !r.Has(f) {
			last = r
		}
	}
	return last
}

// Has reports whether a cluster that the release has bootstrapped may use a feature.
func (r Release) Has(f feature.Feature) bool { return feature.Enabled(f, r.Level) }

// String returns the number.
func (r Release) String() string { return r.Number }

// moduleFiles returns the go.mod and go.sum that the release is built with.
func (r Release) moduleFiles() (mod, sum []byte, err error) {
	if mod, err = modules.ReadFile("modules/" + r.Commit + ".mod"); err != nil {
		return nil, nil, err
	}
	sum, err = modules.ReadFile("modules/" + r.Commit + ".sum")
	return mod, sum, err
}

// Cached is external.Cached for files that are made from the release. It adds the commit and the module files to the
// key.
func (r Release) Cached(name string, pins []string, fill func(dir string) error) (string, error) {
	mod, sum, err := r.moduleFiles()
	if err != nil {
		return "", err
	}
	digest := sha256.Sum256(slices.Concat(mod, sum))
	return external.Cached(fmt.Sprintf("release-%s-%.6x-%s", r.Commit, digest, name), pins, fill)
}

// Source returns a directory with the release's files, and with go.mod and go.sum from the directory modules. All tests
// share it, so they must not write to it. The test is skipped if this copy of the repository lacks the commit, except
// in CI.
func (r Release) Source(t testing.TB) string {
	t.Helper()
	root := r.repository(t)
	dir, err := r.Cached("source", nil, func(dir string) error {
		archive := filepath.Join(dir, "source.tar")
		if err := external.Run(root, "git", "archive", "-o", archive, r.Commit); err != nil {
			return err
		}
		if err := external.Run(dir, "tar", "-xf", archive); err != nil {
			return err
		}
		mod, sum, err := r.moduleFiles()
		if err != nil {
			return err
		}
		return errors.Join(os.Remove(archive), os.WriteFile(filepath.Join(dir, "go.mod"), mod, 0o600),
			os.WriteFile(filepath.Join(dir, "go.sum"), sum, 0o600))
	})
	if err != nil {
		t.Fatalf("check out release %s: %v", r, err)
	}
	return dir
}

// Binaries returns a directory with the release's vtopd and vtopctl. They get a build id of their own, from which vtopd
// derives its version. So their version differs from this build's, even if no code has changed since the release.
func (r Release) Binaries(t testing.TB) string {
	t.Helper()
	source := r.Source(t)
	// With another form than Go's four parts of 20 characters, every command would hash its complete executable.
	buildID := strings.Repeat(fmt.Sprintf("/%020.20s", r.Commit), 4)[1:]
	dir, err := r.Cached("binaries-"+runtime.Version(), nil, func(dir string) error {
		return external.Download(source, "env", "CGO_ENABLED=0", external.GoFlags("-buildvcs=false"), "go", "build", "-o",
			dir+"/", "-ldflags=-buildid="+buildID, "./cmd/vtopd", "./cmd/vtopctl")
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
		report("release %s (commit %s) is not in the Git history here (%v): use a complete clone, or run git fetch --unshallow",
			r, r.Commit, err)
	}
	return strings.TrimSpace(string(root))
}
