//go:build cluster

package compat

import (
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/internal/release"
)

const module = "github.com/vtop-log/vtop"

// stable matches a difference in the packages that the manual shows.
var stable = regexp.MustCompile(`^(\./|package ` + module + `/)(vtoptest|credential|transport/adminapi|transport/tlsid)[.:]`)

// missingGoAPI returns the incompatible changes that apidiff finds, such as a removed name or a new interface method.
func missingGoAPI(t *testing.T, old, next *build) (missing []string) {
	out := mustRun(t, root(t), nil, apidiff(t), "-m", "-incompatible", old.goAPI(t), next.goAPI(t))
	for line := range strings.Lines(out) {
		if change, ok := strings.CutPrefix(strings.TrimSuffix(line, "\n"), "- "); ok && stable.MatchString(change) {
			missing = append(missing, change)
		}
	}
	return missing
}

// apidiff returns the path of the tool, in the version that tools/go.mod pins.
func apidiff(t *testing.T) string {
	return mustRun(t, root(t), nil, "go", "tool", "-modfile=tools/go.mod", "-n", "apidiff")
}

// goAPI returns a file with the exported API of all packages.
func (b *build) goAPI(t *testing.T) string {
	if b.api != "" {
		return b.api
	}
	write := func(dir string) error {
		return external.Run(b.source, "env", "CGO_ENABLED=0", external.GoFlags("-tags=cluster", "-buildvcs=false"),
			apidiff(t), "-m",
			"-w", filepath.Join(dir, "api"), module)
	}
	dir, err := b.owner.TempDir(), error(nil)
	if b.commit == "" {
		err = write(dir)
	} else {
		pins := []string{filepath.Join(root(t), "tools", "go.mod")}
		dir, err = release.Release{Commit: b.commit}.Cached("api-"+runtime.Version(), pins, write)
	}
	must(t, err)
	b.api = filepath.Join(dir, "api")
	return b.api
}
